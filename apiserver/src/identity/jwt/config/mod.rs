//! Reads and validates the configuration of JWT issuers and anonymous authentication.

mod compile;
mod flags;
#[cfg(test)]
mod tests;
mod types;
mod url;
mod validate;

use std::path::Path;

use auth::authenticate::Anonymous;
use auth::authenticate::jwt::{JwtIssuer, Rule, SigningAlgorithm, Source};
use expressions::authentication::Subject;
use features::Release;
use settings::files::{self, ConfigFileError};

use compile::ExpressionCache;
use settings::config::OidcFlags;
use types::{
    AnonymousAuth, AuthenticationConfiguration, JwtAuthenticator, PrefixedClaimOrExpression,
};

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read or decoded.
    #[error("--authentication-config {0}")]
    File(#[from] ConfigFileError),
    /// `--oidc-ca-file` cannot be read.
    #[error("--oidc-ca-file {path}: {source}")]
    Authority {
        /// The file.
        path: String,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The configuration fails validation.
    #[error("invalid authentication configuration: {0}")]
    Invalid(String),
}

/// Why the configuration file is read. This decides what happens to an issuer that kube-apiserver
/// accepts and this server does not support.
#[derive(Clone, Copy)]
pub enum ConfigLoadReason {
    /// The server is starting. An unsupported issuer is an error.
    Start,
    /// The file has changed. An unsupported issuer is skipped, because failing the reload would
    /// leave the old issuers trusted.
    Reload {
        /// Whether kube-apiserver would accept an `egressSelectorType`.
        has_egress: bool,
    },
}

/// A validated authentication configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AuthenticationConfig {
    /// The trusted JWT issuers.
    pub issuers: Vec<IssuerConfig>,
    /// The anonymous authentication settings, if the file has any.
    pub anonymous: Option<Anonymous>,
}

/// A JWT issuer, with the settings for fetching its keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IssuerConfig {
    /// The issuer.
    pub issuer: JwtIssuer,
    /// The URL of its discovery document.
    pub discovery_url: String,
    /// The CA bundle of its serving certificate, in PEM; `None` uses the system's CAs.
    pub certificate_authority: Option<String>,
}

impl AuthenticationConfig {
    /// Reads the configuration file, and returns it both parsed and as UTF-8 text. `disallowed`
    /// lists the service account issuers, which the file must not use as JWT issuers.
    ///
    /// # Errors
    ///
    /// [`ConfigError`]: one line with all errors.
    pub(crate) fn from_file(
        path: &Path,
        disallowed: &[String],
        release: Release,
    ) -> Result<(Self, Vec<u8>), ConfigError> {
        let text = files::read(path)?;
        Ok((Self::from_text(&text, path, disallowed, release, ConfigLoadReason::Start)?, text))
    }

    /// Parses `text`, the content of the file at `path`.
    ///
    /// # Errors
    ///
    /// If the text is not a valid configuration.
    pub fn from_text(
        text: &[u8],
        path: &Path,
        disallowed: &[String],
        release: Release,
        occasion: ConfigLoadReason,
    ) -> Result<Self, ConfigError> {
        let kind = "AuthenticationConfiguration";
        let configuration: AuthenticationConfiguration = files::parse(text, path, kind)?;
        Self::validate_and_build(
            &configuration,
            &SigningAlgorithm::ALL,
            disallowed,
            release,
            occasion,
        )
    }

    /// Builds the configuration from the `--oidc-*` flags.
    ///
    /// # Errors
    ///
    /// [`ConfigError`]
    pub(crate) fn from_flags(
        flags: &OidcFlags,
        disallowed: &[String],
    ) -> Result<Self, ConfigError> {
        let authority = match &flags.ca_file {
            None => String::new(),
            Some(path) => read_ca_file(path).map_err(|source| ConfigError::Authority {
                path: path.display().to_string(),
                source,
            })?,
        };
        let configuration = flags::configuration(flags, authority);
        // The flags have no CEL expressions, so the Kubernetes version does not matter.
        Self::validate_and_build(
            &configuration,
            &flags.signing_algorithms,
            disallowed,
            Release::default(),
            ConfigLoadReason::Start,
        )
    }

    fn validate_and_build(
        configuration: &AuthenticationConfiguration,
        algorithms: &[SigningAlgorithm],
        disallowed: &[String],
        release: Release,
        occasion: ConfigLoadReason,
    ) -> Result<Self, ConfigError> {
        let expressions = ExpressionCache::new(release);
        let (errors, unsupported) =
            validate::validate(configuration, disallowed, &expressions, occasion);
        if let Some(text) = errors.aggregate() {
            return Err(ConfigError::Invalid(text));
        }

        let issuer = |authenticator: &JwtAuthenticator| {
            IssuerConfig::new(authenticator, algorithms, &expressions).map_err(ConfigError::Invalid)
        };
        for why in unsupported.values() {
            tracing::error!(%why, "an issuer is not supported, so it is left out");
        }
        let supported = configuration
            .jwt
            .iter()
            .enumerate()
            .filter(|(index, _)| !unsupported.contains_key(index));
        Ok(Self {
            issuers: supported.map(|(_, each)| issuer(each)).collect::<Result<_, _>>()?,
            anonymous: configuration.anonymous.as_ref().map(anonymous),
        })
    }
}

impl IssuerConfig {
    /// Builds an issuer from a validated `jwt` entry.
    fn new(
        authenticator: &JwtAuthenticator,
        algorithms: &[SigningAlgorithm],
        expressions: &ExpressionCache,
    ) -> Result<Self, String> {
        let JwtAuthenticator { issuer, claim_mappings, .. } = authenticator;
        let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let usual = || super::source::discovery_url(&issuer.url);
        let prefixed = |mapping: &PrefixedClaimOrExpression| {
            let prefix = mapping.prefix.as_deref().unwrap_or_default();
            attribute_source(&mapping.claim, prefix, &mapping.expression, expressions)
        };

        let uid = &claim_mappings.uid;
        let extra = claim_mappings.extra.iter();
        let extra = extra
            .map(|extra| Ok((extra.key.clone(), expressions.mapping(&extra.value_expression)?)));
        let (required_claims, claim_rules) = claim_rules(authenticator, expressions)?;
        let user_rules = authenticator.user_validation_rules.iter();
        let user_rules = user_rules
            .map(|each| compile_rule(&each.expression, &each.message, Subject::User, expressions));

        Ok(Self {
            issuer: JwtIssuer {
                url: issuer.url.clone(),
                audiences: issuer.audiences.clone(),
                algorithms: algorithms.to_vec(),
                required_claims,
                claim_rules,
                username: prefixed(&claim_mappings.username)?
                    .ok_or("claimMappings.username: Required value")?,
                groups: prefixed(&claim_mappings.groups)?,
                uid: attribute_source(&uid.claim, "", &uid.expression, expressions)?,
                extra: extra.collect::<Result<_, String>>()?,
                user_rules: user_rules.collect::<Result<_, _>>()?,
            },
            discovery_url: given(&issuer.discovery_url).unwrap_or_else(usual),
            certificate_authority: given(&issuer.certificate_authority),
        })
    }
}

/// The source of a user attribute; `None` if neither a claim nor an expression is set.
fn attribute_source(
    claim: &str,
    prefix: &str,
    expression: &str,
    expressions: &ExpressionCache,
) -> Result<Option<Source>, String> {
    match (claim, expression) {
        ("", "") => Ok(None),
        ("", expression) => Ok(Some(Source::Expression(expressions.mapping(expression)?))),
        (claim, _) => Ok(Some(Source::claim(claim, prefix))),
    }
}

fn compile_rule(
    text: &str,
    message: &str,
    subject: Subject,
    expressions: &ExpressionCache,
) -> Result<Rule, String> {
    let condition = expressions.condition(text, subject)?;
    Ok(Rule { condition, message: message.to_owned() })
}

/// Splits the claim validation rules into required claim values and CEL rules.
#[expect(clippy::type_complexity, reason = "a pair of lists")]
fn claim_rules(
    authenticator: &JwtAuthenticator,
    expressions: &ExpressionCache,
) -> Result<(Vec<(String, String)>, Vec<Rule>), String> {
    let mut required = Vec::new();
    let mut rules = Vec::new();
    for each in &authenticator.claim_validation_rules {
        if each.expression.is_empty() {
            required.push((each.claim.clone(), each.required_value.clone()));
        } else {
            rules.push(compile_rule(
                &each.expression,
                &each.message,
                Subject::Claims,
                expressions,
            )?);
        }
    }
    Ok((required, rules))
}

fn anonymous(anonymous: &AnonymousAuth) -> Anonymous {
    let AnonymousAuth { enabled, conditions } = anonymous;
    match (enabled, conditions.as_slice()) {
        (false, _) => Anonymous::Disabled,
        (true, []) => Anonymous::Enabled,
        (true, conditions) => {
            Anonymous::OnPaths(conditions.iter().map(|condition| condition.path.clone()).collect())
        }
    }
}

/// Reads `--oidc-ca-file`. An empty file is an error: treating it as unset would trust the system's
/// CAs.
fn read_ca_file(path: &Path) -> std::io::Result<String> {
    let text = auth::pem::text_of_file(&api::text::read_bytes(path)?)?;
    if !validate::holds_certificates(&text) {
        return Err(std::io::Error::other(validate::NO_CERTIFICATES));
    }
    Ok(text)
}
