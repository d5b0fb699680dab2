//! Decides which of a CRD's requested names are accepted.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};

use super::{Condition, NAMES_ACCEPTED};

/// The names that are accepted in a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TakenNames {
    /// Plurals, singulars and short names.
    resources: BTreeSet<String>,
    /// Kinds and list kinds.
    kinds: BTreeSet<String>,
}

impl TakenNames {
    /// Collects the accepted names of CRDs, which must all be in one group.
    pub fn of<'a>(crds: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut taken = Self::default();
        for crd in crds {
            let names = accepted_names(crd);
            for field in ["plural", "singular"] {
                taken.resources.insert(names.text(field).to_owned());
            }
            let short_names = names.items("shortNames").iter().filter_map(Value::as_str);
            taken.resources.extend(short_names.map(str::to_owned));
            for field in ["kind", "listKind"] {
                taken.kinds.insert(names.text(field).to_owned());
            }
        }
        taken
    }
}

/// A CRD's `status.acceptedNames`.
#[must_use]
pub fn accepted_names(crd: &Value) -> &Value {
    crd.member("status").member("acceptedNames")
}

/// Accepts each field of `spec.names` that has no conflict, and returns the `NamesAccepted`
/// condition, which reports only the last conflict. Upstream: `calculateNamesAndConditions`.
pub(super) fn accept(crd: &mut Value, taken: &TakenNames) -> Condition {
    let requested = crd.member("spec").member("names").clone();
    let mut accepted = accepted_names(crd).clone();
    if !accepted.is_object() {
        accepted = json!({});
    }

    let mut conflict = None;
    for (field, among, reason) in [
        ("plural", &taken.resources, "PluralConflict"),
        ("singular", &taken.resources, "SingularConflict"),
        ("shortNames", &taken.resources, "ShortNamesConflict"),
        ("kind", &taken.kinds, "KindConflict"),
        ("listKind", &taken.kinds, "ListKindConflict"),
    ] {
        let conflicts = conflicts(&requested, &accepted, field, among);
        if conflicts.is_empty() {
            copy(&requested, &mut accepted, field);
        } else {
            conflict = Some(Condition::unmet(NAMES_ACCEPTED, reason, aggregate(&conflicts)));
        }
    }

    copy(&requested, &mut accepted, "categories");
    let status = crd.ensure("status");
    status.set("acceptedNames", in_order(&accepted));
    conflict.unwrap_or_else(|| Condition::met(NAMES_ACCEPTED, "NoConflicts", "no conflicts found"))
}

/// An error message for each newly requested name in `field` that is already taken.
fn conflicts(
    requested: &Value,
    accepted: &Value,
    field: &str,
    taken: &BTreeSet<String>,
) -> Vec<String> {
    let own = BTreeSet::from_iter(name_list(accepted.member(field)));
    let foreign = |name: &&str| !own.contains(name) && taken.contains(*name);
    let names = name_list(requested.member(field)).into_iter().filter(foreign);
    names.map(|name| format!("{name:?} is already in use")).collect()
}

/// The names in a field that holds either one name or a list.
fn name_list(value: &Value) -> Vec<&str> {
    match value {
        Value::Array(items) => items.iter().filter_map(Value::as_str).collect(),
        other => other.as_str().into_iter().filter(|name| !name.is_empty()).collect(),
    }
}

fn aggregate(errors: &[String]) -> String {
    match errors {
        [one] => one.clone(),
        many => format!("[{}]", many.join(", ")),
    }
}

fn copy(from: &Value, to: &mut Value, field: &str) {
    if from.is_blank(field) {
        to.take_member(field);
    } else {
        to.set(field, from.member(field).clone());
    }
}

/// Orders the fields as in their type. `plural` and `kind` are always present.
fn in_order(names: &Value) -> Value {
    let mut ordered = json!({});
    for field in ["plural", "singular", "shortNames", "kind", "listKind", "categories"] {
        if names.has(field) {
            ordered.set(field, names.member(field).clone());
        } else if matches!(field, "plural" | "kind") {
            ordered.set(field, "");
        }
    }
    ordered
}
