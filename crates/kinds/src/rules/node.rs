//! Nodes. A write of the status obeys the same rules as any other.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format;

use super::{checks, cidr, pod_spec, resources};

const AVOID_PODS: &str = "scheduler.alpha.kubernetes.io/preferAvoidPods";
const TAINTS: &str = "scheduler.alpha.kubernetes.io/taints";

/// The rules of a Node.
pub(crate) fn create(node: &Value, errors: &mut ErrorList) {
    validate_annotations(errors, node.member("metadata").member("annotations"));
    // kube-apiserver reports them as if they were metadata.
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
    let (spec, path) = (node.member("spec"), Path::new("spec").child("podCIDRs"));
    for (index, range) in checks::strings(spec, "podCIDRs") {
        checks::network(errors, &path.index(index), range);
    }
    let families: Option<BTreeSet<_>> =
        checks::strings(spec, "podCIDRs").map(|(_, range)| cidr::family(range)).collect();
    if families.is_some_and(|families| families.len() < spec.items("podCIDRs").len()) {
        let detail = "may specify no more than one CIDR for each IP family";
        errors.push(Error::invalid(&path, Shown::json(spec.member("podCIDRs")), detail));
    }
}

fn validate_annotations(errors: &mut ErrorList, annotations: &Value) {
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

fn validate_taints(errors: &mut ErrorList, taints: &[Value], path: &Path) {
    let mut seen = BTreeSet::new();
    for (index, taint) in taints.iter().enumerate() {
        let path = path.index(index);
        let (key, value) = (taint.text("key"), taint.text("value"));
        checks::each_message(errors, &path.child("key"), key, format::qualified_name(key));
        let wrong = format::label_value(value);
        if !wrong.is_empty() {
            errors.push(Error::invalid(&path.child("value"), value, wrong.join(";")));
        }
        checks::one_of(errors, taint, &path, "effect", &pod_spec::TAINT_EFFECTS);
        if !seen.insert((key, taint.text("effect"))) {
            let detail = "taints must be unique by key and effect pair";
            let shown = json!({"Key": key, "Value": value, "Effect": taint.text("effect"),
                "TimeAdded": taint.member("timeAdded")});
            let mut error = Error::duplicate(&path, Shown::json(&shown));
            detail.clone_into(&mut error.detail);
            errors.push(error);
        }
    }
}

/// The rules of a changed Node; what was set for good stays.
pub(crate) fn update(node: &Value, old: &Value, errors: &mut ErrorList) {
    let (spec, before, path) = (node.member("spec"), old.member("spec"), Path::new("spec"));
    let mut seen = BTreeSet::new();
    for (index, address) in node.member("status").items("addresses").iter().enumerate() {
        if !seen.insert((address.text("type"), address.text("address"))) {
            let path = Path::new("status").child("addresses").index(index);
            errors.push(Error::duplicate(&path, checks::shown_as("NodeAddress", address)));
        }
    }
    // The message names the first network, whichever changed.
    for (member, told) in [("podCIDRs", "podCIDR"), ("providerID", "providerID")] {
        if !before.is_blank(member) && spec.member(member) != before.member(member) {
            let detail = format!("node updates may not change {told} except from \"\" to valid");
            errors.push(Error::forbidden(&path.child(member), detail));
        }
    }
    if spec.text("externalID") != before.text("externalID") {
        errors.push(Error::forbidden(&path.child("externalID"), "may not be updated"));
    }
    create(node, errors);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taints_are_told_apart_by_key_and_effect() {
        let taint = json!({"key": "a", "effect": "NoSchedule"});
        let object = json!({"spec": {"taints": [taint, taint]}});
        let texts = checks::texts(create, &object);
        assert!(texts[0].ends_with("taints must be unique by key and effect pair"), "{texts:?}");
    }
}
