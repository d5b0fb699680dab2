//! The server's settings as plain data. `flags` builds them from the command line.

mod audit;
mod authentication;
pub mod connections;
mod feature_gates;
mod others;
mod settings;
mod tls;
mod watch_lag;

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use auth::authorize::AuthorizationMode;
use features::Features;
use kinds::services::{Network, NodePorts};
use storage::BackendKind;

use controllers::Controllers;
use registry::RuntimeConfig;

pub use self::audit::{
    AuditFlags, AuditFormat, AuditLogFlags, AuditMode, BatchFlags, LogPath, Rotation,
};
pub use self::audit::{AuditWebhookFlags, Truncation};
pub use self::authentication::{FrontProxyFlags, IssuerFlags, OidcFlags};
pub use self::connections::Bounds;
pub use self::feature_gates::FeatureGates;
pub use self::others::{AccessWebhookFlags, AggregationFlags, EtcdFlags, TokenWebhookFlags};
pub use self::settings::{ClusterMode, EncryptionFlags, EtcdStubFlags, KubeletFlags, Settings};
pub use self::tls::{CipherSuites, MinVersion, Protocol};
pub use self::watch_lag::{Lag, Lagging, Lags};

/// This program's own version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The subdirectory of the data directory that holds the store.
pub const OBJECTS: &str = "objects";

/// The server's configuration.
// This struct is part of the released API, so it must gain no field. New settings go into
// `Settings`.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// The data directory.
    pub data_dir: PathBuf,
    /// Where objects are stored, unless they are in etcd.
    pub storage_backend: BackendKind,
    /// The etcd that objects are stored in.
    pub etcd: Option<EtcdFlags>,
    /// How often the store is compacted. An old revision stays readable for one to two intervals.
    /// Zero disables periodic compaction.
    pub compaction_interval: Duration,
    /// How often stored objects are counted. Zero disables counting.
    pub count_objects_period: Duration,
    /// The address to listen on.
    pub bind_address: IpAddr,
    /// The port to listen on; 0 takes any free one.
    pub secure_port: u16,
    /// The directory for generated certificates and keys.
    pub cert_dir: PathBuf,
    /// Whether generated certificates and keys are written to `cert_dir`, or kept in memory.
    pub keeps_pki: bool,
    /// The serving certificate and key, instead of generated ones.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// TLS versions and cipher suites.
    pub tls_protocol: Protocol,
    /// Connection and stream limits.
    pub connections: Bounds,
    /// The address for the endpoints of the Service `kubernetes` and the generated serving
    /// certificate. In a real cluster, discovery advertises it too.
    pub advertise_address: Option<IpAddr>,
    /// A host name for the generated serving certificate.
    pub external_hostname: Option<String>,
    /// The cluster IP of the Service `kubernetes`: the first address of the primary service CIDR.
    pub service_address: Option<IpAddr>,
    /// The service CIDRs; the first is the primary one.
    pub service_networks: Vec<Network>,
    /// The NodePort range.
    pub service_node_ports: NodePorts,
    /// How long a request may take, unless it is long-running.
    pub request_timeout: Duration,
    /// The minimum timeout of a watch that sets none.
    pub min_request_timeout: Duration,
    /// `--max-requests-inflight`: APF seats, or without APF the limit on read-only requests.
    pub max_requests_inflight: u32,
    /// `--max-mutating-requests-inflight`: further APF seats, or without APF the limit on mutating
    /// requests.
    pub max_mutating_requests_inflight: u32,
    /// Whether API Priority and Fairness is on.
    pub priority_and_fairness: bool,
    /// The Kubernetes release and its feature gates.
    pub feature_gates: FeatureGates,
    /// The API versions and resources that `--runtime-config` enables or disables.
    pub runtime_config: RuntimeConfig,
    /// The probability that the server sends GOAWAY on a request's HTTP/2 connection.
    pub goaway_chance: f64,
    /// Whether the kind Fault, which injects faults into requests, is served.
    pub rehearsal: bool,
    /// `--profiling`. It has no effect: the flow control dumps under `/debug` are always served.
    pub profiling: bool,
    /// Whether anonymous requests are allowed.
    pub anonymous_auth: bool,
    /// Whether `--anonymous-auth` was set explicitly.
    pub anonymous_auth_given: bool,
    /// The source of the JWT issuer configuration.
    pub issuers: IssuerFlags,
    /// `--oidc-jwks-file`: pairs of a JWT issuer's URL and the file with its keys.
    pub issuer_key_files: Vec<(String, PathBuf)>,
    /// Authenticating front proxies.
    pub front_proxy: Option<FrontProxyFlags>,
    /// Client CAs in addition to the generated one.
    pub client_ca_file: Option<PathBuf>,
    /// Whether bootstrap token authentication is enabled.
    pub bootstrap_tokens: bool,
    /// A file of bearer tokens.
    pub token_auth_file: Option<PathBuf>,
    /// Keys that service account tokens are checked with.
    pub service_account_key_files: Vec<PathBuf>,
    /// The signing key for service account tokens, instead of a generated one.
    pub service_account_signing_key_file: Option<PathBuf>,
    /// The accepted issuers of service account tokens. New tokens name the first one.
    pub service_account_issuers: Vec<String>,
    /// The maximum lifetime that a service account token can be requested for; `None` is unlimited.
    /// A token that is mounted into a pod may still be extended to a year.
    pub token_seconds_max: Option<i64>,
    /// The audiences of which a token must have at least one.
    pub api_audiences: Vec<String>,
    /// Whether a Secret-based token is valid only while its Secret exists.
    pub service_account_lookup: bool,
    /// The webhook for bearer tokens.
    pub token_webhook: Option<TokenWebhookFlags>,
    /// The authorizers in order, excluding the webhook.
    pub authorization_modes: Vec<AuthorizationMode>,
    /// The authorization webhook and its position among the authorizers.
    pub access_webhook: Option<AccessWebhookFlags>,
    /// How aggregated API servers are called.
    pub aggregation: AggregationFlags,
    /// The admission settings from flags. The file `admission_config` adds to them.
    pub admission: admission::Config,
    /// A file with an `AdmissionConfiguration`.
    pub admission_config: Option<PathBuf>,
    /// The built-in controllers to run.
    pub controllers: Controllers,
    /// Whether the NodeRestriction admission plugin is enabled.
    pub restricts_nodes: bool,
    /// A file that configures the authorizers, instead of `authorization_modes`.
    pub authorization_config: Option<PathBuf>,
    /// Where to write the kubeconfig.
    pub kubeconfig_out: PathBuf,
    /// Whether the kubeconfig is written.
    pub writes_kubeconfig: bool,
    /// Manifests to apply before the server is ready.
    pub load: Vec<ManifestSource>,
    /// Whether the server exits when its parent process does.
    pub ends_with_parent: bool,
    /// The audit log.
    pub audit: AuditFlags,
    /// The shutdown settings.
    pub shutdown: ShutdownFlags,
    /// How logs are written.
    pub logging_format: LoggingFormat,
    /// How much to log.
    pub verbosity: u8,
    /// Flags that were given but are not applied, or not fully. Startup warns about them or fails,
    /// except for `--etcd-servers` and `--etcd-prefix` when they locate the store under envtest.
    pub without_effect: Vec<&'static str>,
}

impl Config {
    #[doc(hidden)]
    pub fn features(&self) -> Features {
        self.feature_gates.features
    }

    /// The total number of APF seats.
    #[must_use]
    pub fn server_concurrency(&self) -> u32 {
        self.max_requests_inflight.saturating_add(self.max_mutating_requests_inflight)
    }
}

/// The graceful shutdown settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ShutdownFlags {
    /// How long the server keeps serving normally while `/readyz` fails.
    pub delay: Duration,
    /// Whether the server keeps listening after `delay`, and rejects new requests with
    /// `Retry-After`.
    pub send_retry_after: bool,
    /// The period after `delay` over which watches are closed.
    pub watch_grace: Duration,
}

/// How logs are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LoggingFormat {
    /// As text.
    #[default]
    Text,
    /// As JSON, one object per line.
    Json,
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
