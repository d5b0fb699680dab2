//! Starts the servers that are compared, with flags that make them alike.

use std::path::Path;

use super::sequences;
use crate::bench::Baseline;
use crate::error::Error;
use crate::harness::{ON_LOOPBACK, Program, Running};
use crate::server::{Backend, Launch};
use crate::target::Target;

/// The ServiceAccount plugin adds a volume with a random name. `cases-kinds` disables it too.
const NO_SERVICE_ACCOUNTS: &str = "--disable-admission-plugins=ServiceAccount";

/// Turns the controllers off: a list that only excludes a controller selects none.
pub(super) const NO_CONTROLLERS: &str = "--controllers=-namespace";

const PRIVILEGED: &str = "--allow-privileged=true";

/// Feature gates that bring the API of 1.34 closer to that of 1.37, where they are on by default.
const GATES: &str = "ClearingNominatedNodeNameAfterBinding ClusterTrustBundle \
    ClusterTrustBundleProjection ContainerRestartRules DRAConsumableCapacity \
    DRADeviceBindingConditions DRADeviceTaints DRAExtendedResource DRAPartitionableDevices \
    DeploymentReplicaSetTerminatingReplicas EnvFiles HPAConfigurableTolerance HPAScaleToZero \
    HostnameOverride ImageVolume MaxUnavailableStatefulSet MutableCSINodeAllocatableCount \
    NominatedNodeNameForExpectation PodCertificateRequest PodTopologyLabelsAdmission \
    RelaxedServiceNameValidation ResourceHealthStatus SELinuxMount StrictIPCIDRValidation";

/// Launch settings for this project's server. Its controllers are off, because kube-apiserver is
/// compared without a kube-controller-manager.
#[must_use]
pub fn launch(binary: &Path, folder: &Path) -> Launch {
    Launch::new(binary, folder, Backend::Memory)
        .flag(NO_SERVICE_ACCOUNTS)
        .flag(PRIVILEGED)
        .flag(NO_CONTROLLERS)
}

/// Like [`launch`], with [`sequences::FLAGS`] and kube-apiserver's service account issuer. The
/// ServiceAccount plugin stays enabled.
#[must_use]
pub fn launch_for_sequences(binary: &Path, folder: &Path) -> Launch {
    let launch = Launch::new(binary, folder, Backend::Memory)
        .flag(NO_CONTROLLERS)
        .flag("--service-account-issuer=https://kubernetes.default.svc");
    sequences::FLAGS.into_iter().fold(launch, Launch::flag)
}

/// kube-apiserver and its etcd. Dropping it kills both.
pub struct KubeApiserver(Running);

impl KubeApiserver {
    /// Starts kube-apiserver and etcd with their files below `folder`, and waits for readiness.
    ///
    /// # Errors
    ///
    /// If a binary cannot be started or does not become ready.
    pub fn start(programs: Baseline, folder: &Path) -> Result<Self, Error> {
        let gates: Vec<_> = GATES.split(' ').map(|gate| format!("{gate}=true")).collect();
        Self::start_with_gates(programs, folder, &gates.join(","))
    }

    /// Like [`Self::start`], with these feature gates instead of those that imitate 1.37.
    ///
    /// # Errors
    ///
    /// If a binary cannot be started or does not become ready.
    pub fn start_with_gates(programs: Baseline, folder: &Path, gates: &str) -> Result<Self, Error> {
        Self::start_with_flags(
            programs,
            folder,
            &[&format!("--feature-gates={gates}"), NO_SERVICE_ACCOUNTS, PRIVILEGED],
        )
    }

    /// Like [`Self::start`], with these flags and otherwise the defaults.
    ///
    /// # Errors
    ///
    /// If a binary cannot be started or does not become ready.
    pub fn start_with_flags(
        programs: Baseline,
        folder: &Path,
        flags: &[&str],
    ) -> Result<Self, Error> {
        let flags: Vec<_> =
            flags.iter().chain(&ON_LOOPBACK).map(|flag| (*flag).to_owned()).collect();
        let running = Program::KubeApiserver { baseline: programs, replicas: 1 }
            .start_with(folder, &flags)?;
        running.wait_until_ready()?;
        Ok(Self(running))
    }

    /// The server's address and tokens.
    #[must_use]
    pub fn target(&self) -> &Target {
        self.0.target()
    }
}
