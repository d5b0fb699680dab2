//! Warnings about deprecated node labels.

use api::json::Fields;
use serde_json::Value;
use validation::field::Path;
use validation::format::label_value;

use crate::kind::Warnings;

/// The deprecation message for a label, if any. Upstream: `GetNodeLabelDeprecatedMessage`.
pub(crate) fn deprecated(label: &str) -> Option<&'static str> {
    Some(match label {
        "beta.kubernetes.io/arch" => "deprecated since v1.14; use \"kubernetes.io/arch\" instead",
        "beta.kubernetes.io/os" => "deprecated since v1.14; use \"kubernetes.io/os\" instead",
        "failure-domain.beta.kubernetes.io/region" => {
            "deprecated since v1.17; use \"topology.kubernetes.io/region\" instead"
        }
        "failure-domain.beta.kubernetes.io/zone" => {
            "deprecated since v1.17; use \"topology.kubernetes.io/zone\" instead"
        }
        "beta.kubernetes.io/instance-type" => {
            "deprecated since v1.17; use \"node.kubernetes.io/instance-type\" instead"
        }
        "app.kubernetes.io/created-by" => "deprecated since v1.9",
        "scheduler.alpha.kubernetes.io/preferAvoidPods" => {
            "deprecated since v1.22; use Taints and Tolerations instead"
        }
        "node-role.kubernetes.io/master" => "use \"node-role.kubernetes.io/control-plane\" instead",
        _ => return None,
    })
}

/// Warns about deprecated labels in a selector. Upstream: `GetWarningsForNodeSelector`.
pub(crate) fn of_selector(selector: &Value, path: &Path, warnings: &mut Warnings) {
    of_term(selector, false, path, warnings);
    for (label, _) in selector.entries("matchLabels") {
        if let Some(message) = deprecated(label) {
            warnings.at(&path.child("matchLabels").child(label), message);
        }
    }
}

/// Warns about deprecated labels in a term's `matchExpressions`. With `check_values`, also warns
/// about invalid label values, for fields whose validation accepts them.
pub(crate) fn of_term(term: &Value, check_values: bool, path: &Path, warnings: &mut Warnings) {
    for (index, expression) in term.items("matchExpressions").iter().enumerate() {
        let path = path.child("matchExpressions").index(index);
        let key = expression.text("key");
        if let Some(message) = deprecated(key) {
            warnings.at(&path.child("key"), format!("{key} is {message}"));
        }
        if !check_values {
            continue;
        }
        for (index, value) in expression.items("values").iter().enumerate() {
            let value = value.as_text();
            for message in label_value(value) {
                let path = path.child("values").index(index);
                warnings.at(&path, format!("{value} is invalid, {message}"));
            }
        }
    }
}
