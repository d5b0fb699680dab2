//! A controller's watch on one cache. It yields a list, then each change, and a new list whenever
//! it has fallen behind.

use std::sync::{Arc, Weak};

use registry::objects::{Object, ObjectStore};
use storage::cache::Event;
use tokio::sync::mpsc::{self, error::TryRecvError};

use super::InformerEvent;

pub(crate) struct Watch {
    /// Weak, so that the objects of a resource that is no longer served are freed.
    pub(super) store: Weak<ObjectStore>,
    events: mpsc::Receiver<Arc<Event<Object>>>,
    /// The event that [`Self::ready`] has received, and that is not taken yet.
    received: Option<Arc<Event<Object>>>,
}

impl Watch {
    /// Starts with a closed channel, like a watch that has fallen behind, so the first event is a
    /// list.
    pub(crate) fn new(store: &Arc<ObjectStore>) -> Self {
        let (_, events) = mpsc::channel(1);
        Self { store: Arc::downgrade(store), events, received: None }
    }

    /// Waits until [`Self::next_ready`] has an event. Cancel-safe.
    pub(crate) async fn ready(&mut self) {
        if self.received.is_none() {
            self.received = self.events.recv().await;
        }
    }

    /// Returns the next event without waiting, or `None` if none is queued.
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
