//! Checks of the settings at startup, which give an error or a warning. They are separate from flag
//! parsing, because a command line that a released version parses must keep parsing.

use std::path::Path;

use controllers::system_objects::may_be_endpoint;
use features::{Availability, Gate};
use http::{HeaderValue, Uri};
use registry::resources::Resources;

use crate::config::{EtcdRole, IssuerFlags, Settings};
use crate::files::egress;
use crate::flags;

/// Returns an error for settings that the server must not start with, and logs warnings about flags
/// that are ignored or that kube-apiserver reads differently.
pub fn check_flags(settings: &Settings) -> Result<(), String> {
    check_without_effect(settings)?;
    check_gates(settings)?;
    check_address_family(settings)?;
    strict_transport_security(settings)?;
    check_jwks_uri(settings)?;
    for flag in &settings.with_leading_zero {
        tracing::warn!(
            "--{flag}: a number with a leading zero is decimal here, but octal in kube-apiserver"
        );
    }
    Ok(())
}

/// Rejects unsupported flags that must not be ignored, and warns about the flags that are ignored.
fn check_without_effect(settings: &Settings) -> Result<(), String> {
    for flag in &settings.without_effect {
        match cause(flag, settings) {
            Some(cause) => return Err(format!("--{flag}: {cause}")),
            None if settings.storage.etcd_if(EtcdRole::stub_keeps_objects).is_some()
                && matches!(*flag, "etcd-servers" | "etcd-prefix") => {}
            None if *flag == "min-compatibility-version" => {
                tracing::warn!(
                    "--{flag} changes only the defaults of feature gates here, and takes no \
                     CEL functions or formats away"
                );
            }
            None if flags::needs_etcd(flag) => {
                tracing::warn!("--{flag} does nothing without --storage-backend=etcd");
            }
            None => tracing::warn!("--{flag} is accepted for compatibility and does nothing"),
        }
    }
    Ok(())
}

/// The unsupported flag for which [`check_flags`] fails, if there is one.
#[must_use]
pub fn refused_flag(settings: &Settings) -> Option<&'static str> {
    settings.without_effect.iter().copied().find(|flag| cause(flag, settings).is_some())
}

/// Returns why a flag in `Settings::without_effect` fails startup, or `None` if it can be ignored.
/// Startup fails for flags that are unsafe to ignore, such as those that control access, auditing
/// or where traffic goes.
pub fn cause(flag: &str, settings: &Settings) -> Option<String> {
    let cause = match flag {
        "authorization-policy-file" => "the authorization mode ABAC is not supported",
        "authorization-webhook-config-file" => "it needs the mode Webhook in --authorization-mode",
        "egress-selector-config-file" => return egress_cause(settings.egress_selectors.as_deref()),
        "encryption-provider-config-automatic-reload" => "it needs --encryption-provider-config",
        "etcd-servers-overrides" if settings.storage.etcd().is_some() => {
            "storing resources in another etcd is not supported"
        }
        "kubernetes-service-node-port" => "a node port for the Service kubernetes is not supported",
        "service-account-signing-endpoint" => "an external signer of tokens is not supported",
        "tls-curve-preferences" => "choosing the key exchanges is not supported",
        "tls-sni-cert-key" => "choosing a certificate by the server's name is not supported",
        "tracing-config-file" => "exporting traces is not supported",
        _ => return None,
    };
    Some(cause.to_owned())
}

fn egress_cause(file: Option<&Path>) -> Option<String> {
    let rule = "egress selectors are not supported; the file must be valid, and every \
        proxyProtocol in it Direct";
    match file {
        Some(file) => egress::check_direct(file).err().map(|why| format!("{rule}: {why}")),
        None => Some(rule.to_owned()),
    }
}

/// Warns about combinations of settings with which kube-apiserver would not start. They are not
/// errors, because released versions accept them.
pub fn warn_of_unmet_dependencies(settings: &Settings) {
    if settings.generic.priority_and_fairness
        && !settings.generic.runtime_config.serves(api::flowcontrol::GROUP, "v1", true)
    {
        tracing::warn!(
            "kube-apiserver would not start: --runtime-config disables flowcontrol.apiserver.k8s.io/v1, \
             which conflicts with --enable-priority-and-fairness=true"
        );
    }

    if !settings.generic.runtime_config.serves("", "v1", true) {
        tracing::warn!(
            "kube-apiserver would not start: --runtime-config disables the core group; add api/v1=true"
        );
    }

    let uid_headers =
        settings.authentication.front_proxy.as_ref().map(|flags| &flags.proxy.uid_headers);
    let is_standard = |header: &String| header.eq_ignore_ascii_case("X-Remote-Uid");
    if uid_headers.is_some_and(|headers| !headers.is_empty() && !headers.iter().any(is_standard)) {
        tracing::warn!(
            "kube-apiserver would not start: --requestheader-uid-headers lacks X-Remote-Uid"
        );
    }

    for (gate, needed) in settings.features.unmet_dependencies() {
        tracing::warn!(
            "kube-apiserver would not start: the feature gate {gate} is on and needs {needed}, which is off"
        );
    }

    warn_of_unserved_mutating_policies(settings);
}

/// Warns if the MutatingAdmissionPolicy plugin is enabled but its API version is not served. In
/// kube-apiserver, the plugin would wait forever for its list of policies.
fn warn_of_unserved_mutating_policies(settings: &Settings) {
    const GROUP: &str = "admissionregistration.k8s.io";
    const POLICIES: &str = "mutatingadmissionpolicies";
    let features = settings.features;
    let enabled = &settings.generic.runtime_config;
    let version = ["v1", "v1beta1"]
        .into_iter()
        .find(|version| features.availability(GROUP, version, POLICIES) != Availability::Absent)
        .unwrap_or("v1alpha1");

    let is_enabled_by_name =
        || Resources::built_in(features, enabled).find(GROUP, version, POLICIES).is_some();

    if features.on(Gate::MutatingAdmissionPolicy)
        && settings.admission.options.plugins.has("MutatingAdmissionPolicy")
        && !enabled.serves(GROUP, version, version == "v1")
        && !is_enabled_by_name()
    {
        tracing::warn!(
            "kube-apiserver would not start: the feature gate MutatingAdmissionPolicy is on and \
             needs --runtime-config={GROUP}/{version}=true"
        );
    }
}

/// Checks that this server supports the given `--feature-gates` and `--runtime-config`, and rejects
/// flags whose feature gate is off.
fn check_gates(settings: &Settings) -> Result<(), String> {
    let features = settings.features;
    for gate in features.without_effect().map_err(|error| error.to_string())? {
        tracing::warn!("the feature gate {gate} is set and {}", gate.remaining_effect());
    }
    if let Some(key) = settings.generic.runtime_config.unsupported() {
        return Err(format!("--runtime-config {key}=false: it cannot be disabled here"));
    }

    let has_uid_headers = settings
        .authentication
        .front_proxy
        .as_ref()
        .is_some_and(|flags| !flags.proxy.uid_headers.is_empty());
    for (flag, is_set, gate) in [
        ("requestheader-uid-headers", has_uid_headers, Gate::RemoteRequestHeaderUID),
        (
            "authentication-config",
            matches!(settings.authentication.issuers, IssuerFlags::File(_)),
            Gate::StructuredAuthenticationConfiguration,
        ),
    ] {
        if is_set && !features.on(gate) {
            return Err(format!("--{flag} requires the \"{gate}\" feature to be enabled"));
        }
    }
    Ok(())
}

/// Rejects an advertised address whose IP family differs from that of the first Service CIDR,
/// because pods could not reach the server through the Service `kubernetes`. An address that never
/// becomes an endpoint, such as a loopback address, is accepted.
fn check_address_family(settings: &Settings) -> Result<(), String> {
    let bound = settings.cluster_mode.is_some().then_some(settings.serving.bind_address);
    let address =
        settings.generic.advertise_address.or(bound).map(|address| address.to_canonical());
    let address =
        address.filter(|address| settings.generic.keeps_endpoints && may_be_endpoint(address));
    match address.zip(settings.generic.service_networks.first()) {
        Some((address, network)) if address.is_ipv4() != network.first().is_ipv4() => Err(format!(
            "service IP family \"{network}\" must match public address family \"{address}\": \
             change --advertise-address or the first --service-cluster-ip-range"
        )),
        _ => Ok(()),
    }
}

/// Validates the directives and builds the `Strict-Transport-Security` header; `None` if there are
/// no directives.
pub fn strict_transport_security(settings: &Settings) -> Result<Option<HeaderValue>, String> {
    let directives = &settings.serving.strict_transport_security;
    let is_known = |directive: &String| {
        ["includeSubDomains", "preload"].contains(&&**directive)
            || directive.starts_with("max-age=")
    };
    match HeaderValue::from_bytes(directives.join("; ").as_bytes()) {
        Ok(value) if directives.iter().all(is_known) => {
            Ok((!directives.is_empty()).then_some(value))
        }
        _ => Err("--strict-transport-security-directives invalid, allowed values: \
                  max-age=expireTime, includeSubDomains, preload"
            .to_owned()),
    }
}

/// Validates `--service-account-jwks-uri`.
fn check_jwks_uri(settings: &Settings) -> Result<(), String> {
    match settings.authentication.jwks_uri.as_deref() {
        Some(uri) if !uri.parse().is_ok_and(|uri: Uri| uri.scheme_str() == Some("https")) => {
            Err(format!("service-account-jwks-uri requires https scheme, parsed as: {uri}"))
        }
        _ => Ok(()),
    }
}
