//! Validation of API group `networking.k8s.io`.

use std::net::IpAddr;

use api::json::Fields;
use features::{Change, Gate};
use serde_json::Value;
use validation::field::{Error, Path, Shown};
use validation::format;
use validation::format::Unit;

use crate::common::Errors;
use crate::common::annotations::OLD_INGRESS_CLASS;
use crate::common::{checks, cidr, selector};

const PATH_TYPES: [&str; 3] = ["Exact", "ImplementationSpecific", "Prefix"];
const CONTROLLER_CHARACTERS_MAX: usize = 250;

/// Upstream: `ValidateIngressCreate`.
pub(super) fn validate_ingress_create(errors: &mut Errors, ingress: &Value) {
    validate_ingress(errors, ingress);
    let annotation = ingress.member("metadata").member("annotations").member(OLD_INGRESS_CLASS);
    let class = ingress.member("spec").member("ingressClassName");
    if let Some(text) = annotation.as_str().filter(|_| !class.is_null() && class != annotation) {
        let detail = "must match `ingressClassName` when both are specified";
        errors.push(Error::invalid(
            &Path::new("annotations").child(OLD_INGRESS_CLASS),
            text,
            detail,
        ));
    }
}

/// The checks shared by create and update. Upstream: `ValidateIngressSpec`.
pub(super) fn validate_ingress(errors: &mut Errors, ingress: &Value) {
    let spec = ingress.member("spec");
    let path = Path::new("spec");
    if spec.is_blank("rules") && !spec.has("defaultBackend") {
        let detail = "either `defaultBackend` or `rules` must be specified";
        errors.push(Error::invalid(&path, Shown::json(spec.member("rules")), detail));
    }
    if spec.has("defaultBackend") {
        let path = path.child("defaultBackend");
        validate_backend(errors, spec.member("defaultBackend"), &path);
    }
    for (index, rule) in spec.items("rules").iter().enumerate() {
        validate_rule(errors, rule, &path.child("rules").index(index));
    }
    for (index, tls) in spec.items("tls").iter().enumerate() {
        validate_tls(errors, tls, &path.child("tls").index(index));
    }
}

fn validate_tls(errors: &mut Errors, tls: &Value, path: &Path) {
    for (index, host) in tls.items("hosts").iter().filter_map(Value::as_str).enumerate() {
        let path = path.child("hosts").index(index);
        if host.contains('*') {
            validate_wildcard(errors, host, &path);
        } else {
            checks::subdomain(errors, &path, host);
        }
    }
}

/// Validates a `TypedLocalObjectReference`.
fn validate_reference(errors: &mut Errors, reference: &Value, path: &Path) {
    if reference.has("apiGroup") {
        checks::subdomain(errors, &path.child("apiGroup"), reference.text("apiGroup"));
    }
    for field in ["kind", "name"] {
        if checks::required(errors, reference, path, field) {
            checks::path_segment(errors, reference, path, field);
        }
    }
}

fn validate_rule(errors: &mut Errors, rule: &Value, path: &Path) {
    let host = rule.text("host");
    let host_path = path.child("host");
    if !cidr::is_no_address(host) {
        let detail = "must be a DNS name, not an IP address";
        errors.push(Error::invalid(&host_path, host, detail));
    }
    if !host.is_empty() && !host.contains('*') {
        checks::subdomain(errors, &host_path, host);
    } else if !host.is_empty() {
        validate_wildcard(errors, host, &host_path);
    }

    let http = rule.member("http");
    if http.is_null() {
        return;
    }
    let path = path.child("http").child("paths");
    if http.is_blank("paths") {
        errors.push(Error::required(&path, ""));
    }
    for (index, item) in http.items("paths").iter().enumerate() {
        validate_path(errors, item, &path.index(index));
    }
}

fn validate_wildcard(errors: &mut Errors, host: &str, path: &Path) {
    let rest = host.strip_prefix("*.");
    if rest.is_none_or(|rest| !format::dns_subdomain(rest, Unit::Characters).is_empty()) {
        let detail = "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS \
            subdomain, which must consist of lower case alphanumeric characters, '-' or '.' and end \
            with an alphanumeric character (e.g. '*.example.com', regex used for validation is \
            '\\*\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
        errors.push(Error::invalid(path, host, detail));
    }
}

fn validate_path(errors: &mut Errors, item: &Value, path: &Path) {
    let text = item.text("path");
    let type_path = path.child("pathType");
    let absolute = text.starts_with('/');
    let relative = match item.text("pathType") {
        "" if !item.has("pathType") => {
            errors.push(Error::required(&type_path, "pathType must be specified"));
            return;
        }
        "Exact" | "Prefix" => !absolute,
        "ImplementationSpecific" => !text.is_empty() && !absolute,
        other => {
            errors.push(Error::not_supported(&type_path, Shown::json(&other), &PATH_TYPES));
            false
        }
    };
    if relative {
        errors.push(Error::invalid(&path.child("path"), text, "must be an absolute path"));
    }

    if matches!(item.text("pathType"), "Exact" | "Prefix") {
        let inside =
            ["//", "/./", "/../", "%2f", "%2F"].into_iter().filter(|part| text.contains(part));
        let ends = ["/..", "/."].into_iter().filter(|end| text.ends_with(end));
        let details = inside
            .map(|part| format!("must not contain '{part}'"))
            .chain(ends.map(|end| format!("cannot end with '{end}'")));
        errors.push_invalid(&path.child("path"), text, details.collect());
    }

    validate_backend(errors, item.member("backend"), &path.child("backend"));
}

fn validate_backend(errors: &mut Errors, backend: &Value, path: &Path) {
    match (backend.has("service"), backend.has("resource")) {
        (true, true) => {
            let detail = "cannot set both resource and service backends";
            errors.push(Error::invalid(path, "", detail));
        }
        (false, true) => {
            validate_reference(errors, backend.member("resource"), &path.child("resource"));
        }
        (true, false) => validate_service(errors, backend.member("service"), path),
        (false, false) => {
            errors.push(Error::invalid(path, "", "resource or service backend is required"));
        }
    }
}

fn validate_service(errors: &mut Errors, service: &Value, backend: &Path) {
    let path = backend.child("service");
    if checks::required(errors, service, &path, "name") {
        let name = service.text("name");
        let path = path.child("name");
        if errors.features.on(Gate::RelaxedServiceNameValidation) {
            checks::label(errors, &path, name);
        } else {
            errors.push_invalid(&path, name, checks::dns_1035_label(name));
        }
    }

    let port = service.member("port");
    let path = path.child("port");
    let name = port.text("name");
    let number = port.int("number").unwrap_or(0);
    match (name.is_empty(), number) {
        (true, 0) => errors.push(Error::required(backend, "port name or number is required")),
        (true, number) => checks::port_number(errors, &path.child("number"), number),
        (false, 0) => {
            errors.push_invalid(&path.child("name"), name, checks::port_name(name));
        }
        (false, _) => {
            errors.push(Error::invalid(backend, "", "cannot set both port name & port number"));
        }
    }
}

/// Upstream: `ValidateIngressClass`.
pub(super) fn validate_ingress_class(errors: &mut Errors, class: &Value) {
    let spec = class.member("spec");
    let path = Path::new("spec");
    let controller = spec.text("controller");
    let controller_path = path.child("controller");
    if controller.len() > CONTROLLER_CHARACTERS_MAX {
        errors.push(Error::too_long(&controller_path, CONTROLLER_CHARACTERS_MAX));
    }
    domain_prefixed(errors, controller, &controller_path);

    let parameters = spec.member("parameters");
    let path = path.child("parameters");
    if parameters.is_null() {
        return;
    }

    if parameters.has("apiGroup") {
        checks::subdomain(errors, &path.child("apiGroup"), parameters.text("apiGroup"));
    }
    for field in ["kind", "name"].into_iter().filter(|field| !parameters.is_blank(field)) {
        checks::path_segment(errors, parameters, &path, field);
    }
    validate_scope(errors, parameters, &path);

    // A missing `kind` or `name` is reported last, because kube-apiserver finds it with a
    // validation tag, and tags run after the other rules.
    for field in ["kind", "name"] {
        checks::required(errors, parameters, &path, field);
    }
}

fn validate_scope(errors: &mut Errors, parameters: &Value, path: &Path) {
    let namespace = path.child("namespace");
    match (parameters.text("scope"), parameters.has("namespace")) {
        ("Namespace", false) => {
            let detail = "`parameters.scope` is set to 'Namespace'";
            errors.push(Error::required(&namespace, detail));
        }
        ("Namespace", true) => checks::label(errors, &namespace, parameters.text("namespace")),
        ("Cluster", true) => {
            let detail = "`parameters.scope` is set to 'Cluster'";
            errors.push(Error::forbidden(&namespace, detail));
        }
        ("Cluster", false) => {}
        (scope, _) => {
            let known = ["Cluster", "Namespace"];
            let path = path.child("scope");
            errors.push(Error::not_supported(&path, Shown::json(&scope), &known));
        }
    }
}

/// Requires the form `acme.io/foo`. Upstream: `IsDomainPrefixedPath`.
pub(crate) fn domain_prefixed(errors: &mut Errors, text: &str, path: &Path) {
    if text.is_empty() {
        errors.push(Error::required(path, ""));
        return;
    }
    match text.split_once('/') {
        Some((domain, rest)) if !domain.is_empty() && !rest.is_empty() => {
            checks::subdomain(errors, path, domain);
            if !rest
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:".contains(&byte))
            {
                let detail = r"Invalid path (regex used for validation is '[A-Za-z0-9/\-._~%!$&'()*+,;=:]+')";
                errors.push(Error::invalid(path, rest, detail));
            }
        }
        _ => {
            let detail = "must be a domain-prefixed path (such as \"acme.io/foo\")";
            errors.push(Error::invalid(path, text, detail));
        }
    }
}

/// Upstream: `ValidateIngressClassUpdate`.
pub(super) fn validate_ingress_class_update(errors: &mut Errors, class: &Value, old: &Value) {
    let controller = class.member("spec").text("controller");
    if controller != old.member("spec").text("controller") {
        errors.push(
            Error::invalid(&"spec.controller", controller, checks::IMMUTABLE)
                .with_origin("immutable"),
        );
    }
    validate_ingress_class(errors, class);
}

/// Upstream: `ValidateNetworkPolicySpec`.
pub(super) fn validate_network_policy(errors: &mut Errors, policy: &Value) {
    let spec = policy.member("spec");
    let path = Path::new("spec");
    selector::validate(errors, spec.member("podSelector"), &path.child("podSelector"));
    for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
        for (index, rule) in spec.items(direction).iter().enumerate() {
            let path = path.child(direction).index(index);
            for (index, port) in rule.items("ports").iter().enumerate() {
                validate_policy_port(errors, port, &path.child("ports").index(index));
            }
            for (index, peer) in rule.items(peers).iter().enumerate() {
                validate_peer(errors, peer, &path.child(peers).index(index));
            }
        }
    }
    validate_policy_types(errors, spec, &path.child("policyTypes"));
    require_ip_block_cidrs(errors, spec, &path);
}

fn validate_policy_types(errors: &mut Errors, spec: &Value, path: &Path) {
    let types = spec.items("policyTypes");
    if types.len() > 2 {
        let detail = "may not specify more than two policyTypes";
        errors.push(Error::invalid(path, Shown::json(&types), detail));
        return;
    }
    for (index, each) in types.iter().enumerate() {
        if each != "Ingress" && each != "Egress" {
            let known = ["Ingress", "Egress"];
            errors.push(Error::not_supported(&path.index(index), Shown::json(each), &known));
        }
    }
}

fn validate_policy_port(errors: &mut Errors, port: &Value, path: &Path) {
    checks::one_of_if_any(errors, port, path, "protocol", &["TCP", "UDP", "SCTP"]);
    let first = port.member("port");
    let last = port.int("endPort");
    let last_path = path.child("endPort");
    let without = |kind: &str| format!("may not be specified when `port` is {kind}");

    match (first, last) {
        (Value::Null, Some(last)) => {
            errors.push(Error::invalid(&last_path, last, without("not specified")));
        }
        (Value::String(_), Some(last)) => {
            errors.push(Error::invalid(&last_path, last, without("non-numeric")));
        }
        _ => {}
    }

    if !first.is_null() {
        checks::port(errors, &path.child("port"), first);
    }
    if let (Some(first), Some(last)) = (first.as_i64(), last) {
        if last < first {
            let shown = if errors.features.has(Change::EndPortValue) { last } else { first };
            errors.push(Error::invalid(
                &last_path,
                shown,
                "must be greater than or equal to `port`",
            ));
        }
        checks::port_number(errors, &last_path, last);
    }
}

fn validate_peer(errors: &mut Errors, peer: &Value, path: &Path) {
    let fields = ["podSelector", "namespaceSelector"];
    let selected = fields.iter().filter(|field| peer.has(field)).count();
    for field in fields {
        selector::validate(errors, peer.member(field), &path.child(field));
    }
    let block = peer.member("ipBlock");
    let block_path = path.child("ipBlock");
    if !block.is_blank("cidr") {
        validate_block(errors, block, &block_path);
    }
    if selected == 0 && !peer.has("ipBlock") {
        errors.push(Error::required(path, "must specify a peer"));
    } else if selected > 0 && peer.has("ipBlock") {
        let detail = "may not specify both ipBlock and another peer";
        errors.push(Error::forbidden(path, detail));
    }
}

/// Requires `cidr` in each `ipBlock`. This runs last, because kube-apiserver checks the field with
/// a validation tag, and tags run after the other rules.
fn require_ip_block_cidrs(errors: &mut Errors, spec: &Value, path: &Path) {
    for (direction, peers) in [("ingress", "from"), ("egress", "to")] {
        for (index, rule) in spec.items(direction).iter().enumerate() {
            let path = path.child(direction).index(index).child(peers);
            for (index, peer) in rule.items(peers).iter().enumerate() {
                if peer.has("ipBlock") {
                    let path = path.index(index).child("ipBlock");
                    checks::required(errors, peer.member("ipBlock"), &path, "cidr");
                }
            }
        }
    }
}

fn validate_block(errors: &mut Errors, block: &Value, path: &Path) {
    checks::network(errors, &path.child("cidr"), block.text("cidr"));
    let Some(outer) = cidr::lenient_network(block.text("cidr")) else { return };
    for (index, except) in block.items("except").iter().filter_map(Value::as_str).enumerate() {
        let path = path.child("except").index(index);
        checks::network(errors, &path, except);
        let Some(inner) = cidr::lenient_network(except) else { continue };
        if !cidr::is_strict_subset(inner, outer) {
            errors.push(Error::invalid(&path, except, "must be a strict subset of `cidr`"));
        }
    }
}

/// Upstream: `ValidateServiceCIDR`.
pub(super) fn validate_service_cidr(errors: &mut Errors, object: &Value) {
    let path = Path::new("spec").child("cidrs");
    let cidrs = object.member("spec").items("cidrs");
    if cidrs.is_empty() {
        errors.push(Error::required(&path, "at least one CIDR required"));
        return;
    }
    if cidrs.len() > 2 {
        let shown = Shown::json(&serde_json::json!({ "CIDRs": cidrs }));
        errors.push(Error::invalid(&path, shown, "may only hold up to 2 values"));
        return;
    }

    for (index, cidr) in cidrs.iter().enumerate() {
        let cidr = cidr.as_text();
        if let Err(why) = cidr::canonical(cidr) {
            errors.push(Error::invalid(&path.index(index), cidr, why));
        }
    }

    let families: Vec<_> = cidrs.iter().map(|cidr| cidr::family(cidr.as_text())).collect();
    if let [Some(first), Some(second)] = families[..]
        && first == second
    {
        let why = "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and \
                   2001:db8::/64";
        errors.push(Error::invalid(&path, Shown::json(&cidrs), why));
    }
}

/// Only allows adding a CIDR of the other IP family. Upstream: `ValidateServiceCIDRUpdate`.
pub(super) fn validate_service_cidr_update(errors: &mut Errors, object: &Value, old: &Value) {
    let path = Path::new("spec").child("cidrs");
    let cidrs = object.member("spec").items("cidrs");
    let old_cidrs = old.member("spec").items("cidrs");
    let gains_one = (old_cidrs.len(), cidrs.len()) == (1, 2);
    if old_cidrs.len() != cidrs.len() && !gains_one {
        errors.push(Error::invalid(
            &path,
            Shown::json(object.member("spec").member("cidrs")),
            checks::IMMUTABLE,
        ));
        return;
    }
    for (index, (now, before)) in cidrs.iter().zip(old_cidrs).enumerate() {
        if now != before {
            let now = now.as_text();
            errors.push(Error::invalid(&path.index(index), now, checks::IMMUTABLE));
        }
    }
    if gains_one {
        validate_service_cidr(errors, object);
    }
}

/// The name must be an IP address in canonical form. Upstream: `ValidateIPAddress`.
pub(super) fn validate_address(errors: &mut Errors, object: &Value) {
    address_name(errors, object, "generateName");
    address_name(errors, object, "name");

    let spec = object.member("spec");
    let path = Path::new("spec").child("parentRef");
    if !spec.has("parentRef") {
        errors.push(Error::required(&path, ""));
        return;
    }
    let parent = spec.member("parentRef");
    if !parent.is_blank("group") {
        checks::subdomain(errors, &path.child("group"), parent.text("group"));
    }
    for field in ["resource", "name", "namespace"] {
        checks::path_segment(errors, parent, &path, field);
    }
    for field in ["resource", "name"] {
        checks::required(errors, parent, &path, field);
    }
}

fn address_name(errors: &mut Errors, object: &Value, field: &str) {
    let name = object.member("metadata").text(field);
    let detail = match name.parse::<IpAddr>() {
        Err(_) if name.is_empty() => return,
        Err(_) => "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)",
        Ok(IpAddr::V6(address)) if address.to_ipv4_mapped().is_some() => cidr::MAPPED,
        Ok(address) if address.to_string() != name => "must be a valid address in canonical format",
        Ok(_) => return,
    };
    errors.push(Error::invalid(&Path::new("metadata").child(field), name, detail));
}

/// `spec.parentRef` is immutable. Upstream: `ValidateIPAddressUpdate`.
pub(super) fn validate_address_update(errors: &mut Errors, object: &Value, old: &Value) {
    validate_address(errors, object);
    let path = Path::new("spec");
    let parent = ("parentRef", "ParentReference");
    checks::immutable_of_type(errors, object.member("spec"), old.member("spec"), &path, parent);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages_of;

    #[test]
    fn an_ingress_needs_a_default_backend_or_valid_rules() {
        assert_eq!(
            messages_of(validate_ingress_create, &json!({"spec": {}})),
            ["spec: Invalid value: null: either `defaultBackend` or `rules` must be specified"]
        );
        let paths = json!([{"path": "x", "pathType": "Prefix", "backend": {"service": {"name": "s",
            "port": {}}}}]);
        let rules = json!([{"host": "1.2.3.4", "http": {"paths": paths}}]);
        assert_eq!(
            messages_of(validate_ingress_create, &json!({"spec": {"rules": rules}})),
            [
                "spec.rules[0].host: Invalid value: \"1.2.3.4\": must be a DNS name, not an IP address",
                "spec.rules[0].http.paths[0].path: Invalid value: \"x\": must be an absolute path",
                "spec.rules[0].http.paths[0].backend: Required value: port name or number is required",
            ]
        );
    }

    #[test]
    fn a_peer_needs_either_selectors_or_an_ip_block() {
        let rule = json!({"from": [{}, {"podSelector": {}, "ipBlock": {"cidr": "10.0.0.0/8"}}]});
        assert_eq!(
            messages_of(validate_network_policy, &json!({"spec": {"ingress": [rule]}})),
            [
                "spec.ingress[0].from[0]: Required value: must specify a peer",
                "spec.ingress[0].from[1]: Forbidden: may not specify both ipBlock and another peer",
            ]
        );
    }

    #[test]
    fn an_ip_address_name_must_be_canonical() {
        let address = |name: &str| json!({"metadata": {"name": name}, "spec": {"parentRef": {"resource": "r", "name": "n"}}});
        assert!(messages_of(validate_address, &address("10.0.0.1")).is_empty());
        assert_eq!(
            messages_of(validate_address, &address("FD00::1")),
            [
                "metadata.name: Invalid value: \"FD00::1\": must be a valid address in canonical format"
            ]
        );
    }

    #[test]
    fn the_controller_must_be_domain_prefixed() {
        assert_eq!(
            messages_of(validate_ingress_class, &json!({"spec": {"controller": "x"}})),
            ["spec.controller: Invalid value: \"x\": must be a domain-prefixed path (such as \
              \"acme.io/foo\")"]
        );
    }
}
