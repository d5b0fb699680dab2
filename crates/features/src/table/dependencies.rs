//! The dependencies between feature gates.

use crate::Gate::{self, *};

/// The first minor version whose kube-apiserver checks the dependencies.
pub(crate) const CHECKED_SINCE: u8 = 35;

/// Gates that other gates need, each with the gates that need it. A needed gate that cannot be off
/// is left out.
#[rustfmt::skip]
pub(crate) const NEEDED_BY: &[(Gate, &[Gate])] = &[
    (APIServerIdentity, &[StorageVersionAPI, UnknownVersionInteroperabilityProxy]),
    (AtomicFIFO, &[NodeControllerLeaseCircuitBreaker, StaleControllerConsistencyDaemonSet, StaleControllerConsistencyHPA, StaleControllerConsistencyJob, StaleControllerConsistencyReplicaSet, StaleControllerConsistencyStatefulSet]),
    (ClusterTrustBundle, &[ClusterTrustBundleProjection]),
    (ContainerRestartRules, &[RestartAllContainersOnContainerExits]),
    (DRAConsumableCapacity, &[DRAFractionalCapacityRange]),
    (DRADeviceTaints, &[DRADeviceTaintRules]),
    (DRAPartitionableDevices, &[DRADeviceCompatibilityGroups, DRAPartitionableDevicesType]),
    (DRAResourceClaimDeviceStatus, &[DRADeviceBindingConditions, DRAResourceClaimGranularStatusAuthorization]),
    (DRAResourcePoolStatus, &[DRAPartitionableDevicesType]),
    (DeclarativeValidation, &[DeclarativeValidationTakeover]),
    (GenericWorkload, &[CompositePodGroup, DRAWorkloadResourceClaims, GangScheduling, PodGroupPreemptionPolicy, TopologyAwareWorkloadScheduling, WorkloadWithJob]),
    (GracefulNodeShutdown, &[GracefulNodeShutdownBasedOnPodPriority, WindowsGracefulNodeShutdown]),
    (MatchLabelKeysInPodTopologySpread, &[MatchLabelKeysInPodTopologySpreadSelectorMerge]),
    (NodeDeclaredFeatures, &[ExtendWebSocketsToKubelet, InPlacePodLevelResourcesVerticalScaling, InPlacePodVerticalScalingInitContainers, RestartAllContainersOnContainerExits]),
    (PodLevelResources, &[InPlacePodLevelResourcesVerticalScaling, PodLevelResourceManagers, PodLevelResourcesFixDefaulting, PodLevelResourcesFixKubeletQOSClass]),
    (ResourceHealthStatus, &[ResourceHealthStatusMessage]),
    (TopologyAwareWorkloadScheduling, &[CompositePodGroup]),
    (UserNamespacesSupport, &[ProcMountType, UserNamespacesHostNetworkSupport]),
];
