//! The consumer's watch of one resource. It is counted in the metrics like a client's watch.

use serde::de::DeserializeOwned;
use storage::EventKind;

use super::{CountWatch, EventCounter};
use crate::client::ResourceClient;
use crate::informer::InformerEvent;
use crate::informer::watch::Watch;

pub(super) struct CountedWatch {
    resource_client: ResourceClient,
    watch: Watch,
    initial_list: Option<InformerEvent>,
    count: EventCounter,
}

impl CountedWatch {
    pub(super) fn new(resource_client: ResourceClient, count: CountWatch<'_>) -> Self {
        let mut watch = Watch::new(&resource_client.store);
        let initial_list = watch.next_ready();
        let objects = initial_list.as_ref().map_or(0, |list| list.entries().len());
        let count = count(&resource_client.store.resource, objects);
        Self { resource_client, watch, initial_list, count }
    }

    pub(super) fn object_count(&self) -> usize {
        self.resource_client.store.cache.size().0
    }

    /// Waits for an event after the initial list.
    pub(super) async fn ready(&mut self) {
        self.watch.ready().await;
    }

    /// Takes the queued events.
    pub(super) fn drain(&mut self) -> Vec<InformerEvent> {
        let mut events = Vec::from_iter(self.initial_list.take());
        while let Some(event) = self.watch.next_ready() {
            if let InformerEvent::Changed(_, change) = &event {
                (self.count)(change.current.object.item_len());
            }
            events.push(event);
        }
        events
    }

    /// Returns the name and the decoded value of each object in an event. The value is `None` if
    /// the object was deleted or cannot be decoded.
    pub(super) fn decode<T: DeserializeOwned>(
        &self,
        event: &InformerEvent,
    ) -> impl Iterator<Item = (String, Option<T>)> {
        let is_deleted =
            matches!(event, InformerEvent::Changed(_, change) if change.kind != EventKind::Put);
        event.entries().iter().map(move |entry| {
            let state = if is_deleted { None } else { self.resource_client.read(&entry.object) };
            (entry.object.metadata.name.clone(), state)
        })
    }
}
