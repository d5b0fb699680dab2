//! Gives the simulation the objects that it reads but never writes, such as CSIDrivers, in
//! whichever version they are served.

use registry::objects::ObjectStore;
use registry::objects::parts::without_managed_fields;
use simulation::{Affected, Cluster, ReferenceKind};
use storage::EventKind;

use crate::informer::InformerEvent;

pub(super) fn kind_of(store: &ObjectStore) -> Option<ReferenceKind> {
    let kind = match &*store.resource.kind.kind {
        "CSINode" => ReferenceKind::CsiNode,
        "CSIDriver" => ReferenceKind::CsiDriver,
        "CSIStorageCapacity" => ReferenceKind::Capacity,
        "VolumeAttributesClass" => ReferenceKind::AttributesClass,
        "PodGroup" => ReferenceKind::PodGroup,
        _ => return None,
    };
    store.resource.is_typed().then_some(kind)
}

/// Applies an event to the cluster, if it is about one of these kinds.
pub(super) fn observe(cluster: &mut Cluster, event: &InformerEvent) -> Option<Affected> {
    match event {
        InformerEvent::Changed(store, event) => {
            let kind = kind_of(store)?;
            let object = &event.current.object;
            let value = (event.kind == EventKind::Put)
                .then(|| without_managed_fields(object, &store.resource));
            let metadata = &object.metadata;
            Some(cluster.set_reference(kind, &metadata.namespace, &metadata.name, value))
        }
        InformerEvent::All(store, list) => {
            let kind = kind_of(store)?;
            let objects = list.entries.iter().map(|entry| {
                let metadata = &entry.object.metadata;
                let value = without_managed_fields(&entry.object, &store.resource);
                (&*metadata.namespace, &*metadata.name, value)
            });
            Some(cluster.replace_references(kind, objects))
        }
        InformerEvent::Unserved(_) => None,
    }
}
