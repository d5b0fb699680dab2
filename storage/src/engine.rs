//! The part that all backends share: the locked index and its watchers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, RwLock};
use tokio::sync::mpsc;

use crate::backend::{
    At, BoxFuture, Change, Committed, Error, Event, Fence, Key, KeyValue, Page, Revision, Snapshot,
    Status, WATCH_EVENTS_MAX, Watch,
};
use crate::failure::Failure;
use crate::mvcc::{Index, stored_bytes};
use crate::registry::Options;

pub(crate) const RELOADING: &str = "its history has changed, and it is being read again";

/// How far [`Room::Reserve`] may exceed the size limit of a store.
const RESERVE_BYTES: u64 = 64 << 20;

/// The space that a change may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Room {
    Usual,
    /// Also what a full store keeps for deletions.
    Reserve,
}

impl From<Fence> for Room {
    fn from(fence: Fence) -> Self {
        if fence == crate::internal::RESERVE { Self::Reserve } else { Self::Usual }
    }
}

/// The index, its watchers, and the store's health.
#[derive(Debug)]
pub(crate) struct Engine {
    index: RwLock<Index>,
    options: Options,
    watchers: Mutex<Vec<Watcher>>,
    failure: Failure,
    full: AtomicBool,
    /// Set while the index is known to be invalid, until [`Self::reset`].
    is_suspended: AtomicBool,
}

#[derive(Debug)]
struct Watcher {
    prefix: String,
    /// Events up to this revision are skipped, since a watch may start in the future.
    after: Revision,
    events: mpsc::Sender<Arc<Event>>,
    too_slow: Arc<AtomicBool>,
}

impl Watcher {
    fn wants(&self, event: &Event) -> bool {
        event.revision() > self.after && event.current.key.as_str().starts_with(&self.prefix)
    }
}

impl Engine {
    pub(crate) fn new(index: Index, options: Options) -> Self {
        Self {
            index: RwLock::new(index),
            options,
            watchers: Mutex::default(),
            failure: Failure::default(),
            full: AtomicBool::new(false),
            is_suspended: AtomicBool::new(false),
        }
    }

    pub(crate) fn get(&self, key: &Key, at: At) -> Result<Snapshot<Option<KeyValue>>, Error> {
        self.index.read().get(key, at)
    }

    pub(crate) fn range(
        &self,
        prefix: &str,
        at: At,
        page: &Page,
    ) -> Result<Snapshot<Vec<KeyValue>>, Error> {
        self.index.read().range(prefix, at, page)
    }

    /// Checks a change's precondition and the size limits, given `pending_bytes` of earlier changes
    /// that are not applied yet. Returns the key's current value.
    pub(crate) fn check(
        &self,
        change: &Change,
        pending_bytes: u64,
        room: Room,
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
            let reserve = if room == Room::Reserve { RESERVE_BYTES } else { 0 };
            if bytes.saturating_sub(reserve) > self.options.total_bytes_max {
                return Err(Error::NoSpace);
            }
        }
        Ok(previous)
    }

    pub(crate) fn revision(&self) -> Revision {
        self.index.read().revision()
    }

    /// Applies a change and notifies the watchers. The caller must serialize changes.
    pub(crate) fn apply(&self, change: &Change) -> Result<Committed, Error> {
        let mut index = self.index.write();
        let (committed, event) = index.apply(change)?;
        // Under the index's lock, so that a new watch misses nothing and sees nothing twice.
        self.notify(&Arc::new(event));
        Ok(committed)
    }

    /// Applies a change that etcd has committed, and notifies the watchers.
    pub(crate) fn follow(&self, revision: Revision, key: Key, value: Option<bytes::Bytes>) {
        let mut index = self.index.write();
        self.notify(&Arc::new(index.follow(revision, key, value)));
    }

    /// Replaces the index. Watches end as if they had been too slow.
    pub(crate) fn reset(&self, new_index: Index) {
        let mut index = self.index.write();
        *index = new_index;
        self.is_suspended.store(false, Ordering::Release);
        self.drop_watchers();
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
        self.watchers.lock().retain(|watcher| {
            if !watcher.wants(event) {
                return !watcher.events.is_closed();
            }
            match watcher.events.try_send(Arc::clone(event)) {
                Ok(()) => true,
                Err(mpsc::error::TrySendError::Closed(_)) => false,
                Err(mpsc::error::TrySendError::Full(_)) => {
                    watcher.too_slow.store(true, Ordering::Release);
                    false
                }
            }
        });
    }

    pub(crate) fn watch(&self, prefix: &str, after: Revision) -> Result<Watch, Error> {
        let index = self.index.read();
        self.check_not_suspended()?;
        let backlog = index.events_after(prefix, after)?;
        let (events, live) = mpsc::channel(WATCH_EVENTS_MAX);
        let too_slow = Arc::new(AtomicBool::new(false));
        let watcher =
            Watcher { prefix: prefix.to_owned(), after, events, too_slow: Arc::clone(&too_slow) };
        self.watchers.lock().push(watcher);
        Ok(Watch::new(backlog, live, too_slow))
    }

    pub(crate) fn compact(&self, up_to: Revision) -> Result<(), Error> {
        self.index.write().compact(up_to)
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
    pub(crate) fn heal(&self) {
        self.failure.clear();
    }

    /// Records whether the disk is full.
    pub(crate) fn set_full(&self, full: bool) {
        if self.full.swap(full, Ordering::Relaxed) != full {
            tracing::warn!(full, "the store's disk became full or has space again");
        }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// Whether the index is at `revision` and contains exactly `entries`.
    pub(crate) fn holds(&self, revision: Revision, entries: &[KeyValue]) -> bool {
        let index = self.index.read();
        let known = |entry: &KeyValue| {
            let read = index.get(&entry.key, At::Latest).ok().and_then(|read| read.value);
            read.is_some_and(|known| known == *entry)
        };
        index.revision() == revision && index.keys() == entries.len() && entries.iter().all(known)
    }

    /// Whether `entries` can be a later state of the index: every entry that was created by the
    /// index's revision is either unchanged or modified after that revision.
    pub(crate) fn may_lead_to(&self, entries: &[KeyValue]) -> bool {
        let index = self.index.read();
        entries.iter().filter(|entry| entry.created <= index.revision()).all(|entry| {
            let known = index.get(&entry.key, At::Latest).ok().and_then(|read| read.value);
            known.is_some_and(|known| {
                known == *entry
                    || (known.created == entry.created && entry.modified > index.revision())
            })
        })
    }

    /// The size of all retained versions.
    pub(crate) fn bytes(&self) -> u64 {
        self.index.read().bytes()
    }

    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.get()
    }

    pub(crate) fn failing(&self) -> BoxFuture<'static, ()> {
        self.failure.begun()
    }

    pub(crate) fn status(&self) -> Status {
        let index = self.index.read();
        Status {
            revision: index.revision(),
            compacted: index.compacted(),
            keys: index.keys(),
            bytes: index.bytes(),
            failure: self.failure(),
            full: self.is_full(),
        }
    }
}
