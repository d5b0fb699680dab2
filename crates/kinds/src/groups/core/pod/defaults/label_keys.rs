//! Merging of `matchLabelKeys` and `mismatchLabelKeys` into label selectors.

use api::json::Fields;
use features::{Features, Gate};
use serde_json::{Value, json};

/// A longer label value is not copied into selectors, where it could be repeated many times.
/// Validation rejects such a label anyway.
const COPIED_VALUE_BYTES_MAX: usize = 256;

/// For each key in `matchLabelKeys` and `mismatchLabelKeys` that is a label of the pod, adds a
/// requirement on the label's value to the selector of the affinity term or, with a feature gate,
/// of the topology spread constraint.
pub(super) fn merge_label_keys(pod: &mut Value, features: &Features) {
    let labels = pod.member("metadata").member("labels").clone();
    let Some(spec) = pod.present_mut("spec") else { return };
    if features.on(Gate::MatchLabelKeysInPodTopologySpreadSelectorMerge) {
        for constraint in spec.items_mut("topologySpreadConstraints") {
            merge_into_selector(constraint, &labels);
        }
    }
    let Some(affinity) = spec.present_mut("affinity") else { return };
    for kind in ["podAffinity", "podAntiAffinity"] {
        let Some(affinity) = affinity.present_mut(kind) else { continue };
        for term in affinity.items_mut("requiredDuringSchedulingIgnoredDuringExecution") {
            merge_into_selector(term, &labels);
        }
        for weighted in affinity.items_mut("preferredDuringSchedulingIgnoredDuringExecution") {
            if let Some(term) = weighted.present_mut("podAffinityTerm") {
                merge_into_selector(term, &labels);
            }
        }
    }
}

fn merge_into_selector(term: &mut Value, labels: &Value) {
    for (field, operator) in [("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")] {
        let keys = term.items(field).to_vec();
        let Some(selector) = term.present_mut("labelSelector") else { return };
        for key in keys.iter().filter_map(Value::as_str) {
            if let Some(value) = labels.get(key)
                && labels.text(key).len() <= COPIED_VALUE_BYTES_MAX
            {
                let requirement = json!({ "key": key, "operator": operator, "values": [value] });
                selector.push_item("matchExpressions", requirement);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_get_the_labels_that_the_pod_has() {
        let term = json!({
            "labelSelector": {}, "matchLabelKeys": ["a", "none"], "mismatchLabelKeys": ["b"],
        });
        let mut pod = json!({
            "metadata": { "labels": { "a": "1", "b": "2" } },
            "spec": {
                "topologySpreadConstraints": [term, { "matchLabelKeys": ["a"] }],
                "affinity": { "podAntiAffinity": {
                    "preferredDuringSchedulingIgnoredDuringExecution": [{ "podAffinityTerm": term }],
                } },
            },
        });

        merge_label_keys(&mut pod, &Features::default());
        let expected = json!({ "matchExpressions": [
            { "key": "a", "operator": "In", "values": ["1"] },
            { "key": "b", "operator": "NotIn", "values": ["2"] },
        ] });
        let constraints = &pod["spec"]["topologySpreadConstraints"];
        assert_eq!(constraints[0]["labelSelector"], expected);
        assert!(constraints[1].get("labelSelector").is_none());
        let preferred = "/spec/affinity/podAntiAffinity/\
            preferredDuringSchedulingIgnoredDuringExecution/0/podAffinityTerm/labelSelector";
        assert_eq!(pod.pointer(preferred), Some(&expected));
    }
}
