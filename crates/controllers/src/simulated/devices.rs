//! Tells the simulated scheduler which ResourceClaims and templates exist, in whichever version
//! they are served.

use registry::objects::{ObjectEntry, ObjectStore};
use simulation::scheduler::ClaimKind;
use simulation::{Affected, Cluster};
use storage::EventKind;

use crate::informer::InformerEvent;

pub(super) fn kind_of(store: &ObjectStore) -> Option<ClaimKind> {
    let kind = match &*store.resource.kind.kind {
        "ResourceClaim" => ClaimKind::Claim,
        "ResourceClaimTemplate" => ClaimKind::Template,
        _ => return None,
    };
    store.resource.is_typed().then_some(kind)
}

/// Applies an event to the cluster, if it is about claims or templates.
pub(super) fn observe(cluster: &mut Cluster, event: &InformerEvent) -> Option<Affected> {
    match event {
        InformerEvent::Changed(store, event) => {
            let kind = kind_of(store)?;
            let metadata = &event.current.object.metadata;
            let is_usable = event.kind == EventKind::Put && is_usable(kind, &event.current);
            Some(cluster.set_device_claim(kind, &metadata.namespace, &metadata.name, is_usable))
        }
        InformerEvent::All(store, list) => {
            let kind = kind_of(store)?;
            let usable = list.entries.iter().filter(|entry| is_usable(kind, entry));
            let names =
                usable.map(|it| (&*it.object.metadata.namespace, &*it.object.metadata.name));
            Some(cluster.replace_device_claims(kind, names))
        }
        InformerEvent::Unserved(_) => None,
    }
}

fn is_usable(kind: ClaimKind, entry: &ObjectEntry) -> bool {
    kind == ClaimKind::Template || entry.object.metadata.deletion_timestamp.is_none()
}
