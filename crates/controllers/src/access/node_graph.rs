//! Feeds the node authorizer's graph.

use std::sync::Arc;

use auth::authorize::node::{GraphSource, NodeAuthorizer};
use registry::objects::Object;

use crate::Client;
use crate::client::ResourceClient;
use crate::informer::follower::{Change, follow};
use crate::informer::in_force::InForce;

/// The names of the fields through which a bound pod's edges in the graph can still change, and of
/// the mirror pod annotation.
const CHANGING_REFERENCES: [&str; 4] = [
    "ephemeralContainers",
    "resourceClaimStatuses",
    "extendedResourceClaimStatus",
    "kubernetes.io/config.mirror",
];

/// Watches each resource that relates objects to nodes.
pub fn start(client: &Client, authorizer: &Arc<NodeAuthorizer>, in_force: &InForce) {
    let served = |source: GraphSource| {
        let (group, plural) = source.group_resource;
        Some((source, ResourceClient::find(client, group, plural).ok()?.store))
    };
    let sources: Vec<_> = GraphSource::all().filter_map(served).collect();
    let stores = sources.iter().map(|(_, store)| Arc::clone(store)).collect();

    let authorizer = Arc::clone(authorizer);
    follow(client, (in_force, "pods and volumes of nodes"), stores, move |changes| {
        for (source, store) in &sources {
            let own = changes.iter().filter(|change| Arc::ptr_eq(&change.store, store));
            for change in own {
                apply(&authorizer, *source, change);
            }
        }
    });
}

fn apply(authorizer: &NodeAuthorizer, source: GraphSource, change: &Change) {
    if source.group_resource == ("", "pods") && has_same_edges(change) {
        return;
    }
    let object = &change.current.object;
    let value = (!change.is_deleted).then(|| object.value(&change.store.resource));
    authorizer.observe(source, &object.metadata.namespace, &object.metadata.name, value.as_ref());
}

/// Whether a pod's update leaves its edges unchanged, as most updates do. This avoids parsing the
/// pod: it only compares the uid and node, and searches the JSON text for `CHANGING_REFERENCES`.
/// Validation keeps a pod's other references immutable.
fn has_same_edges(Change { previous, current, is_deleted, .. }: &Change) -> bool {
    let Some(previous) = previous.as_ref().filter(|_| !is_deleted) else { return false };
    let pods = [&previous.object, &current.object];
    let [before, now] = pods.map(|pod| Some((&pod.metadata.uid, pod.field("spec.nodeName")?)));
    let may_differ = |pod: &Object| CHANGING_REFERENCES.iter().any(|field| pod.mentions(field));
    now.is_some() && now == before && !pods.into_iter().any(may_differ)
}
