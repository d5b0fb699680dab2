//! [`Settings`]: everything that a server is started with.

use std::path::PathBuf;
use std::time::Duration;

use super::{AuditWebhookFlags, Config, Lags};

/// The settings of a real cluster's API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterMode {
    /// Whether `--emulated-version` was given.
    pub names_release: bool,
}

/// All settings of a server: [`Config`], which is released API and so can gain no field, and the
/// settings that it lacks. The defaults are in the flag tables of `settings::flags`.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    /// The settings that are released as Rust API.
    pub config: Config,
    /// The flags that changed a field below from its default. Their effect is lost if only `config`
    /// is kept.
    pub beyond_config: Vec<&'static str>,
    /// Set if this is the API server of a real cluster. Such a server generates no credentials, and
    /// uses only those that its flags name.
    pub cluster_mode: Option<ClusterMode>,
    /// Whether privileged containers and Windows host processes are allowed.
    pub allows_privileged: bool,
    /// `--audit-webhook-*`
    pub audit_webhook: Option<AuditWebhookFlags>,
    /// `--encryption-provider-config`
    pub encryption: Option<EncryptionFlags>,
    /// Set under envtest, if `--etcd-servers` is given.
    pub etcd_stub: Option<EtcdStubFlags>,
    /// How long an Event is kept after its last write. Less than a second disables expiry.
    pub event_ttl: Duration,
    /// `--pod-deletion-pause`
    pub pod_deletion_pause: Duration,
    /// `--write-response-pause`
    pub write_response_pause: Duration,
    /// The `--kubelet-*` flags. If `None`, the subresources `log`, `exec`, `attach`, `portforward`
    /// and `proxy` do not connect to a kubelet, pod or Service.
    pub kubelet: Option<KubeletFlags>,
    /// `--watch-lag`
    pub watch_lag: Lags,
    /// Whether the user has chosen the kubeconfig's path. If so, even a file that this server did
    /// not generate is replaced, unless it is a kubeconfig with another cluster.
    pub names_kubeconfig: bool,
    /// `--log-creates`
    pub create_log: Option<PathBuf>,
    /// `--record-writes`
    pub write_record: Option<PathBuf>,
    /// Whether the server writes its address into the endpoints of the Service `kubernetes`.
    pub keeps_endpoints: bool,
    /// `--enable-garbage-collector`
    pub collects_garbage: bool,
    /// Whether an admission webhook whose pods are simulated is skipped instead of called.
    pub simulates_webhooks: bool,
    /// Whether the server keeps renewing its identity Lease after creating it.
    pub renews_identity: bool,
    /// The directives of the header `Strict-Transport-Security`; without any it is not sent.
    pub strict_transport_security: Vec<String>,
    /// The opposite of `--disable-http2-serving`.
    pub serves_http2: bool,
    /// `--enable-aggregator-routing`
    pub routes_to_endpoints: bool,
    /// Further names and addresses for the generated serving certificate.
    pub server_names: Vec<String>,
    /// The `jwks_uri` to publish in the OpenID configuration, instead of this server's own.
    pub jwks_uri: Option<String>,
    /// Whether the default service account token that a kubelet mounts into a pod lasts a year.
    pub extends_tokens: bool,
    /// Whether a value of `--oidc-required-claim` has a comma. This server splits the value there,
    /// but kube-apiserver does not.
    pub splits_required_claim: bool,
    /// The integer flags whose value has a leading zero, which makes it octal in kube-apiserver.
    /// This server reads it as decimal.
    pub with_leading_zero: Vec<&'static str>,
    /// A file with an `EgressSelectorConfiguration`.
    pub egress_selectors: Option<PathBuf>,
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

/// The settings of encryption at rest (`--encryption-provider-config*`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncryptionFlags {
    /// The file with the EncryptionConfiguration.
    pub file: PathBuf,
    /// Whether the file is reloaded when it changes.
    pub reloads: bool,
}
