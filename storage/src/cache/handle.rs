//! The interface of a cache for gets, lists and watches.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::past::{PastList, StoredList};
use super::selection::select;
use super::snapshots::PastEntries;
use super::state::{CacheState, List, ListLookup, ResumedWatch};
use super::timeline::RevisionTimeline;
use super::watchers::EventFilter;
use super::{Attributes, Decoder, Entry, Filter, Freshness, ReadError, Subscription};
use crate::backend::{Backend, Error, Event, Revision};
use crate::engine::RELOADING;

/// How long a read waits for a revision in the future.
pub(crate) const FUTURE_WAIT: Duration = Duration::from_secs(3);

/// The cache of one prefix.
pub struct Cache<D: Decoder> {
    pub(super) prefix: String,
    pub(super) decoder: D,
    pub(super) state: Mutex<CacheState<D::Object>>,
    /// Buffers the changes that arrive during the initial fill. It is `None` once the fill is done.
    pub(super) deferred: Mutex<Option<Vec<Arc<Event>>>>,
    pub(super) backend: Arc<dyn Backend>,
    pub(super) progress: watch::Receiver<Revision>,
    /// The highest revision that `wait_for` has successfully waited for. It lets later calls return
    /// without locking `progress`.
    pub(super) reached: AtomicU64,
    /// Set while the objects are invalid, as after a restore of etcd.
    pub(super) is_invalid: AtomicBool,
    pub(super) resets: AtomicU64,
    /// How many changes the cache has received.
    pub(super) events: AtomicU64,
    pub(super) timeline: Arc<Mutex<RevisionTimeline>>,
}

impl<D: Decoder> Cache<D> {
    /// The key prefix of the cached objects.
    #[must_use]
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// The revision up to which all changes are applied.
    #[must_use]
    pub fn progress(&self) -> Revision {
        *self.progress.borrow()
    }

    /// Returns a counter that increases whenever the cache is invalidated or reloaded, which
    /// discards its event history. A watch cannot be resumed if the counter has changed.
    #[must_use]
    pub fn resets(&self) -> u64 {
        self.resets.load(Ordering::Acquire)
    }

    /// Whether a client's watch has recently lagged, meaning that its buffer was more than a
    /// quarter full. After each such lag, the next eight calls return true.
    pub fn has_lagging_watcher(&self) -> bool {
        self.state.lock().has_lagging_watcher()
    }

    /// Like [`Self::pace_deletion`], but returns the end time of the pause instead of sleeping. The
    /// caller can then release its locks or other guards before it sleeps.
    pub fn deletion_slot(&self, key: &str) -> Option<tokio::time::Instant> {
        self.state.lock().deletion_slot(key, tokio::time::Instant::now())
    }

    /// Throttles a bulk deletion: sleeps before `key` is deleted if a client that watches the
    /// object is far behind.
    pub async fn pace_deletion(&self, key: &str) {
        if let Some(slot) = self.deletion_slot(key) {
            tokio::time::sleep_until(slot).await;
        }
    }

    /// The number of objects and their total stored size.
    #[must_use]
    pub fn size(&self) -> (usize, u64) {
        self.state.lock().size()
    }

    /// Records that a reader keeps `bytes` more in the object of `entry`, such as its conversion to
    /// another API version. They count in the history's size for as long as it holds the object.
    pub fn count_derived(&self, entry: &Entry<D::Object>, bytes: usize) {
        entry.derived_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.state.lock().measure_again(entry.modified);
    }

    /// Waits until the cache has reached a revision.
    ///
    /// # Errors
    ///
    /// [`Error::Closed`] if the store is closed first.
    pub async fn wait_for(&self, revision: Revision) -> Result<(), Error> {
        if self.reached.load(Ordering::Acquire) < revision.0 {
            let mut progress = self.progress.clone();
            progress.wait_for(|seen| *seen >= revision).await.map_err(|_| Error::Closed)?;
            self.reached.fetch_max(revision.0, Ordering::Release);
        }
        Ok(())
    }

    /// Waits until the cache has the requested freshness.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooLarge`] if a revision is not reached within three seconds.
    /// `ReadError::Store` if the store is closed or unavailable, or the cache stays invalid.
    pub async fn wait_until(&self, freshness: Freshness) -> Result<(), ReadError> {
        if freshness != Freshness::Consistent && self.is_invalid.load(Ordering::Acquire) {
            Box::pin(self.wait_until_valid()).await?;
        }
        match freshness {
            Freshness::Any => Ok(()),
            Freshness::Consistent => {
                if self.backend.is_shared() {
                    self.backend.catch_up().await?;
                }
                Ok(self.wait_for(self.backend.status().revision).await?)
            }
            Freshness::NotOlderThan(requested) => {
                match tokio::time::timeout(FUTURE_WAIT, self.wait_for(requested)).await {
                    Ok(seen) => Ok(seen?),
                    Err(_) => Err(ReadError::TooLarge { requested, current: self.progress() }),
                }
            }
        }
    }

    async fn wait_until_valid(&self) -> Result<(), Error> {
        let mut progress = self.progress.clone();
        let valid = progress.wait_for(|_| !self.is_invalid.load(Ordering::Acquire));
        if tokio::time::timeout(FUTURE_WAIT, valid).await.is_ok_and(|valid| valid.is_ok()) {
            return Ok(());
        }
        Err(Error::ReadOnly(self.backend.status().failure.unwrap_or_else(|| RELOADING.to_owned())))
    }

    /// Reads one object.
    ///
    /// # Errors
    ///
    /// See [`Self::wait_until`].
    pub async fn get(
        &self,
        key: &str,
        freshness: Freshness,
    ) -> Result<Option<Arc<Entry<D::Object>>>, ReadError> {
        self.wait_until(freshness).await?;
        Ok(self.state.lock().get(key))
    }

    /// Reads one object without waiting, so it may be slightly stale.
    #[must_use]
    pub fn peek(&self, key: &str) -> Option<Arc<Entry<D::Object>>> {
        self.state.lock().get(key)
    }

    /// Lists all objects without waiting, so they may be slightly stale.
    #[must_use]
    pub fn peek_list(&self) -> List<D::Object> {
        self.state.lock().list(self.progress())
    }

    /// Lists the objects whose keys begin with `prefix`, without waiting. The other objects are not
    /// scanned.
    #[must_use]
    pub fn peek_below(&self, prefix: &str) -> Vec<Arc<Entry<D::Object>>> {
        self.state.lock().below(prefix).map(Arc::clone).collect()
    }

    /// Like [`Self::peek_below`], but returns the objects as they were at `revision`, which must
    /// not be ahead of the cache. Returns `None` if the event history does not go back that far.
    #[must_use]
    pub fn peek_below_at(
        &self,
        prefix: &str,
        revision: Revision,
    ) -> Option<Vec<Arc<Entry<D::Object>>>> {
        let rollback = self.state.lock().rollback_for_prefix(prefix, revision)?;
        Some(match rollback.list().entries {
            PastEntries::Whole(entries) => entries.to_vec(),
            PastEntries::Packed(versions) => self.unpack_listed(versions.iter()),
        })
    }

    /// Lists all objects.
    ///
    /// # Errors
    ///
    /// See [`Self::wait_until`].
    pub async fn list(&self, freshness: Freshness) -> Result<List<D::Object>, ReadError> {
        self.wait_until(freshness).await?;
        Ok(self.peek_list())
    }

    /// Lists all objects as they were at `revision`. A revision stays readable until it is
    /// compacted, and for at least [`super::FRESH_FOR`] after it stopped being current. It can
    /// expire sooner if the history exceeds its size limit.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooLarge`], [`ReadError::TooOld`], or `ReadError::Store` if the store fails.
    pub async fn list_exact(&self, revision: Revision) -> Result<List<D::Object>, ReadError> {
        match self.past(revision).await? {
            PastList::Cached(list) => Ok(list),
            PastList::Stored(stored) => {
                let entries = stored.read_all().await?.into();
                Ok(List { entries, revision })
            }
        }
    }

    /// Like [`Self::list_exact`], but if the cache no longer has all objects of the revision whole,
    /// returns a handle for reading them page by page.
    pub async fn past(&self, revision: Revision) -> Result<PastList<'_, D>, ReadError> {
        self.wait_until(Freshness::NotOlderThan(revision)).await?;
        let oldest = self.backend.status().compacted;
        if revision < oldest && revision < self.fresh_since() {
            return Err(ReadError::TooOld { requested: revision, oldest });
        }
        let lookup = self.state.lock().list_at(revision);
        let entries = match lookup {
            ListLookup::Cached(entries) => entries,
            ListLookup::Rollback(rollback) => {
                let list = rollback.list();
                let entries = list.entries.clone();
                self.state.lock().cache_snapshot(list);
                entries
            }
            ListLookup::TooOld => {
                return Ok(PastList::Stored(StoredList { cache: self, revision, versions: None }));
            }
        };
        Ok(match entries {
            PastEntries::Whole(entries) => PastList::Cached(List { entries, revision }),
            PastEntries::Packed(versions) => {
                PastList::Stored(StoredList { cache: self, revision, versions: Some(versions) })
            }
        })
    }

    /// Watches for changes after a revision. If the revision is in the future, the caller must skip
    /// the events up to it.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooOld`].
    pub fn subscribe(&self, after: Revision) -> Result<Subscription<D::Object>, ReadError> {
        let (subscription, backlog) =
            self.state.lock().resume(EventFilter::Internal, after, self.progress())?;
        Ok(Subscription { backlog: backlog.take_all(self), ..subscription })
    }

    /// Watches from the current state, which is returned too. Call [`Self::wait_until`] first to
    /// get a minimum freshness.
    #[must_use]
    pub fn subscribe_with_state(&self) -> Subscription<D::Object> {
        self.state.lock().subscribe_with_state(EventFilter::Internal, self.progress())
    }

    /// Ends every watch after its buffered events. Used when the resource's CRD changes or is gone.
    pub fn end_watches(&self) {
        self.state.lock().close();
    }

    /// How many client watches the cache has ended for being too slow. The server's own watches,
    /// from `subscribe` and `subscribe_with_state`, do not count. The count restarts at zero when
    /// the cache ends all its watches.
    pub fn slow_watchers(&self) -> u64 {
        self.state.lock().slow_watchers()
    }

    pub(super) fn fresh_since(&self) -> Revision {
        self.timeline.lock().fresh_since(tokio::time::Instant::now().into_std())
    }
}

impl<D: Decoder<Object: Attributes>> Cache<D> {
    /// Like [`Self::list`], with only the objects that match.
    ///
    /// # Errors
    ///
    /// See [`Self::wait_until`].
    pub async fn list_matching(
        &self,
        filter: &Filter,
        freshness: Freshness,
    ) -> Result<List<D::Object>, ReadError> {
        self.wait_until(freshness).await?;
        Ok(if self.filter_matches_everything(filter) {
            self.peek_list()
        } else {
            self.select(filter, |_| ()).0
        })
    }

    /// Lists the objects that match `filter`. Also runs the callback `also` under the same lock and
    /// returns its result, so that a caller can list and add a watcher atomically.
    fn select<R>(
        &self,
        filter: &Filter,
        also: impl FnOnce(&mut CacheState<D::Object>) -> R,
    ) -> (List<D::Object>, R) {
        let (entries, (revision, outcome)) =
            select(&self.state, filter, D::Object::attribute, |state| {
                (state.revision(self.progress()), also(state))
            });
        (List { entries, revision }, outcome)
    }

    /// Like [`Self::subscribe`], but delivers a change only if the old or the new object matches
    /// `filter`. The past events are returned beside the subscription, so that the caller can
    /// unpack them one at a time.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooOld`].
    pub fn resume_matching(
        &self,
        filter: Filter,
        after: Revision,
    ) -> Result<ResumedWatch<D::Object>, ReadError> {
        self.state.lock().resume(self.event_filter_for(filter), after, self.progress())
    }

    /// Like [`Self::subscribe_with_state`], with only the objects that match and their changes.
    #[must_use]
    pub fn subscribe_matching_with_state(&self, filter: &Filter) -> Subscription<D::Object> {
        if self.filter_matches_everything(filter) {
            return self.state.lock().subscribe_with_state(EventFilter::All, self.progress());
        }
        let wanted = self.event_filter_for(filter.clone());
        let (list, events) = self.select(filter, |state| state.add_watcher(wanted));
        Subscription::from_state(list, events)
    }

    /// How many changes the cache has received from its backend.
    #[must_use]
    pub fn events_received(&self) -> u64 {
        self.events.load(Ordering::Relaxed)
    }

    /// The number of watchers that have the same first condition as `filter`, or, if it has none,
    /// no condition. Key prefixes are ignored, and watchers that have closed may still count.
    #[must_use]
    pub fn peers(&self, filter: &Filter) -> usize {
        self.state.lock().peers(filter)
    }

    fn event_filter_for(&self, filter: Filter) -> EventFilter<D::Object> {
        if self.filter_matches_everything(&filter) {
            EventFilter::All
        } else {
            EventFilter::Matching(filter, D::Object::attribute)
        }
    }

    fn filter_matches_everything(&self, filter: &Filter) -> bool {
        filter.values.is_empty() && self.prefix.starts_with(&filter.prefix)
    }
}

impl<D: Decoder> std::fmt::Debug for Cache<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Cache").field(&self.prefix).finish()
    }
}
