//! Validation of a CRD's `spec.names` and `status.acceptedNames`.

use api::json::Fields;
use expressions::format::label_problem;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

pub(super) fn label(errors: &mut ErrorList, text: &str, path: &Path) {
    let problem = label_problem(text);
    if !problem.is_empty() {
        errors.push(Error::invalid(path, text, problem));
    }
}

/// Checks that a name is a DNS-1035 label, ignoring case.
fn caseless_label(errors: &mut ErrorList, text: &str, path: &Path) {
    let problem = label_problem(&text.to_lowercase());
    if !problem.is_empty() {
        let detail = format!("may have mixed case, but should otherwise match: {problem}");
        errors.push(Error::invalid(path, text, detail));
    }
}

/// Reports each required name that is missing.
pub(super) fn require(errors: &mut ErrorList, names: &Value, path: &Path) {
    for key in ["plural", "singular", "kind", "listKind"] {
        if names.text(key).is_empty() {
            errors.push(Error::required(&path.child(key), ""));
        }
    }
}

/// Validates the names that are set, like Kubernetes' `ValidateCustomResourceDefinitionNames`.
pub(super) fn validate(errors: &mut ErrorList, names: &Value, path: &Path) {
    for key in ["plural", "singular"] {
        if !names.text(key).is_empty() {
            label(errors, names.text(key), &path.child(key));
        }
    }
    for key in ["kind", "listKind"] {
        if !names.text(key).is_empty() {
            caseless_label(errors, names.text(key), &path.child(key));
        }
    }

    let list = |errors: &mut ErrorList, key: &str| {
        for (index, name) in names.items(key).iter().enumerate() {
            label(errors, name.as_text(), &path.child(key).index(index));
        }
    };
    list(errors, "shortNames");
    let kind = names.text("kind");
    if !kind.is_empty() && kind == names.text("listKind") {
        let detail = "kind and listKind may not be the same";
        errors.push(Error::invalid(&path.child("listKind"), kind, detail));
    }
    list(errors, "categories");
}
