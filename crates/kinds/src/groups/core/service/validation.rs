//! Validation of Services.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Detail, Error, Path, Shown};

use crate::common::Errors;
use crate::common::checks;
use crate::services::family_of;

const TYPES: [&str; 4] = ["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"];
const AFFINITY_SECONDS_MAX: i64 = 86_400;
const TOPOLOGY_MODE: &str = "service.kubernetes.io/topology-mode";
const TOPOLOGY_HINTS: &str = "service.kubernetes.io/topology-aware-hints";
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// Upstream: `ValidateServiceCreate`.
pub(super) fn validate_service(errors: &mut Errors, service: &Value) {
    let annotations = service.member("metadata").member("annotations");
    if annotations.has(TOPOLOGY_MODE)
        && annotations.has(TOPOLOGY_HINTS)
        && annotations.member(TOPOLOGY_MODE) != annotations.member(TOPOLOGY_HINTS)
    {
        let path = Path::new("metadata").child("annotations").key(TOPOLOGY_MODE);
        let detail = format!("must match annotations[{TOPOLOGY_HINTS}] when both are specified");
        errors.push(Error::invalid(&path, annotations.text(TOPOLOGY_MODE), detail));
    }
    validate(errors, service.member("spec"), annotations, &Path::new("spec"));
}

/// Upstream: `ValidateServiceUpdate`.
pub(super) fn validate_service_update(errors: &mut Errors, service: &Value, old: &Value) {
    let spec = service.member("spec");
    let before = old.member("spec");
    let path = Path::new("spec");

    let external = |spec: &Value| spec.text("type") == "ExternalName";
    if !external(spec) && !external(before) {
        for field in ["clusterIPs"].into_iter().chain((!is_headless(spec)).then_some("ipFamilies"))
        {
            let first = |spec: &Value| spec.items(field).first().cloned();
            if first(before).is_some() && first(spec).is_some() && first(spec) != first(before) {
                let shown = Shown::json(spec.member(field));
                let path = path.child(field).index(0);
                errors.push(Error::invalid(&path, shown, "may not change once set"));
            }
        }
    }

    let are_balancers = [spec, before].iter().all(|spec| spec.text("type") == "LoadBalancer");
    let class = spec.member("loadBalancerClass");
    if are_balancers && class != before.member("loadBalancerClass") {
        errors.push(Error::invalid(
            &path.child("loadBalancerClass"),
            Shown::json(class),
            "may not change once set",
        ));
    }

    let ports = [spec, before].map(|spec| spec.int("healthCheckNodePort"));
    let are_local = [spec, before].iter().all(|spec| spec.text("externalTrafficPolicy") == "Local");
    if are_balancers && are_local && matches!(ports, [Some(now), Some(had)] if now != had) {
        errors.push(Error::forbidden(&path.child("healthCheckNodePort"), checks::IMMUTABLE));
    }

    validate_service(errors, service);
}

/// Validates a Service that is created through its `status` subresource. No cluster IPs or node
/// ports have been allocated for it.
pub(super) fn validate_unallocated_service(errors: &mut Errors, service: &Value) {
    validate_service(errors, service);
    let spec = service.member("spec");
    if super::defaults::needs_health_check(spec) && !spec.has("healthCheckNodePort") {
        errors.push(Error::required(&"spec.healthCheckNodePort", ""));
    }
}

pub(crate) fn is_headless(spec: &Value) -> bool {
    spec.items("clusterIPs").first().is_some_and(|first| first == "None")
}

fn validate(errors: &mut Errors, spec: &Value, annotations: &Value, path: &Path) {
    let kind = spec.text("type");
    let headless = is_headless(spec);
    if spec.is_blank("ports") && !headless && kind != "ExternalName" {
        errors.push(Error::required(&path.child("ports"), ""));
    }

    validate_type(errors, spec, path);
    validate_ports(errors, spec, &path.child("ports"));
    checks::labels(errors, spec, path, "selector");
    validate_affinity(errors, spec, path);
    if kind != "ExternalName" {
        validate_addresses(errors, spec, path);
    }

    for (index, address) in spec.items("externalIPs").iter().enumerate() {
        let path = path.child("externalIPs").index(index);
        let text = address.as_text();
        if let Some(address) = checks::address(errors, &path, text) {
            checks::reachable(errors, &path, text, address);
        }
    }

    checks::one_of(errors, spec, path, "type", &TYPES);
    validate_node_ports(errors, spec, path);
    validate_source_ranges(errors, spec, annotations, path);
    validate_policies(errors, spec, path);
}

fn validate_type(errors: &mut Errors, spec: &Value, path: &Path) {
    let kind = spec.text("type");
    match kind {
        "LoadBalancer" | "NodePort" => not_headless(errors, spec, path),
        "ExternalName" => {
            for field in ["clusterIPs", "ipFamilies", "ipFamilyPolicy"] {
                if !spec.is_blank(field) || spec.member(field) == "" {
                    let detail = "may not be set for ExternalName services";
                    errors.push(Error::forbidden(&path.child(field), detail));
                }
            }
            let name = spec.text("externalName");
            let path = path.child("externalName");
            match name.strip_suffix('.').unwrap_or(name) {
                "" => errors.push(Error::required(&path, "")),
                name => checks::subdomain(errors, &path, name),
            }
        }
        _ => {}
    }
}

fn validate_health_check_node_port(errors: &mut Errors, spec: &Value, path: &Path) {
    let load_balancer = spec.text("type") == "LoadBalancer";
    let local = load_balancer && spec.text("externalTrafficPolicy") == "Local";
    let Some(port) = spec.int("healthCheckNodePort").filter(|port| *port != 0) else { return };
    if local {
        checks::port_number(errors, &path.child("healthCheckNodePort"), port);
    } else {
        let detail = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is \
            'Local'";
        errors.push(Error::invalid(&path.child("healthCheckNodePort"), port, detail));
    }
}

/// Validates `loadBalancerSourceRanges` or, if that is empty, the equivalent annotation.
/// kube-apiserver capitalizes the field's name in error paths.
fn validate_source_ranges(errors: &mut Errors, spec: &Value, annotations: &Value, path: &Path) {
    let (path, ranges): (Path, Vec<(Path, &str)>) = if !spec.is_blank("loadBalancerSourceRanges") {
        let path = path.child("LoadBalancerSourceRanges");
        let ranges = checks::strings(spec, "loadBalancerSourceRanges");
        (path.clone(), ranges.map(|(index, range)| (path.index(index), range)).collect())
    } else if let Some(list) = annotations.member(SOURCE_RANGES).as_str() {
        let path = Path::new("metadata").child("annotations").key(SOURCE_RANGES);
        let ranges = list.split(',').filter(|_| !list.trim().is_empty());
        (path.clone(), ranges.map(|range| (path.clone(), range)).collect())
    } else {
        return;
    };
    if spec.text("type") != "LoadBalancer" {
        let detail = "may only be used when `type` is 'LoadBalancer'";
        errors.push(Error::forbidden(&path, detail));
    }
    for (path, range) in ranges {
        checks::network(errors, &path, range.trim());
    }
}

fn not_headless(errors: &mut Errors, spec: &Value, path: &Path) {
    if is_headless(spec) {
        let detail = format!("may not be set to 'None' for {} services", spec.text("type"));
        errors.push(Error::invalid(&path.child("clusterIPs").index(0), "None", detail));
    }
}

fn validate_ports(errors: &mut Errors, spec: &Value, path: &Path) {
    let ports = spec.items("ports");
    let mut names = BTreeSet::new();
    for (index, port) in ports.iter().enumerate() {
        let path = path.index(index);
        let name = port.text("name");
        if name.is_empty() {
            if ports.len() > 1 {
                errors.push(Error::required(&path.child("name"), ""));
            }
        } else {
            checks::label(errors, &path.child("name"), name);
            if !names.insert(name) {
                errors.push(Error::duplicate(&path.child("name"), name));
            }
        }
        checks::port_number(errors, &path.child("port"), port.int("port").unwrap_or(0));
        checks::one_of(errors, port, &path, "protocol", &checks::PROTOCOLS);
        checks::port(errors, &path.child("targetPort"), port.member("targetPort"));
    }
}

fn validate_affinity(errors: &mut Errors, spec: &Value, path: &Path) {
    checks::one_of(errors, spec, path, "sessionAffinity", &["ClientIP", "None"]);

    let config = spec.member("sessionAffinityConfig");
    let path = path.child("sessionAffinityConfig");
    match spec.text("sessionAffinity") {
        "ClientIP" => {
            let path = path.child("clientIP").child("timeoutSeconds");
            match config.member("clientIP").int("timeoutSeconds") {
                None => {
                    errors.push(Error::required(&path, "when session affinity type is ClientIP"));
                }
                Some(seconds) if !(1..=AFFINITY_SECONDS_MAX).contains(&seconds) => {
                    let detail =
                        format!("must be greater than 0 and less than {AFFINITY_SECONDS_MAX}");
                    errors.push(Error::invalid(&path, seconds, detail));
                }
                Some(_) => {}
            }
        }
        "None" if !config.is_null() => {
            errors.push(Error::forbidden(&path, "must not be set when session affinity is None"));
        }
        _ => {}
    }
}

/// Upstream: `ValidateServiceClusterIPsRelatedFields`.
pub(crate) fn addresses(spec: &Value) -> validation::field::ErrorList {
    // The default gates demand standard notation, which the allocator needs in every release.
    let mut errors = Errors::new(features::Features::default());
    if spec.text("type") != "ExternalName" {
        validate_addresses(&mut errors, spec, &Path::new("spec"));
    }
    errors.list
}

fn validate_addresses(errors: &mut Errors, spec: &Value, path: &Path) {
    let addresses = spec.items("clusterIPs");
    let first = spec.text("clusterIP");
    let list = path.child("clusterIPs");
    let of_list = |detail: &'static str| Error::invalid(&list, Shown::json(&addresses), detail);

    match (first, addresses.first()) {
        ("", None) => {}
        ("", Some(_)) => {
            errors.push(of_list("must be empty when `clusterIP` is not specified"));
        }
        (_, None) => errors.push(Error::required(&list, "")),
        (first, Some(known)) if known != first => {
            errors.push(of_list("first value must match `clusterIP`"));
        }
        _ => {}
    }

    validate_families(errors, spec, path);
    let before = errors.iter().count();
    for (index, address) in addresses.iter().enumerate() {
        match (index, address.as_text()) {
            (0, "None") if addresses.len() > 1 => {
                errors.push(of_list("'None' must be the first and only value"));
            }
            (0, "None") => {}
            (_, text) => drop(checks::address(errors, &list.index(index), text)),
        }
    }

    let are_addresses = errors.iter().count() == before;
    if addresses.len() > 2 {
        errors.push(of_list("may only hold up to 2 values"));
    }
    if !are_addresses {
        return;
    }

    let families: Vec<_> =
        addresses.iter().map(|address| address.as_str().and_then(family_of)).collect();
    if addresses.len() > 1 && !matches!(families[..], [first, second] if first != second) {
        errors.push(of_list("may specify no more than one IP for each IP family"));
    }

    if is_headless(spec) {
        return;
    }
    let wanted = spec.items("ipFamilies").iter().filter_map(Value::as_str);
    for (index, ((address, family), wanted)) in
        addresses.iter().zip(families).zip(wanted).enumerate()
    {
        if family != Some(wanted) && matches!(wanted, "IPv4" | "IPv6") {
            let detail = Detail::rule(format!(
                "expected an {wanted} value as indicated by `ipFamilies[{index}]`"
            ));
            let shown = address.as_text();
            errors.push(Error::invalid(&list.index(index), shown, detail));
        }
    }
}

fn validate_families(errors: &mut Errors, spec: &Value, path: &Path) {
    let known = ["IPv4", "IPv6"];
    let families = spec.items("ipFamilies");
    for (index, family) in families.iter().enumerate() {
        let path = path.child("ipFamilies").index(index);
        if !known.iter().any(|known| family == known) {
            errors.push(Error::not_supported(&path, Shown::json(family), &known));
        }
        if families[..index].contains(family) {
            errors.push(Error::duplicate(&path, Shown::json(family)));
        }
    }
    let policies = ["PreferDualStack", "RequireDualStack", "SingleStack"];
    checks::one_of_if_any(errors, spec, path, "ipFamilyPolicy", &policies);
}

fn validate_node_ports(errors: &mut Errors, spec: &Value, path: &Path) {
    let mut node_ports = BTreeSet::new();
    let mut ports = BTreeSet::new();
    let internal = spec.text("type") == "ClusterIP";

    for (index, port) in spec.items("ports").iter().enumerate() {
        let path = path.child("ports").index(index);
        let protocol = port.text("protocol");
        let node_port = port.int("nodePort").unwrap_or(0);

        if node_port != 0 {
            if internal {
                let detail = "may not be used when `type` is 'ClusterIP'";
                errors.push(Error::forbidden(&path.child("nodePort"), detail));
            }
            if !node_ports.insert((protocol, node_port)) {
                errors.push(Error::duplicate(&path.child("nodePort"), node_port));
            }
        }

        let number = port.int("port").unwrap_or(0);
        if !ports.insert((protocol, number)) {
            let shown = json!({"Name": "", "Protocol": protocol, "AppProtocol": null, "Port": number,
                "TargetPort": 0, "NodePort": 0});
            errors.push(Error::duplicate(&path, Shown::json(&shown)));
        }
    }
}

fn validate_policies(errors: &mut Errors, spec: &Value, path: &Path) {
    let load_balancer = spec.text("type") == "LoadBalancer";
    let field = "allocateLoadBalancerNodePorts";
    if load_balancer && !spec.has(field) {
        errors.push(Error::required(&path.child(field), ""));
    } else if !load_balancer && spec.has(field) {
        let detail = "may only be used when `type` is 'LoadBalancer'";
        errors.push(Error::forbidden(&path.child(field), detail));
    }

    if !load_balancer && spec.has("loadBalancerClass") {
        let detail = "may only be used when `type` is 'LoadBalancer'";
        errors.push(Error::forbidden(&path.child("loadBalancerClass"), detail));
    } else if let Some(class) = spec.member("loadBalancerClass").as_str() {
        checks::qualified_name(errors, &path.child("loadBalancerClass"), class);
    }

    let field = "externalTrafficPolicy";
    let external = load_balancer
        || spec.text("type") == "NodePort"
        || (spec.text("type") == "ClusterIP" && !spec.is_blank("externalIPs"));
    if external {
        checks::one_of(errors, spec, path, field, &["Cluster", "Local"]);
    } else if !spec.is_blank(field) {
        let detail = "may only be set for externally-accessible services";
        let shown = Shown::json(spec.member(field));
        errors.push(Error::invalid(&path.child(field), shown, detail));
    }

    validate_health_check_node_port(errors, spec, path);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing;
    use crate::common::testing::messages;

    fn errors_of(spec: &Value) -> Vec<String> {
        let mut service = json!({"spec": spec});
        testing::built_in("", "Service").fill_defaults(&mut service);
        testing::prepare_and_read("", "Service", &mut service);
        messages(|errors| validate_service(errors, &service))
    }

    #[test]
    fn service_without_ports_is_rejected() {
        assert_eq!(errors_of(&json!({})), ["spec.ports: Required value"]);
        assert!(errors_of(&json!({"clusterIP": "None"})).is_empty());
    }

    #[test]
    fn several_ports_have_names() {
        assert_eq!(
            errors_of(
                &json!({"ports": [{"port": 1, "name": "a"}, {"port": 2, "name": "a"}, {"port": 3}]})
            ),
            ["spec.ports[1].name: Duplicate value: \"a\"", "spec.ports[2].name: Required value",]
        );
    }

    #[test]
    fn fields_must_match_the_service_type() {
        assert_eq!(
            errors_of(&json!({"type": "ExternalName"})),
            ["spec.externalName: Required value"]
        );
        assert_eq!(
            errors_of(&json!({"type": "X", "ports": [{"port": 1}]})),
            ["spec.type: Unsupported value: \"X\": supported values: \"ClusterIP\", \
              \"ExternalName\", \"LoadBalancer\", \"NodePort\""]
        );
        assert_eq!(
            errors_of(&json!({"ports": [{"port": 1, "nodePort": 30000}]})),
            ["spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'"]
        );
    }

    #[test]
    fn cluster_ip_is_immutable() {
        let spec = |address: &str| {
            json!({"spec": {"type": "ClusterIP", "sessionAffinity": "None", "clusterIP": address,
                "clusterIPs": [address],
                "ports": [{"port": 1, "targetPort": 1, "protocol": "TCP"}]}})
        };
        let mut errors = Errors::default();
        validate_service_update(&mut errors, &spec("10.0.0.2"), &spec("10.0.0.1"));
        assert_eq!(
            errors.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["spec.clusterIPs[0]: Invalid value: [\"10.0.0.2\"]: may not change once set"]
        );
    }
}
