//! Whether a workload's selector fails to match its template, whatever the unknown values are.
//!
//! Comparing two validations cannot tell, because the error quotes all labels.

use api::decode::Tree;
use api::json::Fields as _;
use api::selector::{Condition, Labels as _, Requirement, Selector};
use serde_json::{Value, json};

use super::{ENCRYPTED, VARIABLE, is_unknown};
use crate::subcommands::validate::report::Problem;

pub(super) const PATH: &str = "spec.selector";

/// The error has no distinct reason to match on.
pub(super) fn is_mismatch(problem: &Problem) -> bool {
    problem.field == "spec.template.metadata.labels"
        && problem.message.ends_with("`selector` does not match template `labels`")
}

pub(super) fn never_matches(workload: &Tree) -> bool {
    let workload = workload.clone().into_value();
    let spec = workload.member("spec");
    let selector = match spec.member("selector") {
        Value::Null => return true,
        labels if workload.text("kind") == "ReplicationController" => {
            Selector::from_json(&json!({ "matchLabels": labels }))
        }
        selector => Selector::from_json(selector),
    };
    let labels = spec.member("template").member("metadata").member("labels");
    selector.requirements().iter().any(|requirement| never_holds(requirement, labels))
}

fn never_holds(Requirement { key, condition }: &Requirement, labels: &Value) -> bool {
    let label = labels.label(key);
    let depends_on_unknown = match (label, condition) {
        (None, _) => {
            let mut keys = labels.as_object().into_iter().flat_map(|labels| labels.keys());
            keys.any(|written| may_become_equal(written, key))
        }
        (Some(value), Condition::In(values) | Condition::NotIn(values)) => {
            values.iter().any(|it| may_become_equal(value, it))
        }
        (Some(_), _) => false,
    };
    !is_unknown(key) && !depends_on_unknown && !condition.holds(label)
}

/// Whether one of the texts is unknown, and their known beginnings and ends agree.
fn may_become_equal(one: &str, other: &str) -> bool {
    let (start, end) = known_ends(one);
    let (other_start, other_end) = known_ends(other);
    (is_unknown(one) || is_unknown(other))
        && (start.starts_with(other_start) || other_start.starts_with(start))
        && (end.ends_with(other_end) || other_end.ends_with(end))
}

/// The text before the first variable, and after the last.
fn known_ends(text: &str) -> (&str, &str) {
    if text.starts_with(ENCRYPTED) {
        return ("", "");
    }
    let mut parts = VARIABLE.split(text);
    let start = parts.next().unwrap_or_default();
    (start, parts.last().unwrap_or(start))
}
