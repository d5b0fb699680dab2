//! [`Settings`]: everything that a server is started with.

use std::path::PathBuf;
use std::time::Duration;

use super::{AuditWebhookFlags, Config, Lags};

/// The settings of a real cluster's API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClusterMode {
    /// Whether `--emulated-version` was given.
    pub(crate) names_release: bool,
}

/// The released [`Config`], which can gain no field, and every setting added since.
/// The defaults are in the flag tables of `settings::flags`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Settings {
    pub(crate) config: Config,
    /// The flags that set the fields below, and so are lost if only `config` is kept.
    pub(crate) beyond_config: Vec<&'static str>,
    /// Set if this is the API server of a real cluster, which has only the credentials of its flags.
    pub(crate) cluster_mode: Option<ClusterMode>,
    /// Whether privileged containers and Windows host processes are allowed.
    pub(crate) allows_privileged: bool,
    pub(crate) audit_webhook: Option<AuditWebhookFlags>,
    pub(crate) encryption: Option<EncryptionFlags>,
    /// How long an Event is kept after its last write.
    pub(crate) event_ttl: Duration,
    /// `--pod-deletion-pause`
    pub(crate) pod_deletion_pause: Duration,
    /// `--write-response-pause`
    pub(crate) write_response_pause: Duration,
    /// Without it, no kubelet, pod or Service is dialled for a client.
    pub(crate) kubelet: Option<KubeletFlags>,
    /// `--watch-lag`
    pub(crate) watch_lag: Lags,
    /// `--log-creates`
    pub(crate) create_log: Option<PathBuf>,
    /// `--record-writes`
    pub(crate) write_record: Option<PathBuf>,
    /// Whether the server writes its address into the endpoints of the Service `kubernetes`.
    pub(crate) keeps_endpoints: bool,
    /// `--enable-garbage-collector`
    pub(crate) collects_garbage: bool,
    /// Whether an admission webhook behind simulated pods allows every request.
    pub(crate) simulates_webhooks: bool,
    /// Whether the identity Lease is written more than once.
    pub(crate) renews_identity: bool,
    /// The directives of the header `Strict-Transport-Security`; without any it is not sent.
    pub(crate) strict_transport_security: Vec<String>,
    pub(crate) serves_http2: bool,
    /// `--enable-aggregator-routing`
    pub(crate) routes_to_endpoints: bool,
    /// Further names and addresses for the generated serving certificate.
    pub(crate) server_names: Vec<String>,
    /// The `jwks_uri` to publish in the OpenID configuration, instead of this server's own.
    pub(crate) jwks_uri: Option<String>,
    /// Whether the tokens that kubelets mount into pods last a year.
    pub(crate) extends_tokens: bool,
    /// Whether a value of `--oidc-required-claim` has a comma, at which only this server splits.
    pub(crate) splits_required_claim: bool,
    /// The flags whose number is decimal here and octal in kube-apiserver.
    pub(crate) with_leading_zero: Vec<&'static str>,
    /// A file with an `EgressSelectorConfiguration`.
    pub(crate) egress_selectors: Option<PathBuf>,
}

/// `--kubelet-*`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KubeletFlags {
    pub(crate) certificate: PathBuf,
    pub(crate) key: Option<PathBuf>,
    pub(crate) authority: Option<PathBuf>,
    /// In order of preference.
    pub(crate) address_types: Vec<String>,
    pub(crate) port: i64,
    pub(crate) timeout: Option<Duration>,
}

/// `--encryption-provider-config*`
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct EncryptionFlags {
    pub(crate) file: PathBuf,
    /// Whether the file is reloaded when it changes.
    pub(crate) reloads: bool,
}
