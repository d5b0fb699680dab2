//! Watches several resources together, for controllers that resync on any change.

use storage::cache::Subscription;

use crate::Client;
use crate::client::ResourceClient;
use crate::error::Error;
use registry::objects::Object;

/// The resources and their watches.
pub(super) struct WatchSet {
    pub(super) clients: Vec<ResourceClient>,
    watches: Vec<Subscription<Object>>,
}

impl WatchSet {
    /// Starts the watches.
    pub(super) fn new(clients: Vec<ResourceClient>) -> Self {
        let watches = clients
            .iter()
            .map(|resource_client| resource_client.store.cache.subscribe_with_state())
            .collect();
        Self { clients, watches }
    }

    /// Waits for an event of any resource, then drains all queues.
    pub(super) async fn changed(&mut self) {
        let Self { clients, watches } = self;
        let next = watches.iter_mut().map(|watch| Box::pin(watch.events.recv()));
        let (event, at, _) = futures_util::future::select_all(next).await;
        if event.is_none()
            && let (Some(resource_client), Some(watch)) = (clients.get(at), watches.get_mut(at))
        {
            *watch = resource_client.store.cache.subscribe_with_state();
        }
        for watch in watches {
            while watch.events.try_recv().is_ok() {}
        }
    }
}

/// The clients for these `v1` resources of a group.
pub(super) fn find_all(
    client: &Client,
    group: &str,
    plurals: &[&str],
) -> Result<Vec<ResourceClient>, Error> {
    plurals.iter().map(|plural| ResourceClient::find(client, group, plural)).collect()
}
