//! Validation of node affinity, pod affinity and topology spread constraints.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use features::Gate;
use serde_json::Value;
use validation::field::{Error, Path, Shown};
use validation::format;

use crate::common::Errors;
use crate::common::{checks, selector};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Upstream: `validateAffinity`.
pub(super) fn validate(errors: &mut Errors, affinity: &Value, path: &Path) {
    validate_nodes(errors, affinity.member("nodeAffinity"), &path.child("nodeAffinity"));
    for kind in ["podAffinity", "podAntiAffinity"] {
        let affinity = affinity.member(kind);
        let path = path.child(kind);
        for (index, term) in affinity.items(REQUIRED).iter().enumerate() {
            validate_term(errors, term, &path.child(REQUIRED).index(index));
        }
        for (index, weighted) in affinity.items(PREFERRED).iter().enumerate() {
            let path = path.child(PREFERRED).index(index);
            validate_weight(errors, weighted, &path);
            let path = path.child("podAffinityTerm");
            validate_term(errors, weighted.member("podAffinityTerm"), &path);
        }
    }
}

fn validate_weight(errors: &mut Errors, weighted: &Value, path: &Path) {
    let weight = weighted.int("weight").unwrap_or(0);
    if !(1..=100).contains(&weight) {
        let detail = "must be in the range 1-100";
        errors.push(Error::invalid(&path.child("weight"), weight, detail));
    }
}

fn validate_nodes(errors: &mut Errors, affinity: &Value, path: &Path) {
    if affinity.has(REQUIRED) {
        validate_terms(errors, affinity.member(REQUIRED), &path.child(REQUIRED));
    }
    for (index, weighted) in affinity.items(PREFERRED).iter().enumerate() {
        let path = path.child(PREFERRED).index(index);
        validate_weight(errors, weighted, &path);
        validate_node_term(errors, weighted.member("preference"), &path.child("preference"));
    }
}

/// Upstream: `ValidateNodeSelector`.
pub(crate) fn validate_terms(errors: &mut Errors, required: &Value, path: &Path) {
    let path = path.child("nodeSelectorTerms");
    if required.is_blank("nodeSelectorTerms") {
        let detail = "must have at least one node selector term";
        errors.push(Error::required(&path, detail));
    }
    for (index, term) in required.items("nodeSelectorTerms").iter().enumerate() {
        validate_node_term(errors, term, &path.index(index));
        // Label values are validated in required terms, but not in preferred ones.
        for (position, requirement) in term.items("matchExpressions").iter().enumerate() {
            let path = path.index(index).child("matchExpressions").index(position).child("values");
            for (index, value) in checks::strings(requirement, "values") {
                errors.push_invalid(&path.index(index), value, format::label_value(value));
            }
        }
    }
}

/// Upstream: `validateVolumeNodeAffinity`.
pub(crate) fn validate_required(errors: &mut Errors, required: &Value, path: &Path) {
    let path = path.child("required");
    if required.is_null() {
        errors.push(Error::required(&path, "must specify required node constraints"));
    } else {
        validate_terms(errors, required, &path);
    }
}

fn validate_node_term(errors: &mut Errors, term: &Value, path: &Path) {
    for (index, requirement) in term.items("matchExpressions").iter().enumerate() {
        validate_node_requirement(
            errors,
            requirement,
            &path.child("matchExpressions").index(index),
        );
    }
    for (index, requirement) in term.items("matchFields").iter().enumerate() {
        validate_field_requirement(errors, requirement, &path.child("matchFields").index(index));
    }
}

/// Upstream: `ValidateNodeFieldSelectorRequirement`.
fn validate_field_requirement(errors: &mut Errors, requirement: &Value, path: &Path) {
    let operator = requirement.text("operator");
    let values = requirement.items("values");
    if !matches!(operator, "In" | "NotIn") {
        let detail = "not a valid selector operator";
        errors.push(Error::invalid(&path.child("operator"), Shown::json(&operator), detail));
    } else if values.len() != 1 {
        let detail =
            "must be only one value when `operator` is 'In' or 'NotIn' for node field selector";
        errors.push(Error::required(&path.child("values"), detail));
    }

    let key = requirement.text("key");
    if key != "metadata.name" {
        let detail = "not a valid field selector key";
        errors.push(Error::invalid(&path.child("key"), key, detail));
        return;
    }
    for (index, name) in values.iter().filter_map(Value::as_str).enumerate() {
        let wrong = format::dns_subdomain(name, format::Unit::Characters);
        errors.push_invalid(&path.child("values").index(index), name, wrong);
    }
}

fn validate_node_requirement(errors: &mut Errors, requirement: &Value, path: &Path) {
    if !matches!(requirement.text("operator"), "Gt" | "Lt") {
        selector::validate_operator(errors, requirement, path);
    } else if requirement.items("values").len() != 1 {
        let detail = "must be specified single value when `operator` is 'Lt' or 'Gt'";
        errors.push(Error::required(&path.child("values"), detail));
    }
    let key = requirement.text("key");
    errors.push_invalid(&path.child("key"), key, format::qualified_name(key));
}

fn validate_term(errors: &mut Errors, term: &Value, path: &Path) {
    for field in ["labelSelector", "namespaceSelector"] {
        selector::validate(errors, term.member(field), &path.child(field));
    }
    for name in term.items("namespaces").iter().filter_map(Value::as_str) {
        checks::label(errors, &path.child("namespace"), name);
    }
    validate_label_keys(errors, term, path, &["matchLabelKeys", "mismatchLabelKeys"]);
    let key = term.text("topologyKey");
    let path = path.child("topologyKey");
    if key.is_empty() {
        errors.push(Error::required(&path, "can not be empty"));
    }
    errors.push_invalid(&path, key, format::qualified_name(key));
}

/// Upstream: `ValidateMatchLabelKeysAndMismatchLabelKeys`.
fn validate_label_keys(errors: &mut Errors, parent: &Value, path: &Path, fields: &[&str]) {
    let selected = parent.member("labelSelector");
    for field in fields {
        let path = path.child(field);
        if !parent.is_blank(field) && selected.is_null() {
            let detail = "must not be specified when labelSelector is not set";
            errors.push(Error::forbidden(&path, detail));
            continue;
        }
        for (index, key) in parent.items(field).iter().enumerate() {
            let text = key.as_text();
            let path = path.index(index);
            errors.push_invalid(&path, text, format::qualified_name(text));
        }
    }

    let matched: BTreeMap<_, _> =
        checks::strings(parent, "matchLabelKeys").map(|(index, key)| (key, index)).collect();
    if matched.is_empty() {
        return;
    }

    // `merge_label_keys` may already have added a key of `matchLabelKeys` to `labelSelector`, so
    // only a second use of the key in the selector is an error.
    let mut seen: BTreeSet<_> = selected.entries("matchLabels").map(|(key, _)| &**key).collect();
    for key in selected.items("matchExpressions").iter().map(|each| each.text("key")) {
        let is_repeated = !seen.insert(key);
        if let Some(index) = matched.get(key).filter(|_| is_repeated) {
            let detail = "exists in both matchLabelKeys and labelSelector";
            errors.push(Error::invalid(&path.index(*index), key, detail));
        }
    }

    let mismatched: BTreeSet<_> =
        checks::strings(parent, "mismatchLabelKeys").map(|(_, key)| key).collect();
    for (index, key) in checks::strings(parent, "matchLabelKeys") {
        if mismatched.contains(key) {
            let detail = "exists in both matchLabelKeys and mismatchLabelKeys";
            errors.push(Error::invalid(&path.child("matchLabelKeys").index(index), key, detail));
        }
    }
}

/// Upstream: `validateTopologySpreadConstraints`.
pub(super) fn validate_spread(errors: &mut Errors, spec: &Value, path: &Path) {
    let constraints = spec.items("topologySpreadConstraints").iter().enumerate();
    let last: BTreeMap<_, _> = constraints
        .clone()
        .map(|(index, each)| ((each.text("topologyKey"), each.text("whenUnsatisfiable")), index))
        .collect();

    for (index, constraint) in constraints {
        let path = path.index(index);
        let skew = constraint.int("maxSkew").unwrap_or(0);
        if skew <= 0 {
            errors.push(Error::invalid(&path.child("maxSkew"), skew, "must be greater than zero"));
        }

        if constraint.is_blank("topologyKey") {
            errors.push(Error::required(&path.child("topologyKey"), "can not be empty"));
        }
        let actions = ["DoNotSchedule", "ScheduleAnyway"];
        let action = constraint.text("whenUnsatisfiable");
        if !actions.contains(&action) {
            let path = path.child("whenUnsatisfiable");
            errors.push(Error::not_supported(&path, Shown::json(&action), &actions));
        }

        let key = constraint.text("topologyKey");
        if last.get(&(key, action)) != Some(&index) {
            let path = path.child("{topologyKey, whenUnsatisfiable}");
            errors.push(Error::duplicate(&path, &format!("{{{key}, {action}}}")));
        }
        if let Some(least) = constraint.int("minDomains").filter(|_| action != "DoNotSchedule") {
            let detail =
                format!("can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}");
            errors.push(Error::invalid(&path.child("minDomains"), least, detail));
        }

        validate_label_keys(errors, constraint, &path, &["matchLabelKeys"]);
        if !errors.features.on(Gate::MatchLabelKeysInPodTopologySpreadSelectorMerge) {
            forbid_selected_keys(errors, constraint, &path);
        }
        let field = "labelSelector";
        selector::validate(errors, constraint.member(field), &path.child(field));
    }
}

/// Upstream: `ValidateMatchLabelKeysInTopologySpread`.
fn forbid_selected_keys(errors: &mut Errors, constraint: &Value, path: &Path) {
    let selector = constraint.member("labelSelector");
    let selected = checks::texts_of(selector, "matchExpressions", "key");
    for (index, key) in checks::strings(constraint, "matchLabelKeys") {
        if selected.contains(key) || selector.member("matchLabels").has(key) {
            errors.push(Error::invalid(
                &path.child("matchLabelKeys").index(index),
                key,
                "exists in both matchLabelKeys and labelSelector",
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    #[test]
    fn invalid_affinity_terms_are_rejected() {
        let affinity = json!({
            "nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions":
                [{"key": "a", "operator": "Gt", "values": ["1", "2"]}]}]}},
            "podAffinity": {PREFERRED: [{"weight": 0, "podAffinityTerm": {}}]},
        });

        let texts = messages(|errors| validate(errors, &affinity, &Path::new("a")));
        let terms =
            "a.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms";
        let preferred = "a.podAffinity.preferredDuringSchedulingIgnoredDuringExecution[0]";
        assert_eq!(texts.len(), 5, "nothing is no name of a label either");
        assert_eq!(
            texts[..3],
            [
                format!(
                    "{terms}[0].matchExpressions[0].values: Required value: must be specified \
                         single value when `operator` is 'Lt' or 'Gt'"
                ),
                format!("{preferred}.weight: Invalid value: 0: must be in the range 1-100"),
                format!(
                    "{preferred}.podAffinityTerm.topologyKey: Required value: can not be empty"
                ),
            ]
        );
    }
}
