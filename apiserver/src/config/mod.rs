//! The server's settings as plain data. [`crate::options`] builds them from the command line.

mod audit;
mod authentication;
pub(crate) mod connections;
mod feature_gates;
mod tls;

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use auth::authorize::AuthorizationMode;
use kinds::services::{Network, NodePorts};
use storage::BackendKind;

use controllers::Controllers;
use registry::RuntimeConfig;

pub use self::audit::{
    AuditFlags, AuditFormat, AuditLogFlags, AuditMode, BatchFlags, LogPath, Rotation,
};
pub use self::authentication::{FrontProxyFlags, IssuerFlags, OidcFlags};
pub use self::connections::Bounds;
pub use self::feature_gates::FeatureGates;
pub use self::tls::{CipherSuites, MinVersion, Protocol};

/// This program's own version.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The subdirectory of the data directory that holds the store.
pub(crate) const OBJECTS: &str = "objects";

/// How the server is to run.
#[derive(Debug, Clone, PartialEq)]
pub struct Config {
    /// Where everything is kept.
    pub data_dir: PathBuf,
    /// Where objects are stored.
    pub storage_backend: BackendKind,
    /// How long old revisions stay readable.
    pub compaction_interval: Duration,
    /// How often stored objects are counted; never, if it is zero.
    pub count_objects_period: Duration,
    /// The address to listen on.
    pub bind_address: IpAddr,
    /// The port to listen on; 0 takes any free one.
    pub secure_port: u16,
    /// Where made certificates and keys are kept.
    pub cert_dir: PathBuf,
    /// Whether they are kept there; otherwise they stay in memory.
    pub keeps_pki: bool,
    /// Certificate and key to serve with, instead of made ones.
    pub tls: Option<(PathBuf, PathBuf)>,
    /// How TLS is spoken.
    pub tls_protocol: Protocol,
    /// How many connections there may be, and what they may hold.
    pub connections: Bounds,
    /// The address that discovery tells clients.
    pub advertise_address: Option<IpAddr>,
    /// A host name that the made certificate is valid for.
    pub external_hostname: Option<String>,
    /// The first address of services, which is the server's own.
    pub service_address: Option<IpAddr>,
    /// The networks that services have addresses of; the first is the usual one.
    pub service_networks: Vec<Network>,
    /// The ports of nodes that services can have.
    pub service_node_ports: NodePorts,
    /// How long a request may take.
    pub request_timeout: Duration,
    /// How long a watch lasts at the least.
    pub min_request_timeout: Duration,
    /// Seats for requests.
    pub max_requests_inflight: u32,
    /// Seats for requests that write.
    pub max_mutating_requests_inflight: u32,
    /// Whether API Priority and Fairness is on.
    pub priority_and_fairness: bool,
    /// Feature gates.
    pub feature_gates: FeatureGates,
    /// API versions to serve or not.
    pub runtime_config: RuntimeConfig,
    /// The chance that a request ends its HTTP/2 connection.
    pub goaway_chance: f64,
    /// Whether paths below `/debug` are served.
    pub profiling: bool,
    /// Whether requests without credentials are taken.
    pub anonymous_auth: bool,
    /// Whether a flag says so.
    pub anonymous_auth_given: bool,
    /// Where issuers of tokens come from.
    pub issuers: IssuerFlags,
    /// Files with the keys of issuers.
    pub issuer_key_files: Vec<(String, PathBuf)>,
    /// Proxies that name users in headers.
    pub front_proxy: Option<FrontProxyFlags>,
    /// Certificates that sign client certificates, besides the made one.
    pub client_ca_file: Option<PathBuf>,
    /// Whether secrets can hold tokens with which machines join the cluster.
    pub bootstrap_tokens: bool,
    /// A file of bearer tokens.
    pub token_auth_file: Option<PathBuf>,
    /// Keys that service account tokens are checked with.
    pub service_account_key_files: Vec<PathBuf>,
    /// The key that service account tokens are signed with, instead of a made one.
    pub service_account_signing_key_file: Option<PathBuf>,
    /// The issuers of service account tokens; the first signs.
    pub service_account_issuers: Vec<String>,
    /// How long a requested token lasts at most.
    pub token_seconds_max: Option<i64>,
    /// The audiences of tokens.
    pub api_audiences: Vec<String>,
    /// Who decides what a user may do, in order.
    pub authorization_modes: Vec<AuthorizationMode>,
    /// What is looked at before it is stored, but for what the file says.
    pub admission: admission::Config,
    /// A file with an `AdmissionConfiguration`.
    pub admission_config: Option<PathBuf>,
    /// What the server does by itself.
    pub controllers: Controllers,
    /// Whether kubelets write about their own node only: the admission plugin NodeRestriction.
    pub restricts_nodes: bool,
    /// A file with the modes, instead.
    pub authorization_config: Option<PathBuf>,
    /// Where to write the kubeconfig.
    pub kubeconfig_out: PathBuf,
    /// Whether it is written.
    pub writes_kubeconfig: bool,
    /// Manifests to apply before the server is ready.
    pub load: Vec<ManifestSource>,
    /// Whether the server ends when the process that started it does.
    pub ends_with_parent: bool,
    /// The audit log.
    pub audit: AuditFlags,
    /// How the server ends.
    pub shutdown: ShutdownFlags,
    /// How logs are written.
    pub logging_format: LoggingFormat,
    /// How much to log.
    pub verbosity: u8,
    /// Flags that were given and do nothing.
    pub without_effect: Vec<&'static str>,
}

impl Config {
    /// How many seats there are in all.
    #[must_use]
    pub fn server_concurrency(&self) -> u32 {
        self.max_requests_inflight.saturating_add(self.max_mutating_requests_inflight)
    }
}

/// How the server ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ShutdownFlags {
    /// How long it goes on as ever, but for `/readyz`.
    pub delay: Duration,
    /// Whether it goes on listening, and sends new requests elsewhere.
    pub send_retry_after: bool,
    /// How long watches may go on after that.
    pub watch_grace: Duration,
}

/// How logs are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LoggingFormat {
    /// As text.
    #[default]
    Text,
    /// As JSON, an object a line.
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
