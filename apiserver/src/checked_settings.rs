//! Checks of settings that fail startup. They are not parse errors, because released command lines
//! must keep parsing.

use features::Gate;
use http::{HeaderValue, Uri};

use crate::config::{Config, IssuerFlags, Settings};
use crate::flags::unsupported;

/// Rejects unsupported flags that must not be ignored, and warns about the others.
pub(crate) fn check_without_effect(settings: &Settings) -> Result<(), String> {
    for flag in &settings.config.without_effect {
        match unsupported::cause(flag, settings) {
            Some(cause) => return Err(format!("--{flag}: {cause}")),
            None => tracing::warn!("--{flag} is accepted for compatibility and does nothing"),
        }
    }
    Ok(())
}

/// Does the same for feature gates and API versions, and rejects the flags whose gate is off.
pub(crate) fn check_gates(config: &Config) -> Result<(), String> {
    let features = config.features();
    for gate in features.without_effect().map_err(|error| error.to_string())? {
        tracing::warn!("the feature gate {gate} is set and has no effect here");
    }
    if let Some(key) = config.runtime_config.unsupported() {
        return Err(format!("--runtime-config {key}=false: it cannot be disabled here"));
    }
    let has_uid_headers =
        config.front_proxy.as_ref().is_some_and(|flags| !flags.proxy.uid_headers.is_empty());
    for (flag, is_set, gate) in [
        ("requestheader-uid-headers", has_uid_headers, Gate::RemoteRequestHeaderUID),
        (
            "authentication-config",
            matches!(config.issuers, IssuerFlags::File(_)),
            Gate::StructuredAuthenticationConfiguration,
        ),
    ] {
        if is_set && !features.on(gate) {
            return Err(format!("--{flag} requires the \"{gate}\" feature to be enabled"));
        }
    }
    Ok(())
}

/// The value of the header `Strict-Transport-Security`.
pub(crate) fn strict_transport_security(
    settings: &Settings,
) -> Result<Option<HeaderValue>, String> {
    let directives = &settings.strict_transport_security;
    let is_known = |directive: &String| {
        ["includeSubDomains", "preload"].contains(&&**directive)
            || directive.starts_with("max-age=")
    };
    match directives.join("; ").parse() {
        Ok(value) if directives.iter().all(is_known) => {
            Ok((!directives.is_empty()).then_some(value))
        }
        _ => Err("--strict-transport-security-directives invalid, allowed values: \
                  max-age=expireTime, includeSubDomains, preload"
            .to_owned()),
    }
}

/// Validates `--service-account-jwks-uri`.
pub(crate) fn check_jwks_uri(settings: &Settings) -> Result<(), String> {
    match settings.jwks_uri.as_deref() {
        Some(uri) if !uri.parse().is_ok_and(|uri: Uri| uri.scheme_str() == Some("https")) => {
            Err(format!("service-account-jwks-uri requires https scheme, parsed as: {uri}"))
        }
        _ => Ok(()),
    }
}
