//! What the collector remembers of a deleted owner. Deleting a CRD deletes its objects, whose
//! dependents must be collected even though their owner's kind can no longer be looked up.

use api::meta::OwnerReference;
use registry::internal::serving;
use registry::resources::GroupVersionKind;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DeletedOwner {
    /// Its kind, in each version that was served when it was deleted.
    pub(super) kinds: Vec<GroupVersionKind>,
    /// Empty if it was cluster-scoped.
    pub(super) namespace: String,
    pub(super) name: String,
}

impl DeletedOwner {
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
