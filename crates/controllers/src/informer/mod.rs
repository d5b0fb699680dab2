//! An informer over the watch caches of many resources, including ones served later.

pub(crate) mod emptied;
pub(crate) mod follower;
pub(crate) mod in_force;
pub(crate) mod watch;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use storage::cache::{Event, List};

use self::watch::Watch;
use crate::Client;
use registry::catalog::Served;
use registry::objects::{Object, ObjectEntry, ObjectStore};

/// An event for one resource.
pub(super) enum InformerEvent {
    /// All objects of the resource: the initial list, or a relist after the watch fell behind.
    All(Arc<ObjectStore>, List<Object>),
    /// An object changed.
    Changed(Arc<ObjectStore>, Arc<Event<Object>>),
    /// The store with this key prefix is no longer served. If another store has replaced it, as
    /// after a change of a CRD, the new store's list follows.
    Unserved(Arc<str>),
}

impl InformerEvent {
    /// The objects in this event. For a deletion, this is the object's last state.
    pub(super) fn entries(&self) -> &[ObjectEntry] {
        match self {
            Self::All(_, list) => &list.entries,
            Self::Changed(_, event) => std::slice::from_ref(&event.current),
            Self::Unserved(_) => &[],
        }
    }
}

/// Whether `store` holds the resource with this group and plural name.
pub(super) fn holds(store: &ObjectStore, group: &str, plural: &str) -> bool {
    store.resource.kind.group == group && store.resource.described.plural == plural
}

/// Watches every served resource that `wanted` selects.
pub(super) struct Informer {
    client: Client,
    /// The served resources at the last [`Self::catch_up`].
    served: Weak<Served>,
    /// Selects the resources to watch.
    wanted: fn(&ObjectStore) -> bool,
    stores: BTreeMap<Arc<str>, Arc<ObjectStore>>,
    next: FuturesUnordered<BoxFuture<'static, Watch>>,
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
                events.extend(self.take(Watch::new(&store)));
            }
        }
        events
    }

    /// Waits for the next event.
    pub(super) async fn next(&mut self) -> InformerEvent {
        loop {
            let Some(watch) = self.next.next().await else {
                return std::future::pending().await;
            };
            if let Some(event) = self.take(watch) {
                return event;
            }
        }
    }

    /// The next event, if one is ready.
    pub(super) fn next_ready(&mut self) -> Option<InformerEvent> {
        loop {
            let watch = tokio::task::unconstrained(self.next.next()).now_or_never()??;
            if let Some(event) = self.take(watch) {
                return Some(event);
            }
        }
    }

    /// Takes the next event from a watch that is ready, and puts the watch back among the polled
    /// ones. Drops the watch if its store is no longer served.
    fn take(&self, mut watch: Watch) -> Option<InformerEvent> {
        // A recreated resource has a new store, with its own watch.
        let store = watch.store.upgrade()?;
        self.store(store.resource.key_prefix()).filter(|now| Arc::ptr_eq(now, &store))?;
        let event = watch.next_ready();
        self.next.push(Box::pin(async move {
            watch.ready().await;
            watch
        }));
        event
    }
}
