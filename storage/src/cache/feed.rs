//! The "feed": a background task that watches the backend and applies each change to the watch
//! caches.
//!
//! Contention: all caches depend on this one task. It decodes and applies changes in batches of up
//! to about 1 MiB, and yields after a batch of that size. It reloads all caches after etcd is
//! restored from a backup, or if it has missed changes that the backend no longer has.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tasks::{delay_in_tests, run_blocking};
use tokio::sync::{mpsc, oneshot, watch};
use tuning::Tunable;

use super::fill::{decode_all, read_all};
use super::routes::CachesByPrefix;
use super::shares::{
    ALL_HISTORY_BYTES_MAX, CHECK_INTERVAL_BYTES, EVENT_OVERHEAD_BYTES, history_size_cap,
};
use super::state::CacheState;
use super::timeline::RevisionTimeline;
use super::{Cache, Decoder};
use crate::backend::{At, Backend, Error, Event, KeyValue, Page, Revision, Watch, WatchEnd};

/// The capacity of the channel through which new caches register with the `Feed` task.
const PENDING_CACHES_MAX: Tunable = Tunable::new(16);
/// The maximum number of waiting changes that are applied together.
const GROUP_MAX: Tunable = Tunable::new(32);
/// The size limit for one batch of changes. After a batch of this size, the `Feed` task yields to
/// other tasks.
const GROUP_BYTES_MAX: Tunable = Tunable::new(1 << 20);
/// The retry interval if reloading the caches fails with `Error::ReadOnly` or `Error::Compacted`.
const RELOAD_POLL: Duration = Duration::from_millis(20);
/// The retry interval if reloading the caches fails with another error, such as `Error::Corrupt`.
const UNREADABLE_PAUSE: Duration = Duration::from_secs(5);

/// A [`Cache`] with its object type erased.
trait AnyCache: Send + Sync {
    fn prefix(&self) -> &str;
    fn apply(&self, events: &[Arc<Event>], fresh_since: Revision);
    /// Replaces the contents with the stored state at a revision.
    fn replace(&self, stored: &[KeyValue], revision: Revision);
    /// Marks the contents as invalid and ends all watches. Until [`Self::replace`] is called, a
    /// read that takes a `Freshness` waits or fails, whereas the `peek` methods return the old
    /// contents.
    fn invalidate(&self);
    fn prune(&self, fresh_since: Revision);
    /// Estimates the memory held by the cache's event history and list snapshots.
    fn past_bytes(&self) -> u64;
    /// Drops old events and list snapshots to fit `bytes_max`, but keeps the newest event.
    fn shrink_past(&self, bytes_max: u64);
    fn close(&self);
}

impl<D: Decoder> AnyCache for Cache<D> {
    fn prefix(&self) -> &str {
        &self.prefix
    }

    fn apply(&self, events: &[Arc<Event>], fresh_since: Revision) {
        if let Some(deferred) = &mut *self.deferred.lock() {
            return deferred.extend_from_slice(events);
        }
        // Decode before taking the lock, so that readers do not wait for the decoding.
        let changes = self.decode_changes(events);
        let mut state = self.state.lock();
        // Update the event counter while holding the lock. A reader that sees a change then also
        // sees it counted, and can take the lock to wait until a counted change has been sent to
        // all watchers.
        self.events.fetch_add(events.len() as u64, Ordering::Relaxed);
        state.apply(changes, fresh_since);
        drop(state);
        self.pack_old_events();
    }

    fn replace(&self, stored: &[KeyValue], revision: Revision) {
        let state = CacheState::new(decode_all(&self.decoder, stored), revision);
        // Cancel the cache's initial load if it is still running, because `state` is newer.
        let mut deferred = self.deferred.lock();
        *deferred = None;
        let mut current = self.state.lock();
        self.resets.fetch_add(1, Ordering::Release);
        // End the watches, which may have missed events. Do it under the lock that was held to
        // increment `resets`, so that readers see both happen together.
        current.close();
        let old = std::mem::replace(&mut *current, state);
        self.is_invalid.store(false, Ordering::Release);
        drop((current, deferred));
        drop(old);
    }

    fn invalidate(&self) {
        if !self.is_invalid.swap(true, Ordering::AcqRel) {
            self.resets.fetch_add(1, Ordering::Release);
            self.close();
        }
    }

    fn prune(&self, fresh_since: Revision) {
        self.state.lock().prune(fresh_since);
    }

    fn past_bytes(&self) -> u64 {
        self.state.lock().past_bytes()
    }

    fn shrink_past(&self, bytes_max: u64) {
        self.state.lock().shrink_past(bytes_max);
    }

    fn close(&self) {
        self.state.lock().close();
    }
}

/// Creates the initial watch caches of a backend. It then turns into the [`Feed`] task, which keeps
/// them up to date.
pub struct CacheSet {
    backend: Arc<dyn Backend>,
    caches: RwLock<CachesByPrefix<dyn AnyCache>>,
    progress: watch::Sender<Revision>,
    timeline: Arc<Mutex<RevisionTimeline>>,
    /// The watch on the backend. It is `None` if it could not be started, as during a reload.
    changes: Option<Watch>,
    /// Set if a cache's initial load failed because the revision was compacted. The `Feed` task
    /// then starts by reloading all caches.
    is_incomplete: AtomicBool,
}

impl CacheSet {
    /// Creates an empty set, and starts watching the backend from its current revision.
    ///
    /// # Errors
    ///
    /// The errors of [`Backend::watch`], except `ReadOnly` and `Compacted`. After those, the feed
    /// starts by reloading the caches.
    pub fn new(backend: Arc<dyn Backend>) -> Result<Self, Error> {
        let revision = backend.status().revision;
        let changes = match backend.watch("", revision) {
            Err(Error::ReadOnly(_) | Error::Compacted { .. }) => None,
            changes => Some(changes?),
        };
        Ok(Self {
            backend,
            caches: RwLock::default(),
            progress: watch::Sender::new(revision),
            timeline: Arc::new(Mutex::new(RevisionTimeline::new(revision))),
            changes,
            is_incomplete: AtomicBool::new(false),
        })
    }

    /// Creates a cache for the keys under `prefix`, and loads it from the backend.
    ///
    /// # Errors
    ///
    /// The errors of [`Backend::range`], except `Compacted`. After that error, the cache is invalid
    /// until the feed reloads it.
    pub async fn cache<D: Decoder>(
        &self,
        prefix: &str,
        decoder: D,
    ) -> Result<Arc<Cache<D>>, Error> {
        // Later changes are buffered in `changes` until the feed runs.
        let revision = *self.progress.borrow();
        let stored = match self.backend.range(prefix, At::Exact(revision), Page::default()).await {
            Err(Error::Compacted { .. }) => None,
            stored => Some(stored?.value),
        };
        self.is_incomplete.fetch_or(stored.is_none(), Ordering::Relaxed);

        let state =
            CacheState::new(decode_all(&decoder, stored.as_deref().unwrap_or_default()), revision);
        let cache = Arc::new(Cache {
            prefix: prefix.to_owned(),
            decoder,
            state: Mutex::new(state),
            deferred: Mutex::default(),
            backend: Arc::clone(&self.backend),
            progress: self.progress.subscribe(),
            reached: AtomicU64::default(),
            is_invalid: AtomicBool::new(stored.is_none()),
            resets: AtomicU64::default(),
            events: AtomicU64::default(),
            timeline: Arc::clone(&self.timeline),
        });

        let fed: Arc<dyn AnyCache> = Arc::clone(&cache) as _;
        self.caches.write().add(prefix, &fed);
        Ok(cache)
    }

    /// Returns the [`Feed`], whose `run` must be spawned, and a handle for adding caches later.
    #[must_use]
    pub fn feed(self) -> (Feed, Caches) {
        let (sender, joins) = mpsc::channel(PENDING_CACHES_MAX.get());
        let caches = Caches {
            backend: Arc::downgrade(&self.backend),
            joins: sender,
            progress: self.progress.subscribe(),
            timeline: Arc::clone(&self.timeline),
        };
        let feed = Feed {
            backend: Arc::downgrade(&self.backend),
            caches: self.caches.into_inner(),
            progress: self.progress,
            timeline: self.timeline,
            changes: if self.is_incomplete.into_inner() { None } else { self.changes },
            joins,
            pruned: Revision::default(),
            unchecked_bytes: 0,
        };
        (feed, caches)
    }
}

/// Asks the running `Feed` task to start sending changes to a new cache.
struct AddCacheRequest {
    cache: Arc<dyn AnyCache>,
    /// The feed replies here with its current revision. The cache receives every later change.
    joined: oneshot::Sender<Revision>,
}

/// Adds caches to a running [`Feed`].
pub struct Caches {
    backend: Weak<dyn Backend>,
    joins: mpsc::Sender<AddCacheRequest>,
    progress: watch::Receiver<Revision>,
    timeline: Arc<Mutex<RevisionTimeline>>,
}

impl Caches {
    /// Creates a cache for the keys under `prefix`, and loads it from the backend. Its event
    /// history starts empty. Loading runs in the caller's task, so the other caches keep receiving
    /// changes.
    ///
    /// # Errors
    ///
    /// The errors of [`Backend::range`]; [`Error::Closed`] after the feed ended.
    pub async fn cache<D: Decoder>(
        &self,
        prefix: &str,
        decoder: D,
    ) -> Result<Arc<Cache<D>>, Error> {
        let backend = self.backend.upgrade().ok_or(Error::Closed)?;
        let cache = Arc::new(Cache {
            prefix: prefix.to_owned(),
            decoder,
            state: Mutex::new(CacheState::new(Vec::new(), *self.progress.borrow())),
            deferred: Mutex::new(Some(Vec::new())),
            backend,
            progress: self.progress.clone(),
            reached: AtomicU64::default(),
            is_invalid: AtomicBool::new(false),
            resets: AtomicU64::default(),
            events: AtomicU64::default(),
            timeline: Arc::clone(&self.timeline),
        });

        let (joined, revision) = oneshot::channel();
        let join = AddCacheRequest { cache: Arc::clone(&cache) as _, joined };
        self.joins.send(join).await.map_err(|_| Error::Closed)?;
        cache.fill(revision.await.map_err(|_| Error::Closed)?).await?;
        Ok(cache)
    }
}

impl std::fmt::Debug for Caches {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Caches").finish_non_exhaustive()
    }
}

/// The task that watches the backend and applies its changes to the caches of a [`CacheSet`].
pub struct Feed {
    backend: Weak<dyn Backend>,
    caches: CachesByPrefix<dyn AnyCache>,
    progress: watch::Sender<Revision>,
    timeline: Arc<Mutex<RevisionTimeline>>,
    /// The watch on the backend. It is `None` while the caches must be filled again.
    changes: Option<Watch>,
    joins: mpsc::Receiver<AddCacheRequest>,
    /// The revision up to which all caches have pruned their history.
    pruned: Revision,
    /// The bytes of changes applied since the total size of all histories was last checked.
    unchecked_bytes: u64,
}

impl Feed {
    /// Applies every change to its cache until the store is closed.
    pub async fn run(mut self) {
        loop {
            let Some(changes) = &mut self.changes else {
                let pause = match self.refill().await {
                    Ok(()) => continue,
                    Err(Error::Closed) => break,
                    Err(Error::ReadOnly(_) | Error::Compacted { .. }) => RELOAD_POLL,
                    Err(error) => {
                        tracing::error!(%error, "the watch caches cannot be filled");
                        UNREADABLE_PAUSE
                    }
                };
                for cache in self.caches.all() {
                    cache.invalidate();
                }
                tokio::time::sleep(pause).await;
                continue;
            };

            // Both branches are cancel-safe.
            let next = tokio::select! {
                next = changes.next() => next,
                Some(join) = self.joins.recv() => {
                    self.join(join);
                    continue;
                }
            };

            match next {
                Ok(first) => {
                    let (group, bytes) = take_buffered_changes(first, changes);
                    self.apply_to_caches(&group);
                    self.enforce_history_memory_limit(
                        bytes as u64 + group.len() as u64 * EVENT_OVERHEAD_BYTES,
                    );
                    // Yield, so that watchers on this thread can drain their buffers before they
                    // overflow.
                    if bytes >= GROUP_BYTES_MAX.get() {
                        tokio::task::yield_now().await;
                    }
                    for _ in 1..group.len() {
                        tokio::task::coop::consume_budget().await;
                    }
                }
                Err(WatchEnd::Closed) => break,
                Err(WatchEnd::TooSlow) => {
                    // Resume from the backend's history, if it reaches back far enough.
                    let seen = *self.progress.borrow();
                    self.changes =
                        self.backend.upgrade().and_then(|backend| backend.watch("", seen).ok());
                }
            }
        }

        for cache in self.caches.all() {
            cache.close();
        }
    }

    fn join(&mut self, AddCacheRequest { cache, joined }: AddCacheRequest) {
        self.caches.add(cache.prefix(), &cache);
        // Ignore a failed send: the caller may have stopped waiting.
        let _gone = joined.send(*self.progress.borrow());
    }

    /// Refills all caches from the current state, which ends their watches.
    async fn refill(&mut self) -> Result<(), Error> {
        let backend = self.backend.upgrade().ok_or(Error::Closed)?;
        let revision = backend.status().revision;
        let changes = backend.watch("", revision)?;
        // Read the data for all caches first, and decode it afterwards. Decoding is slow, and under
        // heavy writes the store could drop `revision` from its history in the meantime.
        let caches = self.caches.all().collect::<Vec<_>>();
        let mut stored = Vec::new();
        for cache in &caches {
            stored.push(read_all(&*backend, cache.prefix(), revision).await?);
        }
        delay_in_tests().await;
        // Run this as blocking work: decoding the new objects and freeing the old ones are both
        // slow.
        run_blocking(true, || {
            caches.iter().zip(stored).for_each(|(cache, stored)| cache.replace(&stored, revision));
        });
        self.changes = Some(changes);
        self.publish_progress(revision);
        Ok(())
    }

    /// Applies changes to their caches in order. Consecutive changes for the same caches are
    /// applied as one batch.
    fn apply_to_caches(&mut self, events: &[Arc<Event>]) {
        let caches = &self.caches;
        let fresh_since = self.fresh_since();
        let runs = events.chunk_by(|a, b| {
            caches.have_same_caches(a.current.key.as_str(), b.current.key.as_str())
        });
        for run in runs {
            caches
                .caches_for_key(run[0].current.key.as_str())
                .for_each(|cache| cache.apply(run, fresh_since));
            self.publish_progress(run[run.len() - 1].revision());
        }
        // Prune only when the cutoff for old events (`fresh_since`) has advanced. That happens at
        // most about once a second.
        if std::mem::replace(&mut self.pruned, fresh_since) != fresh_since {
            for cache in self.caches.all() {
                cache.prune(fresh_since);
            }
        }
    }

    /// After every `CHECK_INTERVAL_BYTES` of new changes, shrinks the caches' histories to fit
    /// their shared memory limit.
    fn enforce_history_memory_limit(&mut self, added_bytes: u64) {
        self.unchecked_bytes += added_bytes;
        if self.unchecked_bytes < CHECK_INTERVAL_BYTES {
            return;
        }
        self.unchecked_bytes = 0;
        let sizes = self.caches.all().map(|cache| cache.past_bytes()).collect();
        if let Some(share) = history_size_cap(sizes, ALL_HISTORY_BYTES_MAX) {
            for cache in self.caches.all() {
                cache.shrink_past(share);
            }
        }
    }

    fn fresh_since(&self) -> Revision {
        self.timeline.lock().fresh_since(tokio::time::Instant::now().into_std())
    }

    fn publish_progress(&self, revision: Revision) {
        let now = tokio::time::Instant::now().into_std();
        self.timeline.lock().record_revision(now, revision);
        self.progress.send_replace(revision);
    }
}

/// Returns `first` and the changes that are already buffered after it, up to the limits of a batch,
/// with their total size.
fn take_buffered_changes(first: Arc<Event>, changes: &mut Watch) -> (Vec<Arc<Event>>, usize) {
    let mut bytes = first.bytes();
    let mut group = vec![first];
    while group.len() < GROUP_MAX.get()
        && bytes < GROUP_BYTES_MAX.get()
        && let Some(next) = changes.try_next()
    {
        bytes += next.bytes();
        group.push(next);
    }
    (group, bytes)
}
