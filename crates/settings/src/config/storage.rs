//! The settings of storage.

use std::path::PathBuf;
use std::time::Duration;

use super::{EtcdFlags, Lags};

/// The subdirectory of the data directory that holds the store.
pub const OBJECTS: &str = "objects";

/// Where objects are stored, and for how long.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageSettings {
    /// The data directory.
    pub data_dir: PathBuf,
    /// Where objects are stored, unless they are in [`Self::etcd`].
    pub local_store: LocalStore,
    /// What `--etcd-servers` is used for; `None` if the flag has no effect.
    pub etcd_choice: Option<EtcdChoice>,
    /// How often the store is compacted. An old revision stays readable for one to two intervals.
    /// Zero disables periodic compaction.
    pub compaction_interval: Duration,
    /// How often stored objects are counted. Zero disables counting.
    pub count_objects_period: Duration,
    /// Manifests to apply before the server is ready.
    pub load: Vec<ManifestSource>,
    /// How long an Event is kept after its last write. Less than a second disables expiry.
    pub event_ttl: Duration,
    /// `--enable-garbage-collector`
    pub collects_garbage: bool,
    /// `--encryption-provider-config`
    pub encryption: Option<EncryptionFlags>,
    /// `--pod-deletion-pause`
    pub pod_deletion_pause: Duration,
    /// `--write-response-pause`
    pub write_response_pause: Duration,
    /// `--watch-lag`
    pub watch_lag: Lags,
}

impl StorageSettings {
    /// The etcd that objects are stored in, if any.
    #[must_use]
    pub fn etcd(&self) -> Option<&EtcdFlags> {
        self.etcd_if(|role| matches!(role, EtcdRole::Required | EtcdRole::Found))
    }

    /// The `--etcd-*` flags, if their role passes the test.
    pub fn etcd_if(&self, is_wanted: impl FnOnce(EtcdRole) -> bool) -> Option<&EtcdFlags> {
        self.etcd_choice.as_ref().filter(|etcd| is_wanted(etcd.role)).map(|etcd| &etcd.flags)
    }

    /// Whether objects are stored in [`OBJECTS`] of the data directory.
    #[must_use]
    pub fn is_in_sled(&self) -> bool {
        self.etcd().is_none() && self.local_store == LocalStore::Sled
    }
}

/// A store in the server's own process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalStore {
    /// On disk, in [`OBJECTS`] of the data directory.
    Sled,
    /// In memory; gone when the process ends.
    Memory,
}

/// The etcd of `--etcd-servers`, and what it is used for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EtcdChoice {
    /// How to connect to it.
    pub flags: EtcdFlags,
    /// What it is used for.
    pub role: EtcdRole,
}

/// What `--etcd-servers` is used for. Under envtest, it usually points to this program's etcd stub.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EtcdRole {
    /// The flags say that objects are stored in etcd.
    Required,
    /// kube-apiserver would store in etcd. So does this server, unless a start finds the stub
    /// there. A sled store in the data directory stops the start.
    Implied,
    /// Like `Implied`, under envtest, where the stub sets the limit of a request's size.
    ImpliedByEnvtest {
        /// Whether objects are stored in the stub's data directory. `--data-dir` can prevent that.
        stub_keeps_objects: bool,
    },
    /// Under envtest, `--storage-backend` has chosen a local store. The stub only sets the limit.
    OnlyRequestLimit,
    /// A start has chosen the implied etcd.
    Found,
}

impl EtcdRole {
    /// Whether objects are stored in the data directory of envtest's etcd stub.
    #[must_use]
    pub fn stub_keeps_objects(self) -> bool {
        self == Self::ImpliedByEnvtest { stub_keeps_objects: true }
    }
}

/// The settings of encryption at rest (`--encryption-provider-config*`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncryptionFlags {
    /// The file with the EncryptionConfiguration.
    pub file: PathBuf,
    /// Whether the file is reloaded when it changes.
    pub reloads: bool,
}

/// Where manifests come from.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ManifestSource {
    /// A file, a directory of `.yaml`, `.yml` and `.json` files, or `-` for standard input.
    Path(PathBuf),
    /// YAML or JSON documents.
    Text(String),
}
