//! Converts the `--oidc-*` flags to a configuration with one issuer.

use super::types::{
    AuthenticationConfiguration, ClaimMappings, ClaimValidationRule, Issuer, JwtAuthenticator,
    PrefixedClaimOrExpression,
};
use crate::settings::config::OidcFlags;

impl OidcFlags {
    /// The username prefix. `-` disables it. The default is the issuer URL, unless the username
    /// claim is `email`.
    fn username_prefix(&self) -> String {
        match self.username_prefix.as_str() {
            "-" => String::new(),
            "" if self.username_claim != "email" => format!("{}#", self.issuer_url),
            given => given.to_owned(),
        }
    }

    /// The equivalent configuration file. `authority` is the content of `--oidc-ca-file`.
    pub(super) fn configuration(&self, authority: String) -> AuthenticationConfiguration {
        let rule = |(claim, value): &(String, String)| ClaimValidationRule {
            claim: claim.clone(),
            required_value: value.clone(),
            ..ClaimValidationRule::default()
        };
        let claim = |claim: &str, prefix: String| PrefixedClaimOrExpression {
            claim: claim.to_owned(),
            prefix: Some(prefix),
            ..PrefixedClaimOrExpression::default()
        };
        let groups = Some(&self.groups_claim).filter(|claim| !claim.is_empty());
        let authenticator = JwtAuthenticator {
            issuer: Issuer {
                url: self.issuer_url.clone(),
                audiences: vec![self.client_id.clone()],
                certificate_authority: authority,
                ..Issuer::default()
            },
            claim_validation_rules: self.required_claims.iter().map(rule).collect(),
            claim_mappings: ClaimMappings {
                username: claim(&self.username_claim, self.username_prefix()),
                groups: groups
                    .map(|groups| claim(groups, self.groups_prefix.clone()))
                    .unwrap_or_default(),
                ..ClaimMappings::default()
            },
            ..JwtAuthenticator::default()
        };
        AuthenticationConfiguration {
            jwt: vec![authenticator],
            ..AuthenticationConfiguration::default()
        }
    }
}
