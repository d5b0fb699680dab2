//! Defaults, validation, warnings and Table columns of Nodes.

use std::collections::BTreeSet;

use api::json::Fields;
use api::quote::go_quote;
use api::time::Timestamp;
use features::Change;
use serde_json::{Value, json};
use validation::field::{Error, ErrorType, Path, Shown};
use validation::format;

use super::pod::validation::{pod_spec, resources};
use crate::common::Errors;
use crate::common::cells::{NONE, age_of};
use crate::common::fields::{boolean, list, map, name, string, text, text_or};
use crate::common::{amounts, checks, cidr};
use crate::kind::{Column, Kind, Table, Warnings};
use crate::table_choice::TableChoice;
use crate::traits::Traits;

pub(crate) const KINDS: &[Kind] = &[Kind::new("", "Node", "nodes")
    .etcd_folder("minions")
    .table(&NODE)
    .table_before(Change::NodeArchitectureCell, TableChoice::Own(&EARLIER_NODE))
    .selectable(&["spec.unschedulable"])
    .no_namespace_selector()
    .warnings(node_warnings)
    .rules(validate_node)
    .update_rules(validate_node_update)
    .fill_defaults(fill_node)
    .retired(&[&["spec", "configSource"], &["status", "config"]])
    .traits(Traits {
        // A kubelet registers its Node with a status.
        keeps_status_on_create: true,
        ..Traits::PLAIN
    })
    .status_rules(validate_node_update)];

/// `allocatable` defaults to `capacity`. Upstream: `SetDefaults_NodeStatus`.
fn fill_node(node: &mut Value) {
    if let Some(spec) = node.present_mut("spec") {
        sync_pod_cidrs(spec);
    }
    let Some(status) = node.present_mut("status") else { return };
    amounts::round(status, &["capacity", "allocatable"]);
    if status.is_blank("allocatable") && !status.is_blank("capacity") {
        let capacity = status.member("capacity").clone();
        status.set("allocatable", capacity);
    }
}

/// Keeps `podCIDR` equal to `podCIDRs[0]`. If they differ, `podCIDR` wins.
fn sync_pod_cidrs(spec: &mut Value) {
    let first = spec.items("podCIDRs").first().cloned();
    if spec.is_blank("podCIDR") {
        if let Some(first) = first {
            spec.set("podCIDR", first);
        }
    } else if first.as_ref() != Some(spec.member("podCIDR")) {
        let range = spec.member("podCIDR").clone();
        spec.set("podCIDRs", vec![range]);
    }
}

const AVOID_PODS: &str = "scheduler.alpha.kubernetes.io/preferAvoidPods";
const TAINTS: &str = "scheduler.alpha.kubernetes.io/taints";

/// Upstream: `ValidateNode`.
fn validate_node(errors: &mut Errors, node: &Value) {
    validate_annotations(errors, node.member("metadata").member("annotations"));
    // kube-apiserver reports errors in `spec.taints` under `metadata.taints`.
    validate_taints(
        errors,
        node.member("spec").items("taints"),
        &Path::new("metadata").child("taints"),
    );

    for list in ["capacity", "allocatable"] {
        let path = Path::new("status").child(list);
        for (name, amount) in node.member("status").entries(list) {
            resources::amount(errors, name, amount, &path.child(name));
        }
    }

    let swap = node.member("status").member("nodeInfo").member("swap");
    if let Some(bytes) = swap.int("capacity").filter(|bytes| *bytes <= 0) {
        errors.push(Error::invalid(
            &"metadata.nodeSwapStatus.capacity",
            bytes,
            "must be greater than zero",
        ));
    }

    validate_declared_features(errors, node.member("status"));
    let spec = node.member("spec");
    let path = Path::new("spec").child("podCIDRs");
    for (index, range) in checks::strings(spec, "podCIDRs") {
        checks::network(errors, &path.index(index), range);
    }

    let ranges = spec.texts("podCIDRs");
    let families: Vec<_> = ranges.iter().map(|range| cidr::family(range)).collect();
    if !cidr::is_one_per_family(&families) {
        if let Some(index) = families.iter().position(Option::is_none) {
            let detail = format!(
                "invalid PodCIDRs. failed to check with dual stack with error:invalid \
                 CIDR[{index}]: <nil> (invalid CIDR address: {})",
                ranges[index]
            );
            errors.push(Error::internal(&path, detail));
        }
        let detail = "may specify no more than one CIDR for each IP family";
        errors.push(Error::invalid(&path, Shown::json(spec.member("podCIDRs")), detail));
    }
}

fn validate_declared_features(errors: &mut Errors, status: &Value) {
    let mut previous = None;
    for (index, name) in checks::strings(status, "declaredFeatures") {
        let path = Path::new("status").child("declaredFeatures").index(index);
        if previous == Some(name) {
            errors.push(Error::duplicate(&path, name));
        } else if previous > Some(name) {
            errors.push(Error::invalid(&path, name, "list must be sorted alphabetically"));
        }
        previous = Some(name);
        if let Some(why) = feature_name_problem(name) {
            errors.push(Error::invalid(
                &path,
                name,
                format!("invalid feature name {}: {why}", go_quote(name)),
            ));
        }
    }
}

fn feature_name_problem(name: &str) -> Option<&'static str> {
    if name.len() > 253 {
        return Some("must be no more than 253 characters");
    }
    let is_word = |word: &str| {
        word.starts_with(char::is_alphabetic) && word.bytes().all(|it| it.is_ascii_alphanumeric())
    };
    let is_valid = name.starts_with(char::is_uppercase) && name.split('/').all(is_word);
    (!is_valid).then_some(
        "must start with an UpperCamelCase segment, with subsequent segments separated by '/' \
         (e.g., MyFeature or MyFeature/mySubFeature), and contain only alphanumeric characters \
         and slashes",
    )
}

fn validate_annotations(errors: &mut Errors, annotations: &Value) {
    let path = Path::new("metadata").child("annotations");
    let read = |key, kind, go_type| match annotations.text(key) {
        "" => Ok(Value::Null),
        text => checks::json_in_annotation(text, kind, go_type),
    };

    match read(TAINTS, "array", "[]core.Taint") {
        Ok(Value::Array(taints)) => validate_taints(errors, &taints, &path.child(TAINTS)),
        Ok(_) => {}
        Err(why) => errors.push(Error::invalid(&path, TAINTS, why)),
    }

    let avoided = match read(AVOID_PODS, "object", "v1.AvoidPods") {
        Ok(avoided) => avoided,
        Err(why) => return errors.push(Error::invalid(&path.child("AvoidPods"), AVOID_PODS, why)),
    };
    for (index, entry) in avoided.items("preferAvoidPods").iter().enumerate() {
        let owner = entry.member("podSignature").member("podController");
        let path = path.child(AVOID_PODS).index(index).child("PodSignature");
        if owner.is_null() {
            errors.push(Error::required(&path, ""));
        } else if !owner.flag("controller") {
            let path = path.child("PodController").child("Controller");
            errors.push(Error::invalid(&path, false, "must point to a controller"));
        }
    }
}

fn validate_taints(errors: &mut Errors, taints: &[Value], path: &Path) {
    let mut seen = BTreeSet::new();
    for (index, taint) in taints.iter().enumerate() {
        let path = path.index(index);
        let key = taint.text("key");
        let value = taint.text("value");
        errors.push_invalid(&path.child("key"), key, format::qualified_name(key));
        let wrong = format::label_value(value);
        if !wrong.is_empty() {
            errors.push(Error::invalid(&path.child("value"), value, wrong.join(";")));
        }
        checks::one_of(errors, taint, &path, "effect", &pod_spec::TAINT_EFFECTS);
        if !seen.insert((key, taint.text("effect"))) {
            let detail = "taints must be unique by key and effect pair";
            let shown = json!({"Key": key, "Value": value, "Effect": taint.text("effect"),
                "TimeAdded": taint.member("timeAdded")});
            let error = Error::invalid(&path, Shown::json(&shown), detail);
            errors.push(Error { error_type: ErrorType::Duplicate, ..error });
        }
    }
}

/// Upstream: `ValidateNodeUpdate`.
fn validate_node_update(errors: &mut Errors, node: &Value, old: &Value) {
    let spec = node.member("spec");
    let before = old.member("spec");
    let path = Path::new("spec");
    let mut seen = BTreeSet::new();
    for (index, address) in node.member("status").items("addresses").iter().enumerate() {
        if !seen.insert((address.text("type"), address.text("address"))) {
            let path = Path::new("status").child("addresses").index(index);
            let shown = checks::shown_as(errors.release(), "NodeAddress", address);
            errors.push(Error::duplicate(&path, shown));
        }
    }

    // The message for `podCIDRs` uses the singular `podCIDR`.
    for (field, name) in [("podCIDRs", "podCIDR"), ("providerID", "providerID")] {
        if before.is_blank(field) || spec.member(field) == before.member(field) {
            continue;
        }
        let is_worded_as_tag = match field {
            "podCIDRs" => {
                spec.is_blank(field) && errors.features.has(Change::ClearedPodCidrsWording)
            }
            _ => errors.follows_tags_of("core.v1.NodeSpec.providerID"),
        };
        if is_worded_as_tag {
            let change = if spec.is_blank(field) { "cleared" } else { "modified" };
            let detail = format!("field cannot be {change} once set");
            errors.push(Error::invalid(&path.child(field), Shown::null(), detail));
        } else {
            let detail = format!("node updates may not change {name} except from \"\" to valid");
            errors.push(Error::forbidden(&path.child(field), detail));
        }
    }

    if spec.text("externalID") != before.text("externalID") {
        errors.push(Error::forbidden(&path.child("externalID"), "may not be updated"));
    }
    validate_node(errors, node);
}

fn node_warnings(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    if !object.member("spec").is_blank("externalID") {
        let path = Path::new("spec").child("externalID");
        warnings.at(&path, "this field is deprecated, and is unused by Kubernetes");
    }
}

/// The cell for a value that the node has not reported yet.
const UNKNOWN: &str = "<unknown>";

/// A label `node-role.kubernetes.io/x` and a label `kubernetes.io/role=x` both name a role.
const ROLE_PREFIX: &str = "node-role.kubernetes.io/";
const ROLE_LABEL: &str = "kubernetes.io/role";

static NODE: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Status", "The status of the node"),
        Column::text("Roles", "The roles of the node"),
        Column::AGE,
        Column::text("Version", "Kubelet Version reported by the node."),
        Column::text("Internal-IP", "The first address of the node inside the cluster, if any.")
            .wide(),
        Column::text("External-IP", "The first address of the node outside the cluster, if any.")
            .wide(),
        Column::text("OS-Image", "The operating system that the node runs, as its kubelet says.")
            .wide(),
        Column::text(
            "Kernel-Version",
            "The version of the kernel that the node runs, as its kubelet says.",
        )
        .wide(),
        Column::text(
            "Container-Runtime",
            "What runs the containers on the node, with its version.",
        )
        .wide(),
    ],
    |node, now| node_cells(node, now, string(node, "/status/nodeInfo/architecture")),
);

static EARLIER_NODE: Table = Table::new(NODE.columns, |node, now| node_cells(node, now, ""));

fn node_cells(object: &Value, now: Timestamp, architecture: &str) -> Vec<Value> {
    let mut kernel = text_or(object, "/status/nodeInfo/kernelVersion", UNKNOWN);
    if !architecture.is_empty() {
        kernel = format!("{} ({architecture})", kernel.as_text()).into();
    }
    vec![
        name(object),
        status(object).into(),
        roles(object).into(),
        age_of(object, now),
        text(object, "/status/nodeInfo/kubeletVersion"),
        address(object, "InternalIP").into(),
        address(object, "ExternalIP").into(),
        text_or(object, "/status/nodeInfo/osImage", UNKNOWN),
        kernel,
        text_or(object, "/status/nodeInfo/containerRuntimeVersion", UNKNOWN),
    ]
}

fn status(node: &Value) -> String {
    // If there are several Ready conditions, kube-apiserver uses the last.
    let ready = list(node, "/status/conditions")
        .iter()
        .rfind(|condition| string(condition, "/type") == "Ready");
    let ready = match ready.map(|condition| string(condition, "/status")) {
        Some("True") => "Ready",
        Some(_) => "NotReady",
        None => "Unknown",
    };
    if boolean(node, "/spec/unschedulable") {
        format!("{ready},SchedulingDisabled")
    } else {
        ready.to_owned()
    }
}

fn roles(node: &Value) -> String {
    let labels = map(node, "/metadata/labels").into_iter().flatten();
    let role = |(label, value): (&'_ String, &'_ Value)| match label.strip_prefix(ROLE_PREFIX) {
        Some(role) => role.to_owned(),
        None if label == ROLE_LABEL => value.as_text().to_owned(),
        None => String::new(),
    };
    let roles: BTreeSet<_> = labels.map(role).filter(|role| !role.is_empty()).collect();
    if roles.is_empty() { NONE.to_owned() } else { roles.into_iter().collect::<Vec<_>>().join(",") }
}

fn address<'a>(node: &'a Value, address_type: &str) -> &'a str {
    list(node, "/status/addresses")
        .iter()
        .find(|address| string(address, "/type") == address_type)
        .map_or(NONE, |address| string(address, "/address"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::{cells, messages_of, some_cells};

    #[test]
    fn taints_are_unique_by_key_and_effect() {
        let taint = json!({"key": "a", "effect": "NoSchedule"});
        let object = json!({"spec": {"taints": [taint, taint]}});
        let texts = messages_of(validate_node, &object);
        assert!(texts[0].ends_with("taints must be unique by key and effect pair"), "{texts:?}");
    }

    #[test]
    fn row_shows_the_reported_status() {
        let object = json!({
            "metadata": {
                "name": "n1",
                "creationTimestamp": "2026-11-20T12:00:00Z",
                "labels": {"node-role.kubernetes.io/control-plane": "", "kubernetes.io/os": "linux"},
            },
            "status": {
                "conditions": [
                    {"type": "MemoryPressure", "status": "False"},
                    {"type": "Ready", "status": "True"},
                ],
                "addresses": [
                    {"type": "Hostname", "address": "n1"},
                    {"type": "InternalIP", "address": "10.1.0.1"},
                    {"type": "InternalIP", "address": "fd00::1"},
                    {"type": "ExternalIP", "address": "1.2.3.4"},
                ],
                "nodeInfo": {
                    "kubeletVersion": "v1.37.2",
                    "osImage": "Debian GNU/Linux 13",
                    "kernelVersion": "6.12.0",
                    "containerRuntimeVersion": "containerd://2.1.0",
                },
            },
        });

        assert_eq!(
            cells(&NODE, &object),
            json!([
                "n1",
                "Ready",
                "control-plane",
                "10d",
                "v1.37.2",
                "10.1.0.1",
                "1.2.3.4",
                "Debian GNU/Linux 13",
                "6.12.0",
                "containerd://2.1.0"
            ])
        );
    }

    #[test]
    fn nodes_are_ready_or_not_and_may_be_cordoned() {
        for (status, cordoned, expected) in [
            (Some("True"), true, "Ready,SchedulingDisabled"),
            (Some("False"), false, "NotReady"),
            (Some("Unknown"), false, "NotReady"),
            (None, true, "Unknown,SchedulingDisabled"),
        ] {
            let conditions: Vec<_> = status
                .map(|status| json!({"type": "Ready", "status": status}))
                .into_iter()
                .collect();
            let object = json!({
                "spec": {"unschedulable": cordoned}, "status": {"conditions": conditions},
            });
            assert_eq!(some_cells(&NODE, &object, &["Status"]), json!([expected]));
        }
    }

    #[test]
    fn roles_are_sorted_and_named_once() {
        for (labels, expected) in [
            (json!(null), "<none>"),
            (json!({"node-role.kubernetes.io/": "", "kubernetes.io/role": ""}), "<none>"),
            (
                json!({
                    "node-role.kubernetes.io/worker": "", "kubernetes.io/role": "gpu",
                    "node-role.kubernetes.io/gpu": "true",
                }),
                "gpu,worker",
            ),
        ] {
            let object = json!({"metadata": {"labels": labels}});
            assert_eq!(some_cells(&NODE, &object, &["Roles"]), json!([expected]));
        }
    }
}
