//! Applies informer events to the graph.

use std::sync::Arc;

use openapi::resource::Verb;

use super::deleted_owner::DeletedOwner;
use super::graph::{DeletionPhase, Graph, Node, ObjectRef, Owner, Uid};
use crate::informer::InformerEvent;
use registry::objects::{ObjectEntry, ObjectStore};
use registry::resources::Resources;

/// The finalizer of an owner whose dependents must be orphaned.
pub(super) const ORPHAN: &str = "orphan";
/// The finalizer of an owner whose dependents must be deleted first.
pub(super) const FOREGROUND: &str = "foregroundDeletion";

pub(super) fn apply(graph: &mut Graph, event: InformerEvent, served: &Resources) {
    match event {
        InformerEvent::All(store, list) => {
            let prefix: Arc<str> = store.resource.key_prefix().into();
            let nodes = list.entries.iter().map(|entry| node(&prefix, entry)).collect();
            graph.replace(&prefix, nodes);
        }
        InformerEvent::Changed(store, event) => match event.kind {
            storage::EventKind::Put => {
                let (uid, node) = node(&store.resource.key_prefix().into(), &event.current);
                graph.observe(&uid, node);
            }
            storage::EventKind::Delete => {
                let uid = event.current.object.metadata.uid.as_str().into();
                graph.delete(&uid, || DeletedOwner::new(&store, &event.current, served));
            }
        },
        InformerEvent::Unserved(prefix) => graph.replace(&prefix, Vec::new()),
    }
}

/// Whether the collector watches a resource. It skips Events, and resources that lack list, watch
/// or delete.
pub(super) fn is_collectable(store: &ObjectStore) -> bool {
    let described = &store.resource.described;
    let is_event = store.resource.is_typed() && store.resource.kind.kind == "Event";
    !is_event
        && [Verb::List, Verb::Watch, Verb::Delete].into_iter().all(|verb| described.offers(verb))
}

fn node(prefix: &Arc<str>, entry: &ObjectEntry) -> (Uid, Node) {
    let metadata = &entry.object.metadata;
    let owners = metadata.owner_references.iter().map(|owner| Owner {
        uid: owner.uid.as_str().into(),
        blocks: owner.block_owner_deletion.unwrap_or(false),
    });
    let has = |name: &str| metadata.finalizers.iter().any(|finalizer| finalizer == name);
    let node = Node {
        object_ref: ObjectRef {
            prefix: Arc::clone(prefix),
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
        },
        owners: owners.collect(),
        phase: match &metadata.deletion_timestamp {
            None => DeletionPhase::Live,
            Some(_) if has(ORPHAN) => DeletionPhase::Orphaning,
            Some(_) if has(FOREGROUND) => DeletionPhase::Foreground,
            Some(_) => DeletionPhase::Terminating,
        },
    };
    (metadata.uid.as_str().into(), node)
}
