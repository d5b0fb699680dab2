//! The controllers that create, scale and protect the pods of workloads.

pub(crate) mod autoscaler;
pub(crate) mod cron_job;
pub(crate) mod daemon_set;
pub(crate) mod deployment;
pub(crate) mod disruption;
pub(crate) mod job;
mod owner;
pub(crate) mod replica_set;
pub(crate) mod revisions;
pub(crate) mod stateful_set;
pub(crate) mod timetable;
