//! A key-value store with revisions, and watch caches. Values are opaque bytes.
//! Upstream: `k8s.io/apiserver/pkg/storage`.
//!
//! [`Backend`] is the interface of a store. [`memory::Memory`], [`sled::Sled`] and [`etcd::Etcd`]
//! implement it on the same in-memory index (`mvcc::Index`) and pass the same test suite.
//! [`cache::Cache`] is the watch cache of one key prefix.

pub mod backend;
pub mod cache;
mod compaction;
pub mod compressed;
#[cfg(test)]
mod conformance;
mod engine;
pub mod etcd;
mod failure;
pub mod fault;
pub mod memory;
pub mod mvcc;
mod options;
mod os;
mod queue;
pub mod sled;
pub mod transformed;

pub use backend::{
    At, Backend, Change, Commit, Committed, Error, Event, EventKind, Fence, ForeignData, Guard,
    Key, KeyValue, Page, Revision, Snapshot, SpaceClass, Status, Watch, WatchEnd,
};
pub use compaction::{COMPACTION_INTERVAL, compact_each};
pub use options::Options;
