//! The consumer's informer for one resource. It decodes each object version once, and its watch is
//! counted like a client's.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use storage::cache::{Event, Freshness, Subscription};

use super::{CountWatch, EventCounter};
use crate::client::ResourceClient;
use crate::error::Error;
use registry::objects::{Object, ObjectEntry};

/// The decoded objects of one resource, and their watch.
pub(super) struct View<T> {
    pub(super) resource_client: ResourceClient,
    /// The decoded objects, sorted by key.
    known: Vec<(ObjectEntry, Arc<T>)>,
    events: Subscription<Object>,
    count: EventCounter,
}

impl<T: DeserializeOwned> View<T> {
    pub(super) fn new(resource_client: ResourceClient, count: CountWatch<'_>) -> Self {
        let events = resource_client.store.cache.subscribe_with_state();
        let initial = events.initial.as_ref().map_or(0, |list| list.entries.len());
        Self {
            known: Vec::new(),
            events,
            count: count(&resource_client.store.resource, initial),
            resource_client,
        }
    }

    /// Lists all objects, decoding only those that changed since the last call.
    pub(super) async fn list(&mut self) -> Result<Vec<Arc<T>>, Error> {
        let list = self.resource_client.store.cache.list(Freshness::Consistent).await?;
        let mut before = std::mem::take(&mut self.known).into_iter().peekable();
        for entry in list.entries.iter() {
            while before.next_if(|(known, _)| known.key < entry.key).is_some() {}
            let same = before.next_if(|(known, _)| Arc::ptr_eq(known, entry));
            let read =
                || Some((Arc::clone(entry), Arc::new(self.resource_client.read(&entry.object)?)));
            self.known.extend(same.or_else(read));
        }
        Ok(self.known.iter().map(|(_, object)| Arc::clone(object)).collect())
    }

    /// Waits for a relevant event, and drains the queue. A watch that ends is restarted, which
    /// counts as a change.
    pub(super) async fn changed(&mut self, matters: fn(&Event<Object>) -> bool) {
        loop {
            let Some(event) = self.events.events.recv().await else {
                self.events = self.resource_client.store.cache.subscribe_with_state();
                return;
            };
            self.count(&event);
            let found = matters(&event) | self.drain(matters);
            if found {
                return;
            }
        }
    }

    /// Takes the queued events, and says whether any is relevant.
    pub(super) fn drain(&mut self, matters: fn(&Event<Object>) -> bool) -> bool {
        let mut found = false;
        while let Ok(event) = self.events.events.try_recv() {
            self.count(&event);
            found = found || matters(&event);
        }
        found
    }

    /// Whether events are queued.
    pub(super) fn has_changes(&self) -> bool {
        !self.events.events.is_empty()
    }

    fn count(&self, event: &Event<Object>) {
        (self.count)(event.current.object.item_len());
    }
}
