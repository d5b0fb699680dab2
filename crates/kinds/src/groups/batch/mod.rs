//! API group `batch`.

pub(super) mod cron_job;
pub(super) mod job;
pub(crate) mod schedule;
