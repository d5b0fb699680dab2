//! The writes that the watch cache has not seen yet. A write can leave a [`PreparedCacheEntry`]
//! here, so that the single task which feeds all caches need not parse JSON that this process has
//! just encoded.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use storage::KeyValue;

use super::Object;
use super::summary::ObjectSummary;

/// Data that a write hands to the watch cache, so that the cache need not parse the object again.
#[derive(Debug)]
pub(super) enum PreparedCacheEntry {
    /// The summary of an object that is served as it is stored.
    Summary(Box<ObjectSummary>),
    /// A large object for which the write made no summary. It is decoded with revision 0, which the
    /// cache replaces with the real revision.
    Decoded(Box<Object>),
}

/// The writes that the watch cache has not seen yet, by storage key. Several writes can compete for
/// a key, and only one of them is committed.
#[derive(Debug, Default)]
pub(super) struct UncachedWrites(Mutex<BTreeMap<String, Vec<UncachedWrite>>>);

#[derive(Debug)]
struct UncachedWrite {
    value: Bytes,
    prepared: PreparedCacheEntry,
}

/// When dropped, removes a prepared entry that the cache has not taken, as after a failed or
/// cancelled write.
pub(super) struct UncachedWriteGuard<'a> {
    writes: &'a UncachedWrites,
    key: &'a str,
    value: Bytes,
}

impl UncachedWrites {
    /// Registers a prepared entry, which the watch cache takes when it sees `value` stored at
    /// `key`.
    pub(super) fn register<'a>(
        &'a self,
        key: &'a str,
        value: Bytes,
        prepared: PreparedCacheEntry,
    ) -> UncachedWriteGuard<'a> {
        let write = UncachedWrite { value: value.clone(), prepared };
        self.0.lock().entry(key.to_owned()).or_default().push(write);
        UncachedWriteGuard { writes: self, key, value }
    }

    /// Takes the entry that a write has prepared for exactly these stored bytes.
    pub(super) fn take(&self, stored: &KeyValue) -> Option<PreparedCacheEntry> {
        self.remove(stored.key.as_str(), |value| *value == stored.value)
    }

    fn remove(&self, key: &str, is_wanted: impl Fn(&Bytes) -> bool) -> Option<PreparedCacheEntry> {
        let mut all = self.0.lock();
        let writes = all.get_mut(key)?;
        let write = writes.swap_remove(writes.iter().position(|write| is_wanted(&write.value))?);
        if writes.is_empty() {
            all.remove(key);
        }
        Some(write.prepared)
    }
}

impl Drop for UncachedWriteGuard<'_> {
    fn drop(&mut self) {
        self.writes.remove(self.key, |value| value.as_ptr() == self.value.as_ptr());
    }
}
