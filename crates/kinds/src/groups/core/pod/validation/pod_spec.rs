//! Validation of pod specs and pod templates.

use std::collections::BTreeSet;

use api::json::Fields;
use features::{Change, Gate};
use serde_json::{Value, json};
use validation::field::{Detail, Error, Path, Shown};
use validation::format;
use validation::format::Unit;

use super::{
    affinity, container, env, pod_annotations, pod_os, pod_security, profile_annotations,
    resources, volume,
};
use crate::common::Errors;
use crate::common::checks;

const RESTART_POLICIES: [&str; 3] = ["Always", "OnFailure", "Never"];
const DNS_POLICIES: [&str; 4] = ["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"];
pub(crate) const TAINT_EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
const NAME_SERVERS_MAX: usize = 3;
const SEARCHES_MAX: usize = 32;
const SEARCH_CHARACTERS_MAX: usize = 2048;
const HOST_NAME_BYTES_MAX: usize = 64;
const DEADLINE_RANGE: &str = "must be between 1 and 2147483647, inclusive";

/// Upstream: `ValidatePodTemplateSpec`.
pub(crate) fn validate_template(errors: &mut Errors, template: &Value, path: &Path) {
    validate_template_metadata(errors, template, path);
    let spec = template.member("spec");
    let path = path.child("spec");
    validate(errors, spec, &path);
    profile_annotations::validate(errors, template, &path);
    if !spec.is_blank("ephemeralContainers") {
        let path = path.child("ephemeralContainers");
        errors.push(Error::forbidden(&path, "ephemeral containers not allowed in pod template"));
    }
}

/// Upstream: `ValidatePodSpec`.
pub(super) fn validate(errors: &mut Errors, spec: &Value, path: &Path) {
    let volumes = volume::validate(errors, spec, &path.child("volumes"));
    validate_claims(errors, spec, &path.child("resourceClaims"));
    container::validate(errors, spec, &volumes, path);
    if spec.has("resources") {
        validate_resources(errors, spec, &path.child("resources"));
    }

    checks::one_of(errors, spec, path, "restartPolicy", &RESTART_POLICIES);
    checks::one_of(errors, spec, path, "dnsPolicy", &DNS_POLICIES);
    checks::labels(errors, spec, path, "nodeSelector");
    pod_security::validate(errors, spec, path);
    pod_security::validate_user_namespace(errors, spec, path);
    affinity::validate(errors, spec.member("affinity"), &path.child("affinity"));
    validate_dns(errors, spec, &path.child("dnsConfig"));
    validate_gates(errors, spec, &path.child("schedulingGates"));
    affinity::validate_spread(errors, spec, &path.child("topologySpreadConstraints"));
    validate_host_name(errors, spec, path);

    if let Some(seconds) = spec.int("activeDeadlineSeconds")
        && !(1..=i64::from(i32::MAX)).contains(&seconds)
    {
        errors.push(Error::invalid(&path.child("activeDeadlineSeconds"), seconds, DEADLINE_RANGE));
    }
    for field in ["hostname", "subdomain"] {
        if !spec.is_blank(field) {
            checks::label(errors, &path.child(field), spec.text(field));
        }
    }

    validate_tolerations(errors, spec, &path.child("tolerations"));
    validate_host_aliases(errors, spec, &path.child("hostAliases"));
    let preemption = ["PreemptLowerPriority", "Never"];
    if spec.has("preemptionPolicy") {
        checks::one_of(errors, spec, path, "preemptionPolicy", &preemption);
    }
    if spec.has("overhead") {
        let limits = json!({"limits": spec.member("overhead")});
        resources::validate(errors, &limits, &path.child("overhead"));
    }

    pod_os::validate(errors, spec, path);
    validate_workload_reference(errors, spec, path);
    validate_scheduling_group(errors, spec, path);
    env::validate_file_key_volumes(errors, spec, path);
}

fn validate_workload_reference(errors: &mut Errors, spec: &Value, path: &Path) {
    let reference = spec.member("workloadRef");
    if reference.is_null() {
        return;
    }
    let path = path.child("workloadRef");
    checks::subdomain(errors, &path.child("name"), reference.text("name"));
    checks::label(errors, &path.child("podGroup"), reference.text("podGroup"));
    let key = reference.text("podGroupReplicaKey");
    if !key.is_empty() {
        checks::label(errors, &path.child("podGroupReplicaKey"), key);
    }
}

fn validate_scheduling_group(errors: &mut Errors, spec: &Value, path: &Path) {
    if !spec.has("schedulingGroup") {
        return;
    }
    let path = path.child("schedulingGroup");
    if !spec.is_blank("evictionResponders") {
        let error = Error::forbidden(&path, "may not be set when evictionResponders is set");
        errors.push(error.with_origin("dependentForbidden"));
    }
    let path = path.child("podGroupName");
    match spec.member("schedulingGroup").member("podGroupName").as_str() {
        Some(name) => checks::subdomain(errors, &path, name),
        None => {
            let detail = "must specify one of: `podGroupName`";
            errors.push(Error::invalid(&path, Shown::null(), detail));
        }
    }
}

/// Upstream: `validatePodResourceClaims`.
fn validate_claims(errors: &mut Errors, spec: &Value, path: &Path) {
    let mut names = BTreeSet::new();
    for (index, claim) in spec.items("resourceClaims").iter().enumerate() {
        let path = path.index(index);
        let name = claim.text("name");
        if !name.is_empty() && names.contains(name) {
            errors.push(Error::duplicate(&path.child("name"), name));
        } else {
            checks::required_label(errors, claim, &path, "name");
            names.insert(name);
        }

        let sources = ["resourceClaimName", "resourceClaimTemplateName"];
        let detail = match sources.iter().filter(|field| claim.has(field)).count() {
            0 => Some("must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"),
            1 => None,
            _ => Some(
                "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be \
                    specified",
            ),
        };
        // kube-apiserver prints the claim with Go field names.
        let shown = json!({"Name": name, "ResourceClaimName": claim.member(sources[0]),
            "ResourceClaimTemplateName": claim.member(sources[1])});
        errors.extend(detail.map(|detail| Error::invalid(&path, Shown::json(&shown), detail)));

        for field in sources.into_iter().filter(|field| claim.has(field)) {
            checks::subdomain(errors, &path.child(field), claim.text(field));
        }
    }
}

/// Validates pod-level resources. Upstream: `validatePodResources`.
fn validate_resources(errors: &mut Errors, spec: &Value, path: &Path) {
    let resources = spec.member("resources");
    if resources.has("claims") {
        let detail = "claims may not be set for Resources at pod-level";
        errors.push(Error::forbidden(&path.child("claims"), detail));
    }
    resources::validate_of_pod(errors, spec, path);
    let known = checks::texts_of(spec, "resourceClaims", "name");
    resources::validate_claims(errors, resources, &known, &path.child("claims"));
}

fn validate_dns(errors: &mut Errors, spec: &Value, path: &Path) {
    let config = spec.member("dnsConfig");
    if spec.text("dnsPolicy") == "None" {
        if config.is_null() {
            let detail = "must provide `dnsConfig` when `dnsPolicy` is None";
            return errors.push(Error::required(path, detail));
        }
        if config.is_blank("nameservers") {
            let detail = "must provide at least one DNS nameserver when `dnsPolicy` is None";
            return errors.push(Error::required(&path.child("nameservers"), detail));
        }
    }

    let servers = config.items("nameservers");
    if servers.len() > NAME_SERVERS_MAX {
        let detail =
            Detail::rule(format!("must not have more than {NAME_SERVERS_MAX} nameservers"));
        let shown = Shown::json(&servers);
        errors.push(Error::invalid(&path.child("nameservers"), shown, detail));
    }
    for (index, server) in servers.iter().filter_map(Value::as_str).enumerate() {
        checks::address(errors, &path.child("nameservers").index(index), server);
    }

    let searches = config.items("searches");
    if searches.len() > SEARCHES_MAX {
        let detail = Detail::rule(format!("must not have more than {SEARCHES_MAX} search paths"));
        let shown = Shown::json(&searches);
        errors.push(Error::invalid(&path.child("searches"), shown, detail));
    }

    let characters: usize =
        checks::strings(config, "searches").map(|(_, name)| name.len() + 1).sum();
    if characters > SEARCH_CHARACTERS_MAX + 1 {
        let detail = Detail::rule(format!(
            "must not have more than {SEARCH_CHARACTERS_MAX} characters (including spaces) in the search list"
        ));
        errors.push(Error::invalid(&path.child("searches"), Shown::json(&searches), detail));
    }

    for (index, search) in searches.iter().filter_map(Value::as_str).enumerate() {
        let name = search.strip_suffix('.').unwrap_or(search);
        if !errors.features.on(Gate::RelaxedDNSSearchValidation) {
            checks::subdomain(errors, &path.child("searches").index(index), name);
        } else if search != "." && !is_search_domain(name) {
            let detail = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric \
                characters, '_', '-' or '.', and must start and end with an alphanumeric character \
                (e.g. 'example.com', regex used for validation is \
                '_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?(\\._?[a-z0-9]([-_a-z0-9]*[a-z0-9])?)*')";
            errors.push(Error::invalid(&path.child("searches").index(index), name, detail));
        }
    }

    for (index, option) in config.items("options").iter().enumerate() {
        if option.is_blank("name") {
            let path = path.child("options").index(index);
            errors.push(Error::required(&path, "must not be empty"));
        }
    }
}

/// Whether `name` is a DNS subdomain, allowing underscores inside a label and one at its start.
fn is_search_domain(name: &str) -> bool {
    let labels = name.split('.').map(|label| label.strip_prefix('_').unwrap_or(label));
    let plain: Vec<_> = labels.map(|label| label.replace('_', "-")).collect();
    format::dns_subdomain(&plain.join("."), Unit::Characters).is_empty()
}

/// Validates `hostnameOverride`. Upstream: `validatePodHostName`.
fn validate_host_name(errors: &mut Errors, spec: &Value, path: &Path) {
    if !spec.has("hostnameOverride") {
        return;
    }
    let name = spec.text("hostnameOverride");
    let path = path.child("hostnameOverride");
    for field in ["setHostnameAsFQDN", "hostNetwork"].into_iter().filter(|field| spec.flag(field)) {
        errors.push(Error::forbidden(&path, format!("may not be specified when {field} is true")));
    }
    if name.len() > HOST_NAME_BYTES_MAX {
        errors.push(Error::too_long(&path, HOST_NAME_BYTES_MAX));
    }
    checks::subdomain(errors, &path, name);
}

fn validate_gates(errors: &mut Errors, spec: &Value, path: &Path) {
    let mut seen = BTreeSet::new();
    for (index, gate) in spec.items("schedulingGates").iter().enumerate() {
        let path = path.index(index);
        let name = gate.text("name");
        errors.push_invalid(&path, name, format::qualified_name(name));
        if !seen.insert(name) {
            errors.push(Error::duplicate(&path, name));
        }
    }
}

/// Upstream: `ValidateTolerations`.
pub(crate) fn validate_tolerations(errors: &mut Errors, spec: &Value, path: &Path) {
    for (index, toleration) in spec.items("tolerations").iter().enumerate() {
        validate_toleration(errors, toleration, &path.index(index));
    }
}

fn validate_toleration(errors: &mut Errors, toleration: &Value, path: &Path) {
    let key = toleration.text("key");
    let value = toleration.text("value");
    let operator = toleration.text("operator");
    let effect = toleration.text("effect");
    let operator_path = path.child("operator");

    if key.is_empty() {
        if operator != "Exists" {
            let detail = "operator must be Exists when `key` is empty, which means \"match all \
                values and all keys\"";
            errors.push(Error::invalid(&operator_path, Shown::json(&operator), detail));
        }
    } else {
        errors.push_invalid(&path.child("key"), key, format::qualified_name(key));
    }

    if toleration.has("tolerationSeconds") && effect != "NoExecute" {
        let detail = "effect must be 'NoExecute' when `tolerationSeconds` is set";
        errors.push(Error::invalid(&path.child("effect"), Shown::json(&effect), detail));
    }

    match operator {
        "Equal" | "" => {
            let wrong = format::label_value(value);
            if !wrong.is_empty() {
                errors.push(Error::invalid(&operator_path, value, wrong.join(";")));
            }
        }
        "Exists" if !value.is_empty() => {
            let detail = "value must be empty when `operator` is 'Exists'";
            errors.push(Error::invalid(&operator_path, value, detail));
        }
        "Exists" => {}
        "Lt" | "Gt" if errors.features.on(Gate::TaintTolerationComparisonOperators) => {
            let number = api::strconv::parse_int(value);
            let path = path.child("value");
            if !number.as_ref().is_ok_and(|number| number.to_string() == value) {
                errors.push(Error::invalid(
                    &path,
                    value,
                    "must be a valid decimal integer in canonical form",
                ));
            }
            errors
                .extend(number.err().map(|cause| Error::invalid(&path, value, cause.to_string())));
        }
        "Lt" | "Gt" if errors.features.has(Change::ComparisonOperatorValues) => {
            errors.push(Error::not_supported(
                &operator_path,
                Shown::json(&operator),
                &["Equal", "Exists", "Lt", "Gt"],
            ));
        }
        _ => {
            let known = ["Equal", "Exists"];
            errors.push(Error::not_supported(&operator_path, Shown::json(&operator), &known));
        }
    }

    if !effect.is_empty() {
        checks::one_of(errors, toleration, path, "effect", &TAINT_EFFECTS);
    }
}

fn validate_host_aliases(errors: &mut Errors, spec: &Value, path: &Path) {
    for (index, alias) in spec.items("hostAliases").iter().enumerate() {
        let path = path.index(index);
        checks::address(errors, &path.child("ip"), alias.text("ip"));
    }
}

pub(crate) fn validate_template_metadata(errors: &mut Errors, template: &Value, path: &Path) {
    let metadata = template.member("metadata");
    checks::labels(errors, metadata, path, "labels");
    checks::annotations(errors, metadata, path, "annotations");
    pod_annotations::validate(errors, template, &path.child("annotations"));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::messages;
    use crate::groups::core::pod::defaults::pod_spec;

    fn errors_of(mut spec: Value) -> Vec<String> {
        spec.set_default("containers", json!([{"name": "c", "image": "i"}]));
        pod_spec::fill(&mut spec);
        messages(|errors| validate(errors, &spec, &Path::new("spec")))
    }

    #[test]
    fn minimal_pod_is_valid() {
        assert_eq!(errors_of(json!({})), Vec::<String>::new());
    }

    #[test]
    fn container_names_must_be_unique() {
        let containers = json!([{"name": "c", "image": "i"}, {"name": "c", "image": "i"}]);
        assert_eq!(
            errors_of(json!({"containers": containers})),
            ["spec.containers[1].name: Duplicate value: \"c\""]
        );
    }

    #[test]
    fn mounts_need_a_volume() {
        let containers = json!([{"name": "c", "image": "i",
            "volumeMounts": [{"name": "v", "mountPath": "/a"}, {"name": "w", "mountPath": "/a"}]}]);
        let volumes = json!([{"name": "w", "emptyDir": {}}]);
        assert_eq!(
            errors_of(json!({"containers": containers, "volumes": volumes})),
            [
                "spec.containers[0].volumeMounts[0].name: Not found: \"v\"",
                "spec.containers[0].volumeMounts[1].mountPath: Invalid value: \"/a\": must be unique",
            ]
        );
    }

    #[test]
    fn ports_and_variables_are_checked_in_order() {
        let containers = json!([{"name": "c", "image": "i",
            "ports": [{"containerPort": 70000, "protocol": "X"}, {"name": "http", "hostPort": 5}],
            "env": [{"name": "a=b"}, {"name": "x", "valueFrom": {}},
                {"name": "y", "valueFrom": {"fieldRef": {"fieldPath": "spec.x"}}}]}]);
        let texts = errors_of(json!({"containers": containers}));
        let starts = [
            "spec.containers[0].ports[0].containerPort: Invalid value: 70000: must be between 1",
            "spec.containers[0].ports[0].protocol: Unsupported value: \"X\": supported values: \"SCTP\"",
            "spec.containers[0].ports[1].containerPort: Required value",
            "spec.containers[0].env[0].name: Invalid value: \"a=b\": a valid environment variable",
            "spec.containers[0].env[1].valueFrom: Invalid value: \"\": must specify one of",
            "spec.containers[0].env[2].valueFrom.fieldRef.fieldPath: Invalid value: \"spec.x\": error",
        ];
        assert_eq!(texts.len(), starts.len(), "{texts:?}");
        for (text, start) in texts.iter().zip(starts) {
            assert!(text.starts_with(start), "{text}");
        }
    }

    #[test]
    fn inconsistent_tolerations_are_rejected() {
        let tolerations = json!([{"operator": "Equal"}, {"key": "a", "operator": "Exists",
            "value": "x", "tolerationSeconds": 1}]);
        let fields: Vec<String> = errors_of(json!({"tolerations": tolerations}));
        assert_eq!(fields.len(), 3, "{fields:?}");
        assert!(fields[0].contains("operator must be Exists when `key` is empty"));
        assert!(fields[1].contains("effect must be 'NoExecute'"));
        assert!(fields[2].contains("value must be empty"));
    }
}
