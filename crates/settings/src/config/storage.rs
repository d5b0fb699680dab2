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
    /// Where objects are stored.
    pub backend: Storage,
    /// Set under envtest, if `--etcd-servers` is given.
    pub etcd_stub: Option<EtcdStubFlags>,
    /// The etcd to store in, unless it turns out to be the stub or the server has a sled store. Set
    /// if `--etcd-servers` is given, and `--storage-backend` is as kube-apiserver would have it.
    pub etcd_unless_stub: Option<EtcdFlags>,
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
        match &self.backend {
            Storage::Etcd(flags) => Some(flags),
            Storage::Sled | Storage::Memory => None,
        }
    }
}

/// The store of `--storage-backend`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Storage {
    /// On disk, in [`OBJECTS`] of the data directory.
    Sled,
    /// In memory; gone when the process ends.
    Memory,
    /// In etcd.
    Etcd(EtcdFlags),
}

/// The `--etcd-*` flags of a server under envtest. They usually point to this program's etcd stub.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EtcdStubFlags {
    /// The first item of `--etcd-servers`.
    pub server: String,
    /// `--etcd-prefix`
    pub prefix: String,
    /// Whether the server tries to store objects in the etcd stub's data directory.
    /// `--storage-backend` and `--data-dir` can choose another place.
    pub keeps_objects: bool,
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
