//! The `conditions` of a status.

use api::json::Fields;
use serde_json::{Value, json};

/// The condition of a type, or null.
pub(crate) fn find<'a>(status: &'a Value, kind: &str) -> &'a Value {
    status
        .items("conditions")
        .iter()
        .find(|condition| condition.text("type") == kind)
        .unwrap_or_default()
}

pub(crate) fn is_true(status: &Value, kind: &str) -> bool {
    find(status, kind).text("status") == "True"
}

pub(crate) fn new(kind: &str, holds: bool, reason: &str, message: &str) -> Value {
    let mut condition = json!({ "type": kind, "status": if holds { "True" } else { "False" } });
    for (field, text) in [("reason", reason), ("message", message)] {
        if !text.is_empty() {
            condition.set(field, text);
        }
    }
    condition
}

/// Replaces or appends a condition. Its `lastTransitionTime` changes only with its status, and its
/// `observedGeneration` only when the status is stamped.
pub(crate) fn set(status: &mut Value, mut condition: Value, now: &Value) {
    let old = find(status, condition.text("type"));
    let since = if old.text("status") == condition.text("status") {
        old.member("lastTransitionTime")
    } else {
        now
    };
    condition.set("lastTransitionTime", since.clone());
    if let Some(generation) = old.int("observedGeneration") {
        condition.set("observedGeneration", generation);
    }
    match status.items_mut("conditions").find(|old| old.text("type") == condition.text("type")) {
        Some(old) => *old = condition,
        None => status.push_item("conditions", condition),
    }
}

pub(crate) fn remove(status: &mut Value, kind: &str) -> Option<Value> {
    let conditions = status.present_mut("conditions")?.as_array_mut()?;
    let index = conditions.iter().position(|condition| condition.text("type") == kind)?;
    Some(conditions.remove(index))
}
