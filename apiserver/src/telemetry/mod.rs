//! What the server records: metrics, audit events and logs.

pub(crate) mod audit;
pub(crate) mod create_log;
pub(crate) mod logging;
pub(crate) mod metrics;
pub(crate) mod object_counts;
pub(crate) mod write_record;
