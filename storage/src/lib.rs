//! A key-value store with revisions, and watch caches. Values are opaque bytes.
//! Upstream: `k8s.io/apiserver/pkg/storage`.
//!
//! [`Backend`] is the interface of a store. [`memory::Memory`], [`sled::Sled`] and [`etcd::Etcd`]
//! implement it on the same in-memory index (`mvcc::Index`) and pass the same test suite.
//! [`cache::Cache`] is the watch cache of one key prefix.

pub mod backend;
pub mod cache;
mod compaction;
mod compressed;
#[cfg(test)]
mod conformance;
mod engine;
pub mod etcd;
mod failure;
pub mod fault;
#[doc(hidden)]
pub mod internal;
pub mod memory;
#[doc(hidden)]
pub mod mvcc;
mod os;
mod queue;
mod registry;
pub mod sled;
pub mod transformed;

pub use backend::{
    At, Backend, Change, Committed, Error, Event, EventKind, Fence, Guard, Key, KeyValue, Page,
    Revision, Snapshot, Status, Watch, WatchEnd,
};
pub use compaction::{COMPACTION_INTERVAL, compact_each};
pub use registry::{BackendKind, Options, open, open_with_faults};
