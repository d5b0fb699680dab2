//! What the collector remembers of a deleted owner. Deleting a CRD deletes its objects, whose
//! dependents must be collected even though their owner's kind can no longer be looked up.

use api::meta::{GroupVersionKind, OwnerReference};
use registry::objects::{ObjectEntry, ObjectStore};
use registry::resources::Resources;
use registry::serving;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DeletedOwner {
    /// Its kind, in each version that was served when it was deleted.
    pub(super) kinds: Vec<GroupVersionKind>,
    /// Empty if it was cluster-scoped.
    pub(super) namespace: String,
    pub(super) name: String,
}

impl DeletedOwner {
    pub(super) fn new(store: &ObjectStore, entry: &ObjectEntry, served: &Resources) -> Self {
        let metadata = &entry.object.metadata;
        Self {
            kinds: served.versions_of(&store.resource).map(|it| it.kind.clone()).collect(),
            namespace: metadata.namespace.clone(),
            name: metadata.name.clone(),
        }
    }

    /// Whether a lookup of `reference`, for a dependent in `namespace`, would have found this
    /// owner. An equal uid is not enough: Kubernetes keeps a dependent whose reference it cannot
    /// resolve.
    pub(super) fn was_found_by(&self, reference: &OwnerReference, namespace: &str) -> bool {
        let is_named = |kind| serving::maps_to(&reference.api_version, &reference.kind, kind);
        (self.namespace.is_empty() || self.namespace == namespace)
            && self.name == reference.name
            && self.kinds.iter().any(is_named)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_is_found_only_by_its_name_and_from_its_namespace() {
        let is_found = |owner_namespace: &str, namespace, name: &str| {
            let kind =
                GroupVersionKind { group: "a".into(), version: "v1".into(), kind: "A".into() };
            let owner = DeletedOwner {
                kinds: vec![kind],
                namespace: owner_namespace.to_owned(),
                name: "owner".to_owned(),
            };
            let reference = OwnerReference {
                api_version: "a/v1".to_owned(),
                kind: "A".to_owned(),
                name: name.to_owned(),
                ..OwnerReference::default()
            };
            owner.was_found_by(&reference, namespace)
        };
        assert!(
            is_found("n", "n", "owner") && is_found("", "n", "owner") && is_found("", "", "owner")
        );
        assert!(!is_found("n", "n", "other"));
        assert!(!is_found("n", "other", "owner") && !is_found("n", "", "owner"));
    }
}
