//! The settings of the other servers that this one works with: etcd, webhooks, aggregated APIs and
//! kubelets.

use std::path::PathBuf;
use std::time::Duration;

use delegation::Version;

/// The `--etcd-*` flags.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EtcdFlags {
    /// The client URLs of etcd's members.
    pub servers: Vec<String>,
    /// The prefix of all keys.
    pub prefix: String,
    /// The CA of the members' certificates.
    pub ca_file: Option<PathBuf>,
    /// This server's client certificate.
    pub cert_file: Option<PathBuf>,
    /// The private key of the client certificate.
    pub key_file: Option<PathBuf>,
}

impl EtcdFlags {
    /// The default prefix.
    pub const PREFIX: &str = "/registry";
}

/// The settings of the token authentication webhook (`--authentication-token-webhook-*`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenWebhookFlags {
    /// The webhook's kubeconfig.
    pub file: PathBuf,
    /// The API version of the TokenReviews.
    pub version: Version,
    /// How long a response is cached.
    pub ttl: Duration,
}

/// The `--authorization-webhook-*` flags, which apply with the authorization mode `Webhook`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessWebhookFlags {
    /// The number of authorization modes before the webhook.
    pub position: usize,
    /// The webhook's kubeconfig.
    pub file: PathBuf,
    /// The API version of the SubjectAccessReviews.
    pub version: Version,
    /// How long an authorized response is cached.
    pub authorized_ttl: Duration,
    /// How long an unauthorized response is cached.
    pub unauthorized_ttl: Duration,
}

/// How aggregated API servers are called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AggregationFlags {
    /// The client certificate and key files that this server presents to aggregated API servers.
    pub proxy_client: Option<(PathBuf, PathBuf)>,
    /// Whether a redirect from an aggregated API server is replaced with a 502.
    pub rejects_redirects: bool,
    /// `--enable-aggregator-routing`
    pub routes_to_endpoints: bool,
}

/// The settings of connections to kubelets (`--kubelet-*`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KubeletFlags {
    /// `--kubelet-client-certificate`
    pub certificate: PathBuf,
    /// `--kubelet-client-key`
    pub key: Option<PathBuf>,
    /// `--kubelet-certificate-authority`
    pub authority: Option<PathBuf>,
    /// `--kubelet-preferred-address-types`, in order of preference.
    pub address_types: Vec<String>,
    /// `--kubelet-port`
    pub port: i64,
    /// `--kubelet-timeout`; `None` if it is zero or negative.
    pub timeout: Option<Duration>,
}
