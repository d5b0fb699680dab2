//! What things are called.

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

/// A label in which capital letters are allowed.
fn caseless_label(errors: &mut ErrorList, text: &str, path: &Path) {
    let problem = label_problem(&text.to_lowercase());
    if !problem.is_empty() {
        let detail = format!("may have mixed case, but should otherwise match: {problem}");
        errors.push(Error::invalid(path, text, detail));
    }
}

/// The names that must be there.
pub(super) fn require(errors: &mut ErrorList, names: &Value, path: &Path) {
    for member in ["plural", "singular", "kind", "listKind"] {
        if names.text(member).is_empty() {
            errors.push(Error::required(&path.child(member), ""));
        }
    }
}

/// The names that are there, wished or accepted.
pub(super) fn validate(errors: &mut ErrorList, names: &Value, path: &Path) {
    for member in ["plural", "singular"] {
        if !names.text(member).is_empty() {
            label(errors, names.text(member), &path.child(member));
        }
    }
    for member in ["kind", "listKind"] {
        if !names.text(member).is_empty() {
            caseless_label(errors, names.text(member), &path.child(member));
        }
    }
    let list = |errors: &mut ErrorList, member: &str| {
        for (index, name) in names.items(member).iter().enumerate() {
            label(errors, name.as_str().unwrap_or_default(), &path.child(member).index(index));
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
