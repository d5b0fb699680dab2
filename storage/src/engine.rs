//! The core that all backends share: the in-memory index of keys and values, and the watches on it.
//!
//! Writes and consistent reads need the index's lock, so long operations work in steps and unlock
//! it in between.
//!
//! Contention: the index is locked for at most 512 keys or changes at a time. Diffs of old versions
//! are computed and applied without that lock. The exception is a range read of the latest revision
//! that a compaction overtakes: it starts over, and then holds the lock throughout.

mod diff_worker;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock, RwLockWriteGuard};
use tuning::Tunable;

use self::diff_worker::DiffWorker;
use crate::Options;
use crate::backend::{
    At, BoxFuture, Change, Committed, Error, Event, Key, KeyValue, Page, Revision, Snapshot,
    SpaceClass, Status, WATCH_EVENTS_MAX, Watch,
};
use crate::failure::ReadOnlyCause;
use crate::mvcc::shared_change::{SharedChange, SharedVersion};
use crate::mvcc::{Index, rebuild_values, stored_bytes};
use crate::queue::EventSender;

pub(crate) const RELOADING: &str = "its history has changed, and it is being read again";

/// The number of bytes by which writes of the class [`SpaceClass::Reserve`] may exceed the store's
/// size limit.
const RESERVE_BYTES: u64 = 64 << 20;

/// The size limit for the history (overwritten versions and tombstones). Above it, the oldest
/// versions are dropped without waiting for a compaction.
const HISTORY_BYTES_MAX: u64 = 256 << 20;
/// When the history exceeds its limit, an extra `limit / TRIM_DIVISOR` bytes are dropped. This
/// headroom avoids trimming again on every write.
const TRIM_DIVISOR: u64 = 256;

/// How many keys or changes are visited before the lock is released.
const STEP: Tunable = Tunable::new(512);

/// The index, its watchers, and the store's health.
#[derive(Debug)]
pub(crate) struct StoreEngine {
    index: RwLock<Index>,
    options: Options,
    /// [`HISTORY_BYTES_MAX`], unless a test has lowered it.
    pub(crate) history_bytes_max: AtomicU64,
    /// How many bytes of unread events a watcher may have before it is dropped.
    watch_bytes_max: usize,
    watchers: Mutex<Vec<StoreWatcher>>,
    diffs: DiffWorker,
    failure: ReadOnlyCause,
    full: AtomicBool,
    /// Set while the index is known to be invalid, until [`Self::reset`].
    is_suspended: AtomicBool,
}

#[derive(Debug)]
struct StoreWatcher {
    prefix: String,
    /// Events up to this revision are skipped, since a watch may start in the future.
    after: Revision,
    events: EventSender<Arc<Event>>,
    too_slow: Arc<AtomicBool>,
}

impl StoreWatcher {
    fn wants(&self, event: &Event) -> bool {
        event.revision() > self.after && event.current.key.as_str().starts_with(&self.prefix)
    }
}

impl StoreEngine {
    /// Creates an engine for a store that only this process writes to. Watch buffers need no byte
    /// limit here: each write waits for the watch caches, so only in-flight requests can have
    /// unread events.
    pub(crate) fn new(index: Index, options: Options) -> Self {
        Self {
            index: RwLock::new(index),
            options,
            history_bytes_max: AtomicU64::new(HISTORY_BYTES_MAX),
            watch_bytes_max: usize::MAX,
            watchers: Mutex::default(),
            diffs: DiffWorker::default(),
            failure: ReadOnlyCause::default(),
            full: AtomicBool::new(false),
            is_suspended: AtomicBool::new(false),
        }
    }

    /// Creates an engine for an in-memory copy of etcd. Watch buffers get a byte limit here,
    /// because other replicas keep writing however far this replica's watchers lag.
    pub(crate) fn for_etcd_mirror(index: Index) -> Self {
        let watch_bytes_max = HISTORY_BYTES_MAX as usize;
        Self { watch_bytes_max, ..Self::new(index, Options::default()) }
    }

    pub(crate) fn get(&self, key: &Key, at: At) -> Result<Snapshot<Option<KeyValue>>, Error> {
        let index = self.index.read();
        let revision = index.resolve(at)?;
        let version = index.shared_version(key, revision);
        drop(index);
        Ok(Snapshot { revision, value: version.map(SharedVersion::into_key_value) })
    }

    pub(crate) fn range(
        &self,
        prefix: &str,
        at: At,
        page: &Page,
    ) -> Result<Snapshot<Vec<KeyValue>>, Error> {
        let mut read = Snapshot { revision: self.index.read().resolve(at)?, value: Vec::new() };
        let mut rest = Some(page.clone());
        while let Some(part) = rest {
            let index = self.index.read();
            rest = match index.range_step(prefix, &part, STEP.get(), &mut read) {
                // A compaction removed the revision while the index was unlocked between steps.
                // Start over at the latest revision, this time holding the lock throughout.
                Err(Error::Compacted { .. }) if at == At::Latest => {
                    return index.range(prefix, at, page);
                }
                rest => rest?,
            };
        }
        Ok(rebuild_values(read))
    }

    pub(crate) fn shared_change(&self, key: &Key, revision: Revision) -> Option<SharedChange> {
        self.index.read().shared_change(key, revision)
    }

    /// Counts the keys under `prefix`, starting at `from`. The index is unlocked between steps, so
    /// that writes can proceed.
    pub(crate) fn count_keys(
        &self,
        prefix: &str,
        from: &str,
        revision: Revision,
    ) -> Result<usize, Error> {
        let mut counted = Snapshot { revision, value: 0 };
        let mut next = Some(Key::new(from.max(prefix)));
        while let Some(from) = next {
            next = self.index.read().count_step(prefix, &from, STEP.get(), &mut counted)?;
        }
        Ok(counted.value)
    }

    /// Checks a change's precondition and the size limits, given `pending_bytes` of earlier changes
    /// that are not applied yet. Returns the key's current value.
    pub(crate) fn check(
        &self,
        change: &Change,
        pending_bytes: u64,
        room: SpaceClass,
    ) -> Result<Option<KeyValue>, Error> {
        if let Some(failure) = self.failure() {
            return Err(Error::ReadOnly(failure));
        }
        let index = self.index.read();
        let previous = index.check(change)?;
        if let Some(value) = change.value() {
            let limit_bytes = self.options.value_bytes_max;
            if value.len() > limit_bytes {
                return Err(Error::TooLarge { limit_bytes });
            }
            let bytes = index.bytes() + pending_bytes + stored_bytes(change.key(), Some(value));
            let reserve = if room == SpaceClass::Reserve { RESERVE_BYTES } else { 0 };
            if bytes.saturating_sub(reserve) > self.options.total_bytes_max {
                return Err(Error::NoSpace);
            }
        }
        Ok(previous)
    }

    pub(crate) fn revision(&self) -> Revision {
        self.index.read().revision()
    }

    /// The oldest revision that can be read.
    #[cfg(test)]
    fn oldest(&self) -> Revision {
        self.index.read().compacted()
    }

    /// Applies a change and notifies the watchers. The caller must serialize changes.
    pub(crate) fn apply(&self, change: &Change) -> Result<Committed, Error> {
        let mut index = self.index.write();
        let (committed, event) = index.apply(change)?;
        self.finish_change(index, event);
        Ok(committed)
    }

    /// Applies a change that etcd has committed, and notifies the watchers.
    pub(crate) fn apply_at_revision(
        &self,
        revision: Revision,
        key: Key,
        value: Option<bytes::Bytes>,
    ) {
        let mut index = self.index.write();
        let event = index.apply_at_revision(revision, key, value);
        self.finish_change(index, event);
    }

    /// Notifies the watchers of a change, unlocks the index, and shrinks the history.
    fn finish_change(&self, index: RwLockWriteGuard<'_, Index>, event: Event) {
        let update = if DiffWorker::wants(&event) {
            index.shared_change(&event.current.key, event.revision())
        } else {
            None
        };
        // Notify under the index's lock, so that a new watch misses nothing and sees nothing twice.
        self.notify(&Arc::new(event));
        self.enforce_history_limit(index);
        if let Some(update) = update {
            self.diffs.submit(update);
        }
    }

    /// Drops the oldest versions if the history has become too large. Open watches are unaffected,
    /// because the events were already sent to them.
    fn enforce_history_limit(&self, index: RwLockWriteGuard<'_, Index>) {
        let bytes_max = self.history_bytes_max.load(Ordering::Relaxed);
        let mut fits = index.history_bytes() <= bytes_max;
        drop(index);
        while !fits {
            fits = self
                .in_step(|index| index.trim_step(bytes_max - bytes_max / TRIM_DIVISOR, STEP.get()));
        }
    }

    /// Runs one step of a long operation, and hands the lock to those who wait for it. After a plain
    /// unlock, the next step could take it first.
    fn in_step<T>(&self, step: impl FnOnce(&mut Index) -> T) -> T {
        let mut index = self.index.write();
        let result = step(&mut index);
        RwLockWriteGuard::unlock_fair(index);
        result
    }

    /// Replaces the index, and returns the old one, which may take long to free. Watches end as if
    /// they had been too slow.
    pub(crate) fn reset(&self, new_index: Index) -> Index {
        let mut index = self.index.write();
        self.is_suspended.store(false, Ordering::Release);
        self.drop_watchers();
        std::mem::replace(&mut *index, new_index)
    }

    /// Ends the watches, and rejects new ones until [`Self::reset`].
    pub(crate) fn suspend(&self) {
        let _index = self.index.write();
        self.is_suspended.store(true, Ordering::Release);
        self.drop_watchers();
    }

    pub(crate) fn check_not_suspended(&self) -> Result<(), Error> {
        if self.is_suspended.load(Ordering::Acquire) {
            return Err(Error::ReadOnly(self.failure().unwrap_or_else(|| RELOADING.to_owned())));
        }
        Ok(())
    }

    fn drop_watchers(&self) {
        for watcher in self.watchers.lock().drain(..) {
            watcher.too_slow.store(true, Ordering::Release);
        }
    }

    fn notify(&self, event: &Arc<Event>) {
        self.watchers.lock().retain_mut(|watcher| {
            if !watcher.wants(event) {
                return !watcher.events.is_closed();
            }
            let is_sent = watcher.events.try_send(Arc::clone(event), event.bytes());
            if !is_sent {
                watcher.too_slow.store(true, Ordering::Release);
            }
            is_sent
        });
    }

    pub(crate) fn watch(&self, prefix: &str, mut after: Revision) -> Result<Watch, Error> {
        let mut backlog = Vec::new();
        // Keep the read lock of the last step until the watcher is registered, so that it misses no
        // change.
        let _index = loop {
            let index = self.index.read();
            self.check_not_suspended()?;
            match index.events_step(prefix, after, STEP.get(), &mut backlog)? {
                Some(reached) => after = reached,
                None => break index,
            }
        };
        let (events, live) = EventSender::new(WATCH_EVENTS_MAX, self.watch_bytes_max);
        let too_slow = Arc::new(AtomicBool::new(false));
        let watcher = StoreWatcher {
            prefix: prefix.to_owned(),
            after,
            events,
            too_slow: Arc::clone(&too_slow),
        };
        self.watchers.lock().push(watcher);
        Ok(Watch::new(backlog, live, too_slow))
    }

    /// Compacts the history in small steps, and yields to other tasks after each step.
    pub(crate) async fn compact(&self, up_to: Revision) -> Result<(), Error> {
        while !self.in_step(|index| index.compact_step(up_to, STEP.get()))? {
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Ends every watch.
    pub(crate) fn close(&self) {
        self.watchers.lock().clear();
    }

    /// Makes the store read-only.
    pub(crate) fn fail(&self, why: &str) {
        tracing::error!(why, "the store failed and is read-only");
        self.failure.set(why);
    }

    /// Makes the store writable again.
    pub(crate) fn clear_failure(&self) {
        self.failure.clear();
    }

    /// Records whether the disk is full.
    pub(crate) fn set_full(&self, full: bool) {
        match (self.full.swap(full, Ordering::Relaxed), full) {
            (false, true) => tracing::warn!(
                live_bytes = self.live_bytes(),
                "the store's disk is full: delete objects or free space, because writes need free \
                 space of three times the live data, and usually at least 64 MiB"
            ),
            (true, false) => tracing::warn!("the store's disk has space again"),
            _ => {}
        }
    }

    fn live_bytes(&self) -> u64 {
        let index = self.index.read();
        index.bytes() - index.history_bytes()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// Whether the index is at `revision` and contains exactly `entries`. The caller must keep it
    /// from changing.
    pub(crate) fn has_exact_contents(&self, revision: Revision, entries: &[KeyValue]) -> bool {
        let status = self.status();
        let is_known = |entry: &KeyValue| self.latest(&entry.key).as_ref() == Some(entry);
        status.revision == revision && status.keys == entries.len() && entries.iter().all(is_known)
    }

    /// Whether ordinary writes could have turned the index's contents into `entries`. This is used
    /// to detect a restore of etcd. Each entry created at or before the index's revision must exist
    /// in the index, and be either identical or modified later. The caller must prevent concurrent
    /// writes.
    pub(crate) fn could_evolve_into(&self, entries: &[KeyValue]) -> bool {
        let revision = self.revision();
        entries.iter().filter(|entry| entry.created <= revision).all(|entry| {
            self.latest(&entry.key).is_some_and(|known| {
                known == *entry || (known.created == entry.created && entry.modified > revision)
            })
        })
    }

    fn latest(&self, key: &Key) -> Option<KeyValue> {
        self.get(key, At::Latest).ok()?.value
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.get()
    }

    pub(crate) fn failing(&self) -> BoxFuture<'static, ()> {
        self.failure.wait_until_set()
    }

    pub(crate) fn status(&self) -> Status {
        let index = self.index.read();
        Status {
            revision: index.revision(),
            compacted: index.last_explicit_compaction(),
            keys: index.keys(),
            bytes: index.bytes(),
            failure: self.failure(),
            full: self.is_full(),
        }
    }
}

#[cfg(test)]
mod tests;
