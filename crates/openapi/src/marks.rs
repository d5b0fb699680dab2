//! The few `x-kubernetes-*` extensions of built-in fields that are missing from `data/types.jsonl`.

/// A field's `x-kubernetes-map-type`, which controls how server-side apply merges its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MapType {
    /// The value is owned and replaced as a whole.
    Atomic,
    /// Each field of the value is managed separately, even if the value's type is atomic.
    Granular,
}

/// A field's `x-kubernetes-patch-strategy`, other than plain `merge`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PatchStrategy {
    /// List items are merged by key; a patch lists the fields an item keeps in `$retainKeys`.
    MergeRetainKeys,
    /// A patch lists the fields that the object keeps in `$retainKeys`.
    RetainKeys,
    /// A patch replaces the whole value.
    Replace,
}

impl MapType {
    /// The value of the extension in OpenAPI documents.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Atomic => "atomic",
            Self::Granular => "granular",
        }
    }
}

impl PatchStrategy {
    /// The value of the extension in OpenAPI documents.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MergeRetainKeys => "merge,retainKeys",
            Self::RetainKeys => "retainKeys",
            Self::Replace => "replace",
        }
    }
}

const MAP_TYPES: [(&str, &str, MapType); 6] = [
    (
        "io.k8s.api.core.v1.PersistentVolumeClaimStatus",
        "allocatedResourceStatuses",
        MapType::Granular,
    ),
    ("io.k8s.api.core.v1.PersistentVolumeSpec", "claimRef", MapType::Granular),
    ("io.k8s.api.core.v1.PodSpec", "nodeSelector", MapType::Atomic),
    ("io.k8s.api.core.v1.ReplicationControllerSpec", "selector", MapType::Atomic),
    ("io.k8s.api.core.v1.ServiceSpec", "selector", MapType::Atomic),
    ("io.k8s.api.node.v1.Scheduling", "nodeSelector", MapType::Atomic),
];

const PATCH_STRATEGIES: [(&str, &str, PatchStrategy); 8] = [
    ("io.k8s.api.apps.v1.DeploymentSpec", "strategy", PatchStrategy::RetainKeys),
    ("io.k8s.api.core.v1.PodSpec", "resourceClaims", PatchStrategy::MergeRetainKeys),
    ("io.k8s.api.core.v1.PodSpec", "volumes", PatchStrategy::MergeRetainKeys),
    ("io.k8s.api.core.v1.PodStatus", "resourceClaimStatuses", PatchStrategy::MergeRetainKeys),
    ("io.k8s.api.policy.v1.PodDisruptionBudgetSpec", "selector", PatchStrategy::Replace),
    (
        "io.k8s.api.scheduling.v1beta1.PodGroupSpec",
        "resourceClaims",
        PatchStrategy::MergeRetainKeys,
    ),
    (
        "io.k8s.api.scheduling.v1beta1.PodGroupStatus",
        "resourceClaimStatuses",
        PatchStrategy::MergeRetainKeys,
    ),
    (
        "io.k8s.api.scheduling.v1beta1.PodGroupTemplate",
        "resourceClaims",
        PatchStrategy::MergeRetainKeys,
    ),
];

/// `[]byte` fields that kube-apiserver publishes with `x-kubernetes-list-type: atomic`.
const ATOMIC_BYTES: [(&str, &str); 1] =
    [("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIServiceSpec", "caBundle")];

/// Looks up a field's map type. `openapi_name` is the OpenAPI name of its struct.
#[must_use]
pub fn map_type(openapi_name: &str, field: &str) -> Option<MapType> {
    let found = MAP_TYPES.iter().find(|(name, own, _)| (*name, *own) == (openapi_name, field))?;
    Some(found.2)
}

/// Looks up a field's patch strategy. `openapi_name` is the OpenAPI name of its struct. Returns
/// `None` for plain `merge`, which [`PatchMerge`](api::schema::PatchMerge) covers.
#[must_use]
pub fn patch_strategy(openapi_name: &str, field: &str) -> Option<PatchStrategy> {
    let mut all = PATCH_STRATEGIES.iter();
    Some(all.find(|(name, own, _)| (*name, *own) == (openapi_name, field))?.2)
}

/// Whether a `[]byte` field is published with `x-kubernetes-list-type: atomic`.
pub(crate) fn is_atomic_bytes(openapi_name: &str, field: &str) -> bool {
    ATOMIC_BYTES.contains(&(openapi_name, field))
}
