//! Converts the `--oidc-*` flags to a configuration with one issuer.

use settings::config::OidcFlags;

use super::types::{
    AuthenticationConfiguration, ClaimMappings, ClaimValidationRule, Issuer, JwtAuthenticator,
    PrefixedClaimOrExpression,
};

/// The username prefix. `-` disables it. The default is the issuer URL followed by `#`, or no
/// prefix if the username claim is `email`.
fn username_prefix(flags: &OidcFlags) -> String {
    match flags.username_prefix.as_str() {
        "-" => String::new(),
        "" if flags.username_claim != "email" => format!("{}#", flags.issuer_url),
        given => given.to_owned(),
    }
}

/// The equivalent configuration file. `authority` is the content of `--oidc-ca-file`.
pub(super) fn configuration(flags: &OidcFlags, authority: String) -> AuthenticationConfiguration {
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

    let groups = Some(&flags.groups_claim).filter(|claim| !claim.is_empty());
    let authenticator = JwtAuthenticator {
        issuer: Issuer {
            url: flags.issuer_url.clone(),
            audiences: vec![flags.client_id.clone()],
            certificate_authority: authority,
            ..Issuer::default()
        },
        claim_validation_rules: flags.required_claims.iter().map(rule).collect(),
        claim_mappings: ClaimMappings {
            username: claim(&flags.username_claim, username_prefix(flags)),
            groups: groups
                .map(|groups| claim(groups, flags.groups_prefix.clone()))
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
