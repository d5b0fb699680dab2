//! Tracks which resources have had an object with a controller owner reference, for
//! `--watch-lag=owned=…`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use registry::objects::{Object, ObjectStore};
use storage::cache::Event;
use tokio::sync::mpsc::Receiver;
use tokio_util::sync::CancellationToken;

/// Tracks whether any object of one resource has had a controller owner. The flag stays set until a
/// changed or recreated CRD replaces the resource's cache.
pub(super) struct OwnershipTracker {
    store: Weak<ObjectStore>,
    is_owned: AtomicBool,
}

impl OwnershipTracker {
    /// Checks the object for a controller owner, and returns whether any object has had one so far.
    pub(super) fn observe_and_check_owned(&self, object: &Object) -> bool {
        if object.metadata.owner_references.iter().any(|owner| owner.controller == Some(true)) {
            self.is_owned.store(true, Ordering::Relaxed);
        }
        self.is_owned.load(Ordering::Relaxed)
    }

    /// Checks the stored objects. If none has a controller owner, returns a subscription to their
    /// changes.
    fn scan_and_subscribe(&self) -> Option<Receiver<Arc<Event<Object>>>> {
        let subscription = self.store.upgrade()?.cache.subscribe_with_state();
        let is_owned = subscription
            .initial?
            .entries
            .iter()
            .any(|entry| self.observe_and_check_owned(&entry.object));
        if is_owned { None } else { Some(subscription.events) }
    }

    /// Watches all changes of the resource until an object has a controller owner. Clients' watches
    /// could miss that object because of their selectors.
    async fn watch_until_owned(self: Arc<Self>, mut changes: Option<Receiver<Arc<Event<Object>>>>) {
        while let Some(channel) = &mut changes {
            changes = match channel.recv().await {
                Some(change) if self.observe_and_check_owned(&change.current.object) => None,
                Some(_) => continue,
                None => self.scan_and_subscribe(),
            };
        }
    }
}

/// The [`OwnershipTracker`] of each resource, by its key prefix.
pub(super) struct OwnershipTrackers {
    known: Mutex<BTreeMap<String, Arc<OwnershipTracker>>>,
    stop: CancellationToken,
}

impl OwnershipTrackers {
    /// Creates an empty set of trackers. Their tasks run until `stop` is cancelled.
    pub(super) fn until(stop: CancellationToken) -> Self {
        Self { known: Mutex::default(), stop }
    }

    /// Returns the tracker for the resource in `store`, and starts it on the first call.
    pub(super) fn of(&self, store: &Arc<ObjectStore>) -> Arc<OwnershipTracker> {
        let mut known = self.known.lock();
        let prefix = store.resource.key_prefix();
        let weak = Arc::downgrade(store);
        if let Some(ownership) = known.get(prefix).filter(|ownership| ownership.store.ptr_eq(&weak))
        {
            return Arc::clone(ownership);
        }
        let ownership =
            Arc::new(OwnershipTracker { store: weak, is_owned: AtomicBool::new(false) });
        let following = Arc::clone(&ownership).watch_until_owned(ownership.scan_and_subscribe());
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(following));
        known.retain(|_, ownership| ownership.store.strong_count() > 0);
        known.insert(prefix.to_owned(), Arc::clone(&ownership));
        ownership
    }
}
