//! An informer over the watch caches of many resources, including ones served later.

pub(crate) mod follower;
pub(crate) mod in_force;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Weak};

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use storage::cache::{Event, List, Subscription};

use crate::Client;
use registry::catalog::Served;
use registry::objects::{Object, ObjectStore};

/// An event for one resource.
pub(super) enum InformerEvent {
    /// All its objects: the initial list, or a relist after the watch fell behind.
    All(Arc<ObjectStore>, List<Object>),
    /// An object changed.
    Changed(Arc<ObjectStore>, Arc<Event<Object>>),
    /// The resource with this key prefix is no longer served.
    Unserved(Arc<str>),
}

type Recv = (Weak<ObjectStore>, Subscription<Object>, Option<Arc<Event<Object>>>);

/// Watches every served resource that `wanted` selects.
pub(super) struct Informer {
    client: Client,
    /// The served resources at the last [`Self::catch_up`].
    served: Weak<Served>,
    /// Selects the resources to watch.
    wanted: fn(&ObjectStore) -> bool,
    stores: BTreeMap<Arc<str>, Arc<ObjectStore>>,
    next: FuturesUnordered<Pin<Box<dyn Future<Output = Recv> + Send>>>,
}

impl Informer {
    pub(super) fn new(client: &Client, wanted: fn(&ObjectStore) -> bool) -> Self {
        Self {
            client: client.clone(),
            served: Weak::new(),
            wanted,
            stores: BTreeMap::new(),
            next: FuturesUnordered::new(),
        }
    }

    pub(super) fn store(&self, prefix: &str) -> Option<&Arc<ObjectStore>> {
        self.stores.get(prefix)
    }

    /// Starts watching newly served resources, and drops those no longer served.
    pub(super) fn catch_up(&mut self) -> Vec<InformerEvent> {
        let served = self.client.served();
        if self.served.as_ptr() == Arc::as_ptr(&served) {
            return Vec::new();
        }
        self.served = Arc::downgrade(&served);
        let current: BTreeMap<Arc<str>, Arc<ObjectStore>> = served
            .stores
            .iter()
            .filter(|store| (self.wanted)(store))
            .map(|store| (Arc::from(store.resource.key_prefix()), Arc::clone(store)))
            .collect();
        let same = |prefix: &Arc<str>, store: &Arc<ObjectStore>| {
            current.get(prefix).is_some_and(|now| Arc::ptr_eq(now, store))
        };
        let before = std::mem::take(&mut self.stores);
        let (kept, gone): (BTreeMap<_, _>, BTreeMap<_, _>) =
            before.into_iter().partition(|(prefix, store)| same(prefix, store));
        self.stores = kept;
        let mut events: Vec<InformerEvent> =
            gone.into_keys().map(InformerEvent::Unserved).collect();
        for (prefix, store) in current {
            if self.stores.insert(prefix, Arc::clone(&store)).is_none() {
                events.extend(self.follow(store));
            }
        }
        events
    }

    /// Waits for the next event.
    pub(super) async fn next(&mut self) -> InformerEvent {
        loop {
            let Some(received) = self.next.next().await else {
                return std::future::pending().await;
            };
            if let Some(event) = self.take(received) {
                return event;
            }
        }
    }

    /// The next event, if one is ready.
    pub(super) fn next_ready(&mut self) -> Option<InformerEvent> {
        loop {
            let received = tokio::task::unconstrained(self.next.next()).now_or_never()??;
            if let Some(event) = self.take(received) {
                return Some(event);
            }
        }
    }

    fn take(&self, (store, watch, event): Recv) -> Option<InformerEvent> {
        // A recreated resource has a new store, with its own watch.
        let store = store.upgrade()?;
        self.store(store.resource.key_prefix()).filter(|now| Arc::ptr_eq(now, &store))?;
        let Some(event) = event else {
            // The watch fell behind.
            return self.follow(store);
        };
        self.wait(&store, watch);
        Some(InformerEvent::Changed(store, event))
    }

    fn follow(&self, store: Arc<ObjectStore>) -> Option<InformerEvent> {
        let mut watch = store.cache.subscribe_with_state();
        let initial = watch.initial.take()?;
        self.wait(&store, watch);
        Some(InformerEvent::All(store, initial))
    }

    fn wait(&self, store: &Arc<ObjectStore>, mut watch: Subscription<Object>) {
        let store = Arc::downgrade(store);
        self.next.push(Box::pin(async move {
            let event = watch.events.recv().await;
            (store, watch, event)
        }));
    }
}
