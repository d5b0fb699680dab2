//! The settings of OIDC issuers and front proxies.

use std::path::PathBuf;

use auth::authenticate::FrontProxy;
use auth::authenticate::jwt::SigningAlgorithm;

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
