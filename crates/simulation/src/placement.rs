//! Whether a node suits a pod: selectors, taints and anti-affinity.

use std::collections::BTreeSet;

use api::json::Fields;
use api::selector::{Condition, Requirement, Selector};
use serde_json::{Value, json};

use crate::cluster::{Cluster, Index};
use crate::object::{Object, Resource};

pub(crate) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
/// The effects of the taints that keep new pods away.
pub(crate) const BLOCKING: [&str; 2] = ["NoSchedule", "NoExecute"];

pub(crate) fn selects_node(spec: &Value, node: &Object) -> bool {
    spec.entries("nodeSelector").all(|(key, value)| node.labels().member(key) == value)
        && matches_node(&spec.member("affinity")["nodeAffinity"][REQUIRED], node)
}

/// Whether a NodeSelector, if there is one, matches.
pub(crate) fn matches_node(selector: &Value, node: &Object) -> bool {
    selector.is_null()
        || selector.items("nodeSelectorTerms").iter().any(|term| {
            let [labels, fields] = ["matchExpressions", "matchFields"]
                .map(|list| term.items(list).iter().map(requirement).collect::<Selector>());
            !(labels.is_empty() && fields.is_empty())
                && labels.matches(node.labels())
                && fields.matches(&json!({ "metadata.name": node.name() }))
        })
}

fn requirement(expression: &Value) -> Requirement {
    let (operator, values) = (expression.text("operator"), expression.texts("values"));
    let mut requirement = Requirement::new(expression.text("key"), operator, &values);
    match (operator, values.first().and_then(|bound| bound.parse().ok())) {
        ("Gt", Some(bound)) => requirement.condition = Condition::GreaterThan(bound),
        ("Lt", Some(bound)) => requirement.condition = Condition::LessThan(bound),
        _ => {}
    }
    requirement
}

pub(crate) fn tolerates_node(spec: &Value, node: &Object, effects: &[&str]) -> bool {
    node.spec()
        .items("taints")
        .iter()
        .all(|taint| !effects.contains(&taint.text("effect")) || tolerates(spec, taint))
}

pub(crate) fn tolerates(spec: &Value, taint: &Value) -> bool {
    spec.items("tolerations").iter().any(|toleration| {
        let agrees = |field| toleration.text(field) == taint.text(field);
        ["key", "effect"].into_iter().all(|field| toleration.is_blank(field) || agrees(field))
            && (toleration.text("operator") == "Exists" || agrees("value"))
    })
}

pub(crate) fn anti_affinity(pod: &Object) -> &[Value] {
    pod.spec().member("affinity").member("podAntiAffinity").items(REQUIRED)
}

/// The node labels that anti-affinity rules out for a pod: its own, and that of other pods.
pub(crate) fn repelled_from<'a>(
    cluster: &'a Cluster,
    pod: &'a Object,
) -> BTreeSet<(&'a str, &'a str)> {
    let mut conflicts = Vec::new();
    for term in anti_affinity(pod).iter().filter(|term| term.has("labelSelector")) {
        let selector = Selector::from_json(&term["labelSelector"]);
        for namespace in namespaces(cluster, pod, term) {
            conflicts.extend(
                cluster.pods_matching(namespace, &selector).into_iter().map(|other| (term, other)),
            );
        }
    }
    for other in cluster.find(&Index::Repelling) {
        let repels = |term: &&Value| {
            term.has("labelSelector")
                && namespaces(cluster, other, term).contains(&&*pod.id.namespace)
                && Selector::from_json(&term["labelSelector"]).matches(pod.labels())
        };
        conflicts.extend(anti_affinity(other).iter().filter(repels).map(|term| (term, other)));
    }
    let domains =
        conflicts.into_iter().filter(|(_, other)| !other.has_ended).filter_map(|(term, other)| {
            let key = term.text("topologyKey");
            Some((key, cluster.node_of(other)?.labels()[key].as_str()?))
        });
    domains.collect()
}

/// The namespaces that a term of a pod applies to.
fn namespaces<'a>(cluster: &'a Cluster, pod: &'a Object, term: &'a Value) -> Vec<&'a str> {
    let mut names: Vec<_> = term.items("namespaces").iter().filter_map(Value::as_str).collect();
    if term.has("namespaceSelector") {
        let selector = Selector::from_json(&term["namespaceSelector"]);
        names.extend(
            cluster
                .list(Resource::Namespace, "")
                .filter(|namespace| selector.matches(namespace.labels()))
                .map(Object::name),
        );
    } else if names.is_empty() {
        names.push(&pod.id.namespace);
    }
    names
}
