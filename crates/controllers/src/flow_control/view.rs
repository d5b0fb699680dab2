//! The consumer's informer for one resource. It decodes each object version once, and its watch is
//! counted like a client's.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::Value;
use storage::EventKind;
use storage::cache::Event;

use super::{CountWatch, EventCounter};
use crate::client::ResourceClient;
use crate::informer::InformerEvent;
use crate::informer::watch::Watch;
use registry::objects::{Object, ObjectEntry};

/// The most that has changed in any object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Changed {
    /// Nothing but metadata.
    Nothing,
    Status,
    /// A spec, or which objects there are.
    Spec,
}

impl Changed {
    fn by(event: &Event<Object>) -> Self {
        let Some(previous) = event.previous.as_ref().filter(|_| event.kind == EventKind::Put)
        else {
            return Self::Spec;
        };
        let [before, now]: [Value; 2] = [previous, &event.current].map(|it| it.object.item_value());
        let differs = |field: &str| before[field] != now[field];
        match (differs("spec"), differs("status")) {
            (true, _) => Self::Spec,
            (false, true) => Self::Status,
            (false, false) => Self::Nothing,
        }
    }
}

/// The decoded objects of one resource, and their watch.
pub(super) struct View<T> {
    pub(super) resource_client: ResourceClient,
    /// What the events since the last [`Self::list`] have changed.
    pub(super) changed: Changed,
    /// The decoded objects, sorted by key.
    known: Vec<(ObjectEntry, Arc<T>)>,
    pub(super) watch: Watch,
    count: EventCounter,
}

impl<T: DeserializeOwned> View<T> {
    pub(super) fn new(resource_client: ResourceClient, count: CountWatch<'_>) -> Self {
        let mut watch = Watch::new(&resource_client.store);
        let initial = watch.next_ready().map_or(0, |list| list.entries().len());
        Self {
            changed: Changed::Spec,
            known: Vec::new(),
            watch,
            count: count(&resource_client.store.resource, initial),
            resource_client,
        }
    }

    /// Lists all objects, decoding only those that changed since the last call.
    pub(super) fn list(&mut self) -> Vec<Arc<T>> {
        self.changed = Changed::Nothing;
        let list = self.resource_client.store.cache.peek_list();
        let mut before = std::mem::take(&mut self.known).into_iter().peekable();
        self.known.reserve(list.entries.len());
        for entry in list.entries.iter() {
            let is_gone = |known: &ObjectEntry| !Arc::ptr_eq(known, entry) && known.key < entry.key;
            while before.next_if(|(known, _)| is_gone(known)).is_some() {}
            let same = before.next_if(|(known, _)| Arc::ptr_eq(known, entry));
            let read =
                || Some((Arc::clone(entry), Arc::new(self.resource_client.read(&entry.object)?)));
            self.known.extend(same.or_else(read));
        }
        self.known.iter().map(|(_, object)| Arc::clone(object)).collect()
    }

    /// Takes the queued events. A watch that lists again may have missed anything.
    pub(super) fn drain(&mut self) {
        while let Some(event) = self.watch.next_ready() {
            match event {
                InformerEvent::Changed(_, event) => self.note(&event),
                _ => self.changed = Changed::Spec,
            }
        }
    }

    fn note(&mut self, event: &Event<Object>) {
        (self.count)(event.current.object.item_len());
        if self.changed < Changed::Spec {
            self.changed = self.changed.max(Changed::by(event));
        }
    }
}
