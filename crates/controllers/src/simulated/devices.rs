//! Tells the simulated scheduler which ResourceClaims and templates exist, in whichever version
//! they are served.

use registry::objects::{ObjectEntry, ObjectStore};
use simulation::scheduler::{ClaimKind, DeviceClaims};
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

/// Applies an event to `claims`, and returns whether a pending pod may have become schedulable.
pub(super) fn observe(claims: &mut DeviceClaims, event: &InformerEvent) -> bool {
    match event {
        InformerEvent::Changed(store, event) => kind_of(store)
            .is_some_and(|kind| set(claims, kind, &event.current, event.kind == EventKind::Put)),
        InformerEvent::All(store, list) => {
            let Some(kind) = kind_of(store) else { return false };
            claims.clear(kind);
            for entry in list.entries.iter() {
                set(claims, kind, entry, true);
            }
            true
        }
        InformerEvent::Unserved(_) => false,
    }
}

fn set(claims: &mut DeviceClaims, kind: ClaimKind, entry: &ObjectEntry, exists: bool) -> bool {
    let metadata = &entry.object.metadata;
    let is_usable =
        exists && (kind == ClaimKind::Template || metadata.deletion_timestamp.is_none());
    claims.set(kind, &metadata.namespace, &metadata.name, is_usable)
}
