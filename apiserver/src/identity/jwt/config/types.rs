//! The file format of `AuthenticationConfiguration` in `apiserver.config.k8s.io`.

use api::Schema;
use api::decode::null_as_empty;
use serde::{Deserialize, Serialize};

/// The contents of `--authentication-config`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct AuthenticationConfiguration {
    /// `AuthenticationConfiguration`
    pub kind: String,
    /// `apiserver.config.k8s.io/v1`, `…/v1beta1` or `…/v1alpha1`, which have the same fields.
    pub api_version: String,
    /// The JWT authenticators.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub jwt: Vec<JwtAuthenticator>,
    /// The anonymous authentication settings. If absent, `--anonymous-auth` applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anonymous: Option<AnonymousAuth>,
}

/// A JWT issuer, and the rules that map its tokens to users.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct JwtAuthenticator {
    /// The token issuer.
    pub issuer: Issuer,
    /// The rules that a token's claims must satisfy.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub claim_validation_rules: Vec<ClaimValidationRule>,
    /// The mapping from claims to user attributes.
    pub claim_mappings: ClaimMappings,
    /// The rules that the mapped user must satisfy.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub user_validation_rules: Vec<UserValidationRule>,
}

/// A token issuer and the accepted audiences.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct Issuer {
    /// The value of the `iss` claim.
    pub url: String,
    /// The URL of the discovery document; by default the well-known path under `url`.
    #[serde(rename = "discoveryURL")]
    pub discovery_url: String,
    /// The CA bundle of the issuer's serving certificate, in PEM; by default the system's CAs.
    pub certificate_authority: String,
    /// The accepted values of the `aud` claim.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub audiences: Vec<String>,
    /// `MatchAny`; may be left out for one audience.
    pub audience_match_policy: String,
    /// The egress selector for connections to the issuer; not supported.
    pub egress_selector_type: String,
}

/// A claim that must have a value, or an expression that must hold.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct ClaimValidationRule {
    /// The claim's name.
    pub claim: String,
    /// Its value.
    pub required_value: String,
    /// An expression over the claims.
    pub expression: String,
    /// The error message if the expression is false.
    pub message: String,
}

/// The mapping from claims to user attributes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct ClaimMappings {
    /// The username.
    pub username: PrefixedClaimOrExpression,
    /// The groups.
    pub groups: PrefixedClaimOrExpression,
    /// The uid.
    pub uid: ClaimOrExpression,
    /// The user's extra attributes.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub extra: Vec<ExtraMapping>,
}

/// A claim with a prefix, or an expression.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct PrefixedClaimOrExpression {
    /// The claim's name.
    pub claim: String,
    /// The prefix for the claim's values. Required with `claim`, but may be empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// An expression over the claims.
    pub expression: String,
}

/// A claim or an expression.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct ClaimOrExpression {
    /// The claim's name.
    pub claim: String,
    /// An expression over the claims.
    pub expression: String,
}

/// The mapping for one extra attribute of the user.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct ExtraMapping {
    /// The key, such as `example.org/team`.
    pub key: String,
    /// An expression over the claims.
    pub value_expression: String,
}

/// An expression that must hold for the user.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct UserValidationRule {
    /// An expression over the user.
    pub expression: String,
    /// The error message if the expression is false.
    pub message: String,
}

/// The anonymous authentication settings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct AnonymousAuth {
    /// Whether anonymous requests are allowed.
    pub enabled: bool,
    /// If not empty, only matching requests may be anonymous.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub conditions: Vec<AnonymousAuthCondition>,
}

/// A condition under which a request may be anonymous.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct AnonymousAuthCondition {
    /// The exact request path.
    pub path: String,
}
