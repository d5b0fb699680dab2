//! The objects of one kind as the configuration consumer sees them: read once for each version,
//! and watched as any client would watch them.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use storage::cache::{Event, Freshness, Subscription};

use super::{CountWatch, EventCounter};
use crate::client::ResourceClient;
use registry::objects::{Object, ObjectEntry};

/// The objects of one kind.
pub(super) struct View<T> {
    pub(super) kind: ResourceClient,
    /// Those that were read, in the order of their keys.
    known: Vec<(ObjectEntry, Arc<T>)>,
    events: Subscription<Object>,
    count: EventCounter,
}

impl<T: DeserializeOwned> View<T> {
    pub(super) fn new(kind: ResourceClient, count: CountWatch<'_>) -> Self {
        let events = kind.store.cache.subscribe_with_state();
        let initial = events.initial.as_ref().map_or(0, |list| list.entries.len());
        Self { known: Vec::new(), events, count: count(&kind.store.resource, initial), kind }
    }

    /// Every object that there is. Those that did not change since the last call are not read
    /// again.
    pub(super) async fn list(&mut self) -> Result<Vec<Arc<T>>, String> {
        let list = self.kind.store.cache.list(Freshness::Consistent).await;
        let list = list.map_err(|error| error.to_string())?;
        let mut before = std::mem::take(&mut self.known).into_iter().peekable();
        for entry in list.entries.iter() {
            while before.next_if(|(known, _)| known.key < entry.key).is_some() {}
            let same = before.next_if(|(known, _)| Arc::ptr_eq(known, entry));
            let read = || Some((Arc::clone(entry), Arc::new(self.kind.read(&entry.object)?)));
            self.known.extend(same.or_else(read));
        }
        Ok(self.known.iter().map(|(_, object)| Arc::clone(object)).collect())
    }

    /// Waits for a change that matters, and takes those that wait behind it. Should the watch end,
    /// it begins anew, as after a change.
    pub(super) async fn changed(&mut self, matters: fn(&Event<Object>) -> bool) {
        loop {
            let Some(event) = self.events.events.recv().await else {
                self.events = self.kind.store.cache.subscribe_with_state();
                return;
            };
            self.count(&event);
            let mut found = matters(&event);
            while let Ok(event) = self.events.events.try_recv() {
                self.count(&event);
                found = found || matters(&event);
            }
            if found {
                return;
            }
        }
    }

    /// Whether changes wait that were not looked at.
    pub(super) fn has_changes(&self) -> bool {
        !self.events.events.is_empty()
    }

    fn count(&self, event: &Event<Object>) {
        (self.count)(event.current.object.item_json().len());
    }
}
