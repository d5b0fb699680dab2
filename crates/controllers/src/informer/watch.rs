//! The one way to follow a cache: a list, then each change, and a new list after falling behind.

use std::sync::{Arc, Weak};

use registry::objects::{Object, ObjectStore};
use storage::cache::Event;
use tokio::sync::mpsc::{self, error::TryRecvError};

use super::InformerEvent;

pub(crate) struct Watch {
    /// Weak, so that the objects of a resource that is no longer served are freed.
    pub(super) store: Weak<ObjectStore>,
    events: mpsc::Receiver<Arc<Event<Object>>>,
    /// The event that has ended [`Self::ready`].
    received: Option<Arc<Event<Object>>>,
}

impl Watch {
    /// It begins like one that has fallen behind, so its first event is a list.
    pub(crate) fn new(store: &Arc<ObjectStore>) -> Self {
        let (_, events) = mpsc::channel(1);
        Self { store: Arc::downgrade(store), events, received: None }
    }

    /// Waits until [`Self::next_ready`] has an event. Cancelling this loses none.
    pub(crate) async fn ready(&mut self) {
        if self.received.is_none() {
            self.received = self.events.recv().await;
        }
    }

    /// The next event; `None` once all that the cache has sent are taken.
    pub(crate) fn next_ready(&mut self) -> Option<InformerEvent> {
        let store = self.store.upgrade()?;
        match self.received.take().map_or_else(|| self.events.try_recv(), Ok) {
            Ok(event) => Some(InformerEvent::Changed(store, event)),
            Err(TryRecvError::Empty) => None,
            Err(TryRecvError::Disconnected) => {
                let subscription = store.cache.subscribe_with_state();
                self.events = subscription.events;
                Some(InformerEvent::All(store, subscription.initial?))
            }
        }
    }
}
