//! Items for the other crates of the workspace. They may change in any commit.
//!
//! Futures are boxed here, so that the etcd client is not compiled again in the crates that await
//! them.

use crate::backend::BoxFuture;
pub use crate::cache::backlog::WatchBacklog;
pub use crate::cache::past::{PastList, StoredList};
pub use crate::cache::versions::{Outline, OutlineFilter};
pub use crate::compressed::{compress, decompress, decompress_all, is_compressed};
pub use crate::etcd::calls::{EtcdCall, EtcdCalls};
pub use crate::etcd::failed::{ETCD_REQUEST_BYTES_MAX, may_be_sent_again};
pub use crate::etcd::open_error::{ForeignData, OpenError};
use crate::etcd::{Etcd, Settings};
pub use crate::mvcc::shared_change::SharedChange;
pub use crate::sled::errors::is_catching_damage;
pub use crate::sled::ownership::ownership_hint;
pub use crate::sled::starting::{StartupReserve, full_disk_hint};

/// How many changes a cache has received from its backend.
#[must_use]
pub fn events_received<D: crate::cache::Decoder>(cache: &crate::cache::Cache<D>) -> u64 {
    cache.events.load(std::sync::atomic::Ordering::Relaxed)
}

/// The size of the database file of one member of etcd.
///
/// # Errors
///
/// If etcd is unavailable, or does not report the size.
pub fn etcd_bytes(settings: &Settings) -> BoxFuture<'_, Result<u64, crate::Error>> {
    Box::pin(crate::etcd::database_bytes(settings))
}

/// Pass this to `commit_fenced` to let a write use the space that a full store reserves for
/// deletions. It is only a marker and locks nothing. Do not pass it to the etcd backend, which
/// would treat it as a real `Fence`.
pub const RESERVE: crate::Fence = crate::Fence { name: "reserve", seen: crate::Revision(0) };

/// Whether the etcd prefix has no keys, in which case opening it would create a new store. This
/// check does not write to etcd.
///
/// # Errors
///
/// If etcd is unavailable.
pub fn is_empty_prefix(settings: &Settings) -> BoxFuture<'_, Result<bool, OpenError>> {
    Box::pin(async { Ok(crate::etcd::is_empty(settings).await?) })
}

/// Like [`Etcd::open`], but the error type distinguishes an unavailable etcd from a prefix that
/// another program uses.
///
/// # Errors
///
/// [`OpenError`]
pub fn open_etcd(settings: &Settings) -> BoxFuture<'_, Result<Etcd, OpenError>> {
    Box::pin(Etcd::try_open(settings))
}

/// A store in memory with these entries and their revisions, and without a limit on its size.
#[must_use]
pub fn memory_with(stored: crate::Snapshot<Vec<crate::KeyValue>>) -> crate::memory::Memory {
    let options = crate::Options { total_bytes_max: u64::MAX, ..crate::Options::default() };
    let index = crate::mvcc::Index::restore(stored.revision, stored.value);
    crate::memory::Memory::from_index(index, options)
}
