//! Caches objects such as CSINodes and PodGroups, which the scheduler and the provisioner read but
//! no controller reconciles.

use std::collections::BTreeMap;

use serde_json::Value;

/// A kind of object that controllers read, but never reconcile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReferenceKind {
    /// A CSINode.
    CsiNode,
    /// A CSIDriver.
    CsiDriver,
    /// A CSIStorageCapacity.
    Capacity,
    /// A VolumeAttributesClass.
    AttributesClass,
    /// A PodGroup.
    PodGroup,
}

/// The objects of each served kind, by namespace and name.
#[derive(Debug, Default)]
pub(crate) struct References(BTreeMap<ReferenceKind, BTreeMap<(String, String), Value>>);

impl References {
    /// Marks a kind as served by the API server, and clears its cached objects.
    pub(crate) fn reset(&mut self, kind: ReferenceKind) {
        self.0.insert(kind, BTreeMap::new());
    }

    /// Adds, replaces or removes an object.
    pub(crate) fn set(
        &mut self,
        kind: ReferenceKind,
        namespace: &str,
        name: &str,
        value: Option<Value>,
    ) {
        let objects = self.0.entry(kind).or_default();
        let key = (namespace.to_owned(), name.to_owned());
        match value {
            Some(value) => objects.insert(key, value),
            None => objects.remove(&key),
        };
    }

    /// Whether the API server serves this kind. If not, pods and claims must not wait for such an
    /// object, because nobody could create it.
    pub(crate) fn is_served(&self, kind: ReferenceKind) -> bool {
        self.0.contains_key(&kind)
    }

    pub(crate) fn get(&self, kind: ReferenceKind, namespace: &str, name: &str) -> Option<&Value> {
        self.0.get(&kind)?.get(&(namespace.to_owned(), name.to_owned()))
    }

    pub(crate) fn list(&self, kind: ReferenceKind) -> impl Iterator<Item = &Value> {
        self.0.get(&kind).into_iter().flat_map(BTreeMap::values)
    }
}
