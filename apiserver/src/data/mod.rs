//! The store, its encryption and its migration.

pub(crate) mod cluster_keys;
pub(crate) mod encryption;
mod envtest_store;
pub(crate) mod event_ttls;
pub(crate) mod installation;
pub(crate) mod migration;
pub(crate) mod store;
