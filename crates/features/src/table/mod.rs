//! What each release has. Numbers are minor versions: 34 is Kubernetes 1.34.
//!
//! 1.38 follows the Go libraries v0.38.0, and otherwise a draft of the release notes. Its types and
//! Pod Security are checked by `e2e/clients/run PROGRAM newest`, but the states of its gates are
//! not. The gates of new fields are assumed to be alpha, unless k8s.io/api describes the field as
//! beta. Older gates keep their stages unless these sources change them. Most new alpha fields are
//! checked only by their validation tags. The Status of an unknown path, and the handling of an
//! empty `runtimeClassName`, of `authorizationOptions` and of a kubelet's change to
//! `extraNodeAllocatableResources` are assumed.
//!
//! The validation rules for `DRAFractionalCapacityRange`, for a `validRange` with a step, and for
//! `GenericWorkload` follow undated Kubernetes source from around 1.37. The Table columns and API
//! group priority of `GenericWorkload` have no source. The rules for 1.35's `workloadRef` follow
//! the descriptions of its fields, and the rules for 1.36's node-allocatable resources follow
//! another implementation.
//!
//! OpenAPI documents, metrics and a node's declared features have tables beside their code.
//! `docs/development/adding-a-kubernetes-version.md` names those files.

pub(crate) mod changes;
pub(crate) mod dependencies;
pub(crate) mod fields;
pub(crate) mod gates;
pub(crate) mod resources;

/// Each minor version, and the patch release that it stands for.
pub(crate) const RELEASES: [(u8, u8); 6] = [(33, 4), (34, 3), (35, 7), (36, 3), (37, 2), (38, 0)];

/// The minor version that is served without `--emulated-version`. Users rely on it, so it does not
/// change when a newer release is added. It is a macro so that `concat!` can put it into help texts.
#[macro_export]
macro_rules! default_minor {
    () => {
        37
    };
}
