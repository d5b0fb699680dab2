//! The server's settings as plain data. `flags` builds them from the command line.

mod admission;
mod audit;
mod authentication;
mod authorization;
mod connections;
mod generic;
mod others;
mod output;
mod serving;
mod storage;
mod tls;
mod watch_lag;

use std::path::PathBuf;

use controllers::Controllers;
use controllers::Simulation;
use features::Features;

pub use self::admission::AdmissionSettings;
pub use self::audit::{
    AuditFlags, AuditFormat, AuditLogFlags, AuditMode, AuditWebhookFlags, BatchFlags, LogPath,
    Rotation, Truncation,
};
pub use self::authentication::{AuthenticationSettings, FrontProxyFlags, IssuerFlags, OidcFlags};
pub use self::authorization::AuthorizationSettings;
pub use self::connections::{Bounds, STREAMS_MAX};
pub use self::generic::{GenericSettings, ShutdownFlags};
pub use self::others::{
    AccessWebhookFlags, AggregationFlags, EtcdFlags, KubeletFlags, TokenWebhookFlags,
};
pub use self::output::{LoggingFormat, OutputSettings};
pub use self::serving::ServingSettings;
pub use self::storage::{
    EncryptionFlags, EtcdChoice, EtcdRole, LocalStore, ManifestSource, OBJECTS, StorageSettings,
};
pub use self::tls::{CipherSuites, MinVersion, Protocol};
pub use self::watch_lag::{Lag, Lagging, Lags};

/// This program's own version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// All settings of a server. The parts follow the sections of `--help`, and the defaults are in
/// the tables of `flags`.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// Where objects are stored.
    pub storage: StorageSettings,
    /// The listener and its TLS.
    pub serving: ServingSettings,
    /// The served API, requests and shutdown.
    pub generic: GenericSettings,
    /// The emulated Kubernetes version and its feature gates.
    pub features: Features,
    /// Which credentials are accepted.
    pub authentication: AuthenticationSettings,
    /// The authorizers.
    pub authorization: AuthorizationSettings,
    /// The admission plugins.
    pub admission: AdmissionSettings,
    /// The built-in controllers to run.
    pub controllers: Controllers,
    /// Set if nodes are simulated.
    pub simulation: Option<Simulation>,
    /// The log and the kubeconfig.
    pub output: OutputSettings,
    /// How aggregated API servers are called.
    pub aggregation: AggregationFlags,
    /// The `--kubelet-*` flags. If `None`, the subresources `log`, `exec`, `attach`, `portforward`
    /// and `proxy` do not connect to a kubelet, pod or Service.
    pub kubelet: Option<KubeletFlags>,
    /// The audit policy, log and webhook.
    pub audit: AuditFlags,
    /// Set if this is the API server of a real cluster. Such a server generates no credentials, and
    /// uses only those that its flags name.
    pub cluster_mode: Option<ClusterMode>,
    /// Whether the server exits when its parent process does.
    pub ends_with_parent: bool,
    /// Whether the server keeps renewing its identity Lease after creating it.
    pub renews_identity: bool,
    /// A file with an `EgressSelectorConfiguration`.
    pub egress_selectors: Option<PathBuf>,
    /// Flags that were given but are not applied, or not fully. Startup warns about them or fails,
    /// except for `--etcd-servers` and `--etcd-prefix` when they locate the store under envtest.
    pub without_effect: Vec<&'static str>,
    /// The integer flags whose value has a leading zero, which makes it octal in kube-apiserver.
    /// This server reads it as decimal.
    pub with_leading_zero: Vec<&'static str>,
}

/// The settings of a real cluster's API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterMode {
    /// Whether `--emulated-version` was given.
    pub names_release: bool,
}
