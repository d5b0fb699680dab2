//! The watch cache: the decoded objects of one prefix, their recent history, and watchers.
//! Upstream: `Cacher`.
//!
//! A write is decoded once and shared by all readers. Gets, lists and watches are served from the
//! cache; only lists older than its history are read from the backend.
//!
//! A list that selects by a field or label builds an index for it, unless there are few objects or
//! too many label indexes. Watchers that select by fields or labels are indexed by their first
//! condition.

pub(crate) mod backlog;
mod feed;
mod fill;
mod filter;
mod handle;
mod history;
mod indexes;
mod pace;
mod packing;
pub(crate) mod past;
mod routes;
mod selection;
mod shares;
mod snapshots;
mod state;
mod timeline;
pub(crate) mod versions;
mod watchers;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::mpsc;

use crate::backend::{Error, EventKind, Key, KeyValue, Revision};

pub use backlog::WatchBacklog;
pub use feed::{CacheSet, Caches, Feed};
pub use filter::{Attribute, Attributes, Filter};
pub use handle::Cache;
pub use past::{PastList, StoredList};
pub use state::{HISTORY_BYTES_MAX, HISTORY_EVENTS_MAX, List};
pub use timeline::FRESH_FOR;
pub use versions::{Outline, OutlineFilter};
pub use watchers::WATCHER_EVENTS_MAX;

/// Decodes stored values into objects.
pub trait Decoder: Send + Sync + 'static {
    /// The decoded type.
    type Object: Send + Sync + 'static;

    /// Decodes a value. An invalid value must yield an object that records the error.
    fn decode(&self, stored: &KeyValue) -> Self::Object;

    /// Decodes the last value of a deleted key. `last` is the cached object for the same value,
    /// with its revision from before the deletion. An implementation can reuse it instead of
    /// decoding again.
    fn decode_deleted(&self, stored: &KeyValue, _last: &Self::Object) -> Self::Object {
        self.decode(stored)
    }

    /// Returns what the history keeps of an old version in place of `object`. With `None`, it keeps
    /// the whole object.
    fn outline(&self, _object: &Self::Object) -> Option<Box<dyn Outline<Self::Object>>> {
        None
    }
}

/// A decoded object with its key, revision and size.
#[derive(Debug)]
pub struct Entry<T> {
    /// The key.
    pub key: Key,
    /// The revision of the last change.
    pub modified: Revision,
    /// The size of the stored value.
    pub bytes: usize,
    /// The object.
    pub object: T,
    /// The size of what readers have derived from the object and keep in it. See
    /// [`Cache::count_derived`].
    derived_bytes: AtomicUsize,
}

impl<T> Entry<T> {
    /// Wraps an object whose stored value has `bytes` bytes.
    pub fn new(key: Key, modified: Revision, bytes: usize, object: T) -> Self {
        Self { key, modified, bytes, object, derived_bytes: AtomicUsize::new(0) }
    }

    fn derived_bytes(&self) -> usize {
        self.derived_bytes.load(Ordering::Relaxed)
    }

    fn decoded(decoder: &impl Decoder<Object = T>, stored: &KeyValue) -> Arc<Self> {
        Self::with_object(stored, decoder.decode(stored))
    }

    fn with_object(stored: &KeyValue, object: T) -> Arc<Self> {
        Arc::new(Self::new(stored.key.clone(), stored.modified, stored.value.len(), object))
    }
}

/// A change of an object.
#[derive(Debug)]
pub struct Event<T> {
    /// Put or delete.
    pub kind: EventKind,
    /// The new object; for a deletion, its last state with the revision of the deletion.
    pub current: Arc<Entry<T>>,
    /// The previous object.
    pub previous: Option<Arc<Entry<T>>>,
}

impl<T> Event<T> {
    /// The revision of the change.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.current.modified
    }

    /// The stored size of the current or the previous object, whichever is larger. Only one is
    /// counted, because consecutive events of a key usually share an object in memory.
    fn bytes(&self) -> usize {
        self.current.bytes.max(self.previous.as_ref().map_or(0, |previous| previous.bytes))
    }
}

/// Why a read failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The revision was not reached in time.
    #[error("revision {requested} is in the future; the current one is {current}")]
    TooLarge {
        /// The requested revision.
        requested: Revision,
        /// The cache's current revision.
        current: Revision,
    },
    /// The revision is older than the retained history.
    #[error("revision {requested} is no longer kept")]
    TooOld {
        /// The requested revision.
        requested: Revision,
        /// The oldest revision that the cache (for a watch) or the store (for a list) retains.
        oldest: Revision,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] Error),
}

/// The minimum freshness of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// Any cached state, as for `resourceVersion=0`.
    Any,
    /// Includes every write that was acknowledged before the read.
    Consistent,
    /// At least this revision.
    NotOlderThan(Revision),
}

/// The start of a watch: its initial state, past events and live events.
#[derive(Debug)]
pub struct Subscription<T> {
    /// The objects at the start, if requested.
    pub initial: Option<List<T>>,
    /// The events between the requested revision and the start.
    pub backlog: Vec<Arc<Event<T>>>,
    /// Live events. The channel closes if the watcher is too slow, or if the cache is closed,
    /// invalidated or reloaded.
    pub events: mpsc::Receiver<Arc<Event<T>>>,
    /// The revision at which the subscription started. `initial` and `backlog` cover everything up
    /// to this revision, and `events` delivers the rest.
    pub revision: Revision,
}

impl<T> Subscription<T> {
    fn from_state(list: List<T>, events: mpsc::Receiver<Arc<Event<T>>>) -> Self {
        Self { revision: list.revision, initial: Some(list), backlog: Vec::new(), events }
    }
}

#[cfg(test)]
mod bound_tests;
#[cfg(test)]
mod pace_tests;
#[cfg(test)]
mod tests;
