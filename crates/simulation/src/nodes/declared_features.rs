//! The features that a kubelet lists in its node's `status.declaredFeatures`.

use features::{Features, Gate, Release};

/// The gates that a kubelet declares under their own name, in every version that has them.
const DECLARED_GATES: [Gate; 14] = [
    Gate::CgroupNamespacesSupport,
    Gate::CgroupOptions,
    Gate::DRAOptionalNodeOperations,
    Gate::DynamicNodeLocalEphemeralVolumes,
    Gate::ExtendWebSocketsToKubelet,
    Gate::InPlacePodLevelResourcesVerticalScaling,
    Gate::InPlacePodVerticalScalingInitContainers,
    Gate::InPlacePodVerticalScalingMemoryBackedVolumes,
    Gate::NetworkIsolatedPods,
    Gate::PerPodPIDLimit,
    Gate::PodCertificateMLDSA,
    Gate::RestartAllContainersOnContainerExits,
    Gate::SecurityProfileOCI,
    Gate::VolumeBindMountOptions,
];

/// The features that only some versions declare: the name, the gate, the first version with that
/// name, and the first without it.
#[rustfmt::skip]
const DECLARED_BY_VERSION: [(&str, Gate, Release, Option<Release>); 4] = [
    ("DRAExtraNodeAllocatableResources", Gate::DRANodeAllocatableResources, Release::v1(38), None),
    ("DRANodeAllocatableResources", Gate::DRANodeAllocatableResources, Release::v1(37), Some(Release::v1(38))),
    ("GuaranteedQoSPodCPUResize", Gate::InPlacePodVerticalScaling, Release::v1(35), Some(Release::v1(36))),
    ("UserNamespacesHostNetworkSupport", Gate::UserNamespacesHostNetworkSupport, Release::v1(36), None),
];

/// What a kubelet with this version and these gates declares, in alphabetical order. Its container
/// runtime supports everything. Upstream: `DiscoverNodeFeatures`.
#[must_use]
pub fn declared_features(features: Features) -> Vec<&'static str> {
    if !features.on(Gate::NodeDeclaredFeatures) {
        return Vec::new();
    }

    let gates = DECLARED_GATES.into_iter().filter(|gate| features.on(*gate));
    let mut names: Vec<_> = gates.map(Gate::name).collect();
    let release = features.release();
    for (name, gate, since, until) in DECLARED_BY_VERSION {
        let is_retired = until.is_some_and(|until| release.is_at_least(until));
        if features.on(gate) && release.is_at_least(since) && !is_retired {
            names.push(name);
        }
    }

    names.sort_unstable();
    names
}
