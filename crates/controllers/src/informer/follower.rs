//! Keeps state that is derived from stored objects, such as the RBAC index, up to date, and lets
//! requests wait for that.
//!
//! Only changed objects are applied, even after a relist.
//!
//! Contention: requests wait while the followers of RBAC and of the Node graph parse the changed
//! objects. If a watch has fallen behind, its follower also compares the revision of each object.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::select_all;
use registry::blocking;
use registry::objects::{ObjectEntry, ObjectStore};
use registry::work::CpuCost;
use storage::{EventKind, Key, Revision};
use tasks::delay_in_tests;
use tuning::Tunable;

use super::InformerEvent;
use super::in_force::{Applier, ChangeCounts, InForce};
use super::watch::Watch;
use crate::Client;

/// The net change of one object since it was last applied.
pub(crate) struct Change {
    pub(crate) store: Arc<ObjectStore>,
    /// The object as it was last applied.
    pub(crate) previous: Option<ObjectEntry>,
    /// The object now, or its last state if it is deleted.
    pub(crate) current: ObjectEntry,
    pub(crate) is_deleted: bool,
}

/// Calls `apply` with all stored objects now, if there are any, and with their changes later, until
/// the server stops. Each call moves from one consistent snapshot of all `stores` to a later one.
pub(crate) fn follow(
    client: &Client,
    (in_force, rules): (&InForce, &'static str),
    stores: Vec<Arc<ObjectStore>>,
    mut apply: impl FnMut(&[Change]) + Send + 'static,
) {
    if stores.is_empty() {
        return;
    }

    let mut follower = Follower::new(in_force.follow(rules, &stores), stores);
    let seen = follower.take_events();
    follower.apply(seen, &mut apply);

    client.spawn(async move {
        loop {
            follower.changed().await;
            delay_in_tests().await;
            let seen = follower.settle().await;
            follower.apply(seen, &mut apply);
        }
    });
}

struct Follower {
    applier: Applier,
    sources: Vec<FollowedStore>,
}

struct FollowedStore {
    store: Arc<ObjectStore>,
    watch: Watch,
    /// The objects as of the last event that was read. They share their memory with the watch
    /// cache.
    known: BTreeMap<Key, ObjectEntry>,
    unapplied: BTreeMap<Key, Change>,
    /// The revision of the store's last list.
    listed: Revision,
}

impl Follower {
    fn new(applier: Applier, stores: Vec<Arc<ObjectStore>>) -> Self {
        Self { applier, sources: stores.into_iter().map(FollowedStore::new).collect() }
    }

    /// Waits for an event, or for the end of a watch.
    async fn changed(&mut self) {
        select_all(self.sources.iter_mut().map(|source| Box::pin(source.watch.ready()))).await;
    }

    /// Reads the pending events of all stores, and repeats that until no store has changed
    /// meanwhile. The result must be one consistent snapshot. Otherwise new rules of a role could
    /// be granted through a binding that was deleted before they were added.
    fn take_events(&mut self) -> ChangeCounts {
        loop {
            let seen = self.applier.seen();
            for source in &mut self.sources {
                source.take_events();
            }
            if seen == self.applier.seen() {
                return seen;
            }
        }
    }

    /// Like [`Self::take_events`], but also waits for a reload of the watch caches to finish. A
    /// reload replaces the caches one by one, and advances their revision only at the end.
    async fn settle(&mut self) -> ChangeCounts {
        loop {
            let progress = self.sources.first().map(|it| it.store.cache.progress());
            let seen = self.take_events();
            let Some(ahead) = self.sources.iter().find(|it| Some(it.listed) > progress) else {
                return seen;
            };
            if ahead.store.cache.wait_for(ahead.listed).await.is_err() {
                return seen;
            }
        }
    }

    fn apply(&mut self, seen: ChangeCounts, apply: &mut impl FnMut(&[Change])) {
        let unapplied = self.sources.iter_mut().map(|it| std::mem::take(&mut it.unapplied));
        let changes: Vec<_> = unapplied.flat_map(BTreeMap::into_values).collect();
        let cost: CpuCost = changes.iter().map(|it| CpuCost::scanning(it.current.bytes)).sum();
        if !changes.is_empty() {
            blocking::run(cost.is_long(), || apply(&changes));
        }
        self.applier.applied(seen);
    }
}

impl FollowedStore {
    fn new(store: Arc<ObjectStore>) -> Self {
        Self {
            watch: Watch::new(&store),
            store,
            known: BTreeMap::new(),
            unapplied: BTreeMap::new(),
            listed: Revision(0),
        }
    }

    fn take_events(&mut self) {
        while let Some(event) = self.watch.next_ready() {
            match event {
                InformerEvent::Changed(_, event) => {
                    self.note(&event.current, event.kind == EventKind::Delete);
                }
                InformerEvent::All(_, list) => {
                    self.listed = list.revision;
                    self.note_all(&list.entries);
                }
                InformerEvent::Unserved(_) => {}
            }
        }
    }

    /// Records the differences between a new list and the known objects as changes.
    fn note_all(&mut self, listed: &[ObjectEntry]) {
        const SHORT_OBJECTS_MAX: Tunable = Tunable::new(1024);
        blocking::run(listed.len() + self.known.len() > SHORT_OBJECTS_MAX.get(), || {
            let is_gone = |entry: &&ObjectEntry| {
                listed.binary_search_by(|other| other.key.cmp(&entry.key)).is_err()
            };
            let gone: Vec<_> = self.known.values().filter(is_gone).cloned().collect();
            for entry in &gone {
                self.note(entry, true);
            }
            for entry in listed {
                // A cache reload creates new entries for unchanged objects too, so compare the
                // revision and size instead of the pointers.
                let version = |entry: &ObjectEntry| (entry.modified, entry.bytes);
                match self.known.get_mut(&entry.key) {
                    Some(known) if version(known) == version(entry) => *known = Arc::clone(entry),
                    _ => self.note(entry, false),
                }
            }
        });
    }

    fn note(&mut self, current: &ObjectEntry, is_deleted: bool) {
        let key = &current.key;
        let known = match is_deleted {
            true => self.known.remove(key),
            false => self.known.insert(key.clone(), Arc::clone(current)),
        };
        let previous = self.unapplied.remove(key).map_or(known, |earlier| earlier.previous);
        let store = Arc::clone(&self.store);
        let current = Arc::clone(current);
        self.unapplied.insert(key.clone(), Change { store, previous, current, is_deleted });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use serde_json::json;
    use storage::cache::WATCHER_EVENTS_MAX;

    use super::*;
    use crate::client::ResourceClient;

    fn soon() -> tokio::time::Instant {
        tokio::time::Instant::now() + std::time::Duration::from_secs(10)
    }

    async fn followed() -> (Client, Arc<ObjectStore>, InForce, Follower) {
        let registry = registry::testing::TestCluster::start().await.registry;
        let client = Client::for_test(registry.into());
        let store = ResourceClient::find(&client, "", "nodes").unwrap().store;
        let in_force = InForce::default();
        let stores = vec![Arc::clone(&store)];
        let follower = Follower::new(in_force.follow("nodes", &stores), stores);
        (client, store, in_force, follower)
    }

    async fn create(store: &ObjectStore, name: &str) -> ObjectEntry {
        let key = store.resource.key("", name);
        let node = json!({ "metadata": { "name": name } });
        store.create(&key, &node, Default::default()).await.unwrap()
    }

    /// The names of the changed objects, with a minus before those that are deleted.
    fn applied(follower: &mut Follower) -> Vec<String> {
        let mut names = Vec::new();
        let seen = follower.take_events();
        follower.apply(seen, &mut |changes: &[Change]| {
            for Change { current, is_deleted, .. } in changes {
                let sign = if *is_deleted { "-" } else { "" };
                names.push(format!("{sign}{}", current.object.metadata.name));
            }
        });
        names
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_waits_for_the_changes_before_it_and_for_no_later_one() {
        let (_client, store, in_force, mut follower) = followed().await;
        create(&store, "a").await;
        let mut waiting = Box::pin(in_force.wait(soon()));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert_eq!(applied(&mut follower), ["a"]);
        assert!(in_force.wait(soon()).now_or_never().unwrap().is_ok());
        create(&store, "b").await;
        assert!(waiting.await.is_ok());

        let rejection = in_force.wait(soon()).await.unwrap_err();
        assert_eq!((rejection.code, rejection.retry_after_seconds()), (429, Some(1)));
        drop(follower);
        assert!(in_force.wait(soon()).now_or_never().unwrap().is_err());
    }

    #[tokio::test]
    async fn after_a_watch_that_fell_behind_only_the_differences_are_applied() {
        let (_client, store, in_force, mut follower) = followed().await;
        create(&store, "kept").await;
        let gone = create(&store, "gone").await;
        assert_eq!(applied(&mut follower), ["gone", "kept"]);
        for number in 0..=WATCHER_EVENTS_MAX {
            create(&store, &format!("new-{number}")).await;
        }
        store.delete(gone.key.as_str(), gone.modified).await.unwrap();
        let names = applied(&mut follower);
        assert_eq!((&*names[0], names.len()), ("-gone", WATCHER_EVENTS_MAX + 2));
        assert!(in_force.wait(soon()).now_or_never().unwrap().is_ok());
    }
}
