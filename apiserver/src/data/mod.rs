//! The store, its encryption and its migration.

pub(crate) mod cluster_keys;
pub(crate) mod directory;
pub(crate) mod encryption;
mod envtest_store;
pub(crate) mod event_ttls;
#[cfg(test)]
mod guarded_memory;
pub(crate) mod installation;
pub(crate) mod migration;
pub(crate) mod real_etcd;
pub(crate) mod store;
