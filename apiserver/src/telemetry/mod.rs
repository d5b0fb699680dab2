//! What the server records: metrics, audit events and logs.

pub mod audit;
pub(crate) mod create_log;
pub mod logging;
pub mod metrics;
pub mod object_counts;
pub(crate) mod write_record;
