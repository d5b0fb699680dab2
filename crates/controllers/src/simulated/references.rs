//! Gives the simulation the objects that it reads but never writes, such as CSIDrivers, in
//! whichever version they are served.

use registry::objects::parts::without_managed_fields;
use registry::objects::{ObjectEntry, ObjectStore};
use simulation::{ReferenceKind, References};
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

/// Applies an event to `references`, and returns the kind that has changed.
pub(super) fn observe(references: &mut References, event: &InformerEvent) -> Option<ReferenceKind> {
    let (InformerEvent::Changed(store, _) | InformerEvent::All(store, _)) = event else {
        return None;
    };
    let kind = kind_of(store)?;
    let set = |references: &mut References, entry: &ObjectEntry, exists: bool| {
        let value = exists.then(|| without_managed_fields(&entry.object, &store.resource));
        references.set(kind, &entry.object.metadata.namespace, &entry.object.metadata.name, value);
    };
    match event {
        InformerEvent::Changed(_, event) => {
            set(references, &event.current, event.kind == EventKind::Put);
        }
        InformerEvent::All(_, list) => {
            references.reset(kind);
            for entry in list.entries.iter() {
                set(references, entry, true);
            }
        }
        InformerEvent::Unserved(_) => {}
    }
    Some(kind)
}
