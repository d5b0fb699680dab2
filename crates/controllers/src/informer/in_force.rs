//! Lets a request wait until changes of stored objects, such as RBAC roles or admission webhooks,
//! have taken effect. They are then *in force*.
//!
//! Requests do not read these objects from the watch caches. A controller watches them, and builds
//! the index that requests use. The controller reports its progress through an [`Applier`], and
//! [`InForce::wait`] compares that progress with the caches.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use api::status::Status;
use registry::errors::try_again_later;
use registry::objects::ObjectStore;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

/// The 429 for a request that has waited too long. `rules` is a plural noun for the message, such
/// as "roles and bindings".
fn not_in_force(rules: &str) -> Status {
    try_again_later(&format!("changed {rules} are not in force yet"))
}

/// Counts the events and reloads of a watch cache. The count includes every change that a reader
/// may already have seen.
fn changes(store: &ObjectStore) -> u64 {
    store.cache.events_received() + store.cache.resets()
}

/// Tracks which changes one controller has applied. Until that controller starts, no request waits.
#[derive(Debug, Default)]
pub struct InForce(OnceLock<Arc<Progress>>);

#[derive(Debug)]
struct Progress {
    rules: &'static str,
    /// Each store, and how many of its changes are in force.
    stores: Vec<(Arc<ObjectStore>, AtomicU64)>,
    /// Closed when the controller ends.
    advanced: watch::Receiver<()>,
    wanted: Notify,
}

/// The controller's side of an [`InForce`].
#[derive(Debug)]
pub(crate) struct Applier {
    progress: Arc<Progress>,
    advanced: watch::Sender<()>,
}

/// The number of changes of each store at some moment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ChangeCounts(Vec<u64>);

impl InForce {
    /// Makes requests wait for the changes of these built-in resources. `rules` names them in a
    /// 429.
    #[must_use]
    pub(crate) fn follow(&self, rules: &'static str, stores: &[Arc<ObjectStore>]) -> Applier {
        let (sender, advanced) = watch::channel(());
        let stores = stores.iter().map(|store| (Arc::clone(store), AtomicU64::new(0))).collect();
        let progress = Arc::new(Progress { rules, stores, advanced, wanted: Notify::new() });
        self.0.get_or_init(|| Arc::clone(&progress));
        Applier { progress, advanced: sender }
    }

    /// Whether the controller has started.
    pub(crate) fn is_followed(&self) -> bool {
        self.0.get().is_some()
    }

    /// Makes `self` track the same controller as `other`.
    pub(crate) fn mirror(&self, other: &Self) {
        if let Some(progress) = other.0.get() {
            self.0.get_or_init(|| Arc::clone(progress));
        }
    }

    /// Waits until every change that the caches have now is in force. If there is none to wait for,
    /// this only reads three atomics for each store.
    ///
    /// # Errors
    ///
    /// Returns a 429 if the time `give_up` is reached, or if the controller has ended.
    pub async fn wait(&self, give_up: Instant) -> Result<(), Status> {
        match self.0.get() {
            Some(progress) if progress.is_behind() => Box::pin(progress.catch_up(give_up)).await,
            _ => Ok(()),
        }
    }
}

impl Progress {
    fn is_behind(&self) -> bool {
        let mut stores = self.stores.iter();
        stores.any(|(store, applied)| applied.load(Ordering::Acquire) < changes(store))
    }

    async fn catch_up(&self, give_up: Instant) -> Result<(), Status> {
        // Later changes do not count, or a stream of them would keep the request waiting.
        let seen: Vec<_> = self.stores.iter().map(|(store, _)| changes(store)).collect();
        let is_applied = |_: &()| {
            let mut stores = self.stores.iter().zip(&seen);
            stores.all(|((_, applied), seen)| applied.load(Ordering::Acquire) >= *seen)
        };
        self.wanted.notify_one();
        let mut advanced = self.advanced.clone();
        let waited = timeout_at(give_up, advanced.wait_for(is_applied)).await;
        if matches!(waited, Ok(Ok(_))) { Ok(()) } else { Err(not_in_force(self.rules)) }
    }
}

impl Applier {
    /// Counts the changes so far. Every counted change has already been sent to the watches, and is
    /// included in later lists.
    #[must_use]
    pub(crate) fn seen(&self) -> ChangeCounts {
        let sent = |(store, _): &(Arc<ObjectStore>, AtomicU64)| {
            let counted = changes(store);
            // The cache counts a change and then sends it, both under its lock. Taking that lock
            // here waits until the counted changes are sent.
            let _size = store.cache.size();
            counted
        };
        ChangeCounts(self.progress.stores.iter().map(sent).collect())
    }

    /// Reports that these changes are in force.
    pub(crate) fn applied(&self, ChangeCounts(seen): ChangeCounts) {
        for ((_, applied), seen) in self.progress.stores.iter().zip(seen) {
            applied.store(seen, Ordering::Release);
        }
        self.advanced.send_replace(());
    }

    /// Completes when a request begins to wait, so that the controller can apply its changes at
    /// once.
    pub(crate) async fn wanted(&self) {
        self.progress.wanted.notified().await;
    }
}
