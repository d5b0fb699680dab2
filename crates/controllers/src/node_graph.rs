//! Feeds the node authorizer's graph.

use std::sync::Arc;

use auth::authorize::node::{GraphSource, NodeAuthorizer};
use storage::EventKind;
use storage::cache::{Event, Subscription};

use crate::Client;
use crate::client::ResourceClient;
use registry::internal::mentions;
use registry::objects::{Object, ObjectEntry};

/// The fields of a bound pod that can still change its edges, and the annotation of mirror pods.
const CHANGING_REFERENCES: [&str; 4] = [
    "ephemeralContainers",
    "resourceClaimStatuses",
    "extendedResourceClaimStatus",
    "kubernetes.io/config.mirror",
];

/// Watches each resource that relates objects to nodes.
pub fn start(client: &Client, authorizer: &Arc<NodeAuthorizer>) {
    for source in GraphSource::all() {
        let (group, plural) = source.group_resource;
        // Skip resources that are not served.
        let Ok(resource_client) = ResourceClient::find(client, group, plural) else {
            continue;
        };
        let follower = Follower { resource_client, source, authorizer: Arc::clone(authorizer) };
        // Load existing objects now, before the first request.
        let subscription = follower.subscribe();
        client.spawn(follower.follow(subscription));
    }
}

struct Follower {
    resource_client: ResourceClient,
    source: GraphSource,
    authorizer: Arc<NodeAuthorizer>,
}

impl Follower {
    async fn follow(self, mut subscription: Subscription<Object>) {
        loop {
            match subscription.events.recv().await {
                Some(event) if event.kind == EventKind::Delete => self.remove(&event.current),
                Some(event) if self.keeps_edges(&event) => {}
                Some(event) => self.put(&event.current),
                // The watch fell behind: relist.
                None => subscription = self.subscribe(),
            }
        }
    }

    /// Whether a pod's change can be skipped without parsing the pod, as most can. Validation keeps
    /// its other references immutable. A pod whose text has one of the names anywhere is parsed.
    fn keeps_edges(&self, Event { previous, current, .. }: &Event<Object>) -> bool {
        let Some(previous) =
            previous.as_ref().filter(|_| self.source.group_resource == ("", "pods"))
        else {
            return false;
        };
        let pods = [&previous.object, &current.object];
        let [before, now] = pods.map(|pod| Some((&pod.metadata.uid, pod.field("spec.nodeName")?)));
        let may_differ = |pod| CHANGING_REFERENCES.iter().any(|field| mentions(pod, field));
        now.is_some() && now == before && !pods.into_iter().any(may_differ)
    }

    /// Starts a watch and loads the existing objects.
    fn subscribe(&self) -> Subscription<Object> {
        let subscription = self.resource_client.store.cache.subscribe_with_state();
        self.authorizer.forget_source(self.source);
        for entry in subscription.initial.iter().flat_map(|list| list.entries.iter()) {
            self.put(entry);
        }
        subscription
    }

    fn put(&self, entry: &ObjectEntry) {
        let metadata = &entry.object.metadata;
        let value = entry.object.value(&self.resource_client.store.resource);
        self.authorizer.observe(self.source, &metadata.namespace, &metadata.name, Some(&value));
    }

    fn remove(&self, entry: &ObjectEntry) {
        let metadata = &entry.object.metadata;
        self.authorizer.observe(self.source, &metadata.namespace, &metadata.name, None);
    }
}
