//! The settings of authentication.

use std::path::PathBuf;

use auth::authenticate::FrontProxy;
use auth::authenticate::jwt::SigningAlgorithm;

use super::TokenWebhookFlags;

/// Which credentials are accepted, and how service account tokens are issued.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthenticationSettings {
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
    /// Whether the default service account token that a kubelet mounts into a pod lasts a year.
    pub extends_tokens: bool,
    /// The `jwks_uri` to publish in the OpenID configuration, instead of this server's own.
    pub jwks_uri: Option<String>,
    /// The audiences of which a token must have at least one.
    pub api_audiences: Vec<String>,
    /// Whether a Secret-based token is valid only while its Secret exists.
    pub service_account_lookup: bool,
    /// The webhook for bearer tokens.
    pub token_webhook: Option<TokenWebhookFlags>,
}

/// The source of the JWT issuer configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IssuerFlags {
    /// No JWT issuer is configured.
    None,
    /// `--oidc-*`
    Oidc(Box<OidcFlags>),
    /// `--authentication-config`
    File(PathBuf),
}

/// The `--oidc-*` flags, as they were given.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OidcFlags {
    /// `--oidc-issuer-url`
    pub issuer_url: String,
    /// `--oidc-client-id`: the audience.
    pub client_id: String,
    /// `--oidc-username-claim`
    pub username_claim: String,
    /// `--oidc-username-prefix`.
    pub username_prefix: String,
    /// `--oidc-groups-claim`
    pub groups_claim: String,
    /// `--oidc-groups-prefix`
    pub groups_prefix: String,
    /// `--oidc-required-claim`, as name and value.
    pub required_claims: Vec<(String, String)>,
    /// `--oidc-signing-algs`
    pub signing_algorithms: Vec<SigningAlgorithm>,
    /// `--oidc-ca-file`
    pub ca_file: Option<PathBuf>,
}

/// The settings for authenticating front proxies (`--requestheader-*`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FrontProxyFlags {
    /// The CA of the proxies' client certificates.
    pub client_ca_file: PathBuf,
    /// The allowed proxies and their headers.
    pub proxy: FrontProxy,
}
