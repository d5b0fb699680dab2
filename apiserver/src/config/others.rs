//! The settings of the other servers that this one works with: etcd, webhooks and aggregated APIs.

use std::path::PathBuf;
use std::time::Duration;

use delegation::Version;

/// `--etcd-*`, with `--storage-backend=etcd`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EtcdFlags {
    /// The client URLs of its members.
    pub servers: Vec<String>,
    /// What all keys begin with.
    pub prefix: String,
    /// The CA of the members' certificates.
    pub ca_file: Option<PathBuf>,
    /// This server's client certificate.
    pub cert_file: Option<PathBuf>,
    /// Its key.
    pub key_file: Option<PathBuf>,
}

impl EtcdFlags {
    /// The default prefix.
    pub(crate) const PREFIX: &str = "/registry";
}

/// `--authentication-token-webhook-*`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenWebhookFlags {
    /// Its kubeconfig.
    pub file: PathBuf,
    /// That of its TokenReviews.
    pub version: Version,
    /// How long a response is kept.
    pub ttl: Duration,
}

/// `--authorization-webhook-*`, with the mode `Webhook`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessWebhookFlags {
    /// How many of the other modes come before it.
    pub position: usize,
    /// Its kubeconfig.
    pub file: PathBuf,
    /// That of its SubjectAccessReviews.
    pub version: Version,
    /// How long an allowance is kept.
    pub authorized_ttl: Duration,
    /// How long any other response is.
    pub unauthorized_ttl: Duration,
}

/// How aggregated API servers are called.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AggregationFlags {
    /// The files of the certificate and key by which they know this server.
    pub proxy_client: Option<(PathBuf, PathBuf)>,
    /// Whether their redirects become a 502.
    pub rejects_redirects: bool,
}
