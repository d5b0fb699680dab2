//! The status conditions of CRDs.

use api::json::Fields;
use crds::definition::{ApprovalState, approval_state};
use serde_json::{Value, json};

/// A condition in a CRD's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub(super) name: &'static str,
    pub(super) is_true: bool,
    reason: &'static str,
    message: String,
}

impl Condition {
    pub(super) fn met(
        name: &'static str,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self { name, is_true: true, reason, message: message.into() }
    }

    pub(super) fn unmet(
        name: &'static str,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self { name, is_true: false, reason, message: message.into() }
    }
}

/// Whether a CRD's condition of type `name` is `True`. Upstream: `IsCRDConditionTrue`.
#[must_use]
pub fn is_true(crd: &Value, name: &str) -> bool {
    find(crd, name).is_some_and(|condition| condition.text("status") == "True")
}

fn find<'a>(crd: &'a Value, name: &str) -> Option<&'a Value> {
    let conditions = crd.member("status").items("conditions");
    conditions.iter().find(|condition| condition.text("type") == name)
}

/// Adds or replaces a condition. `lastTransitionTime` changes only with the condition's status.
/// Upstream: `SetCRDCondition`.
pub fn set_condition(crd: &mut Value, condition: &Condition, now: &str) {
    if !crd.is_object() {
        return;
    }

    let Condition { name, is_true, reason, message } = condition;
    let status = if *is_true { "True" } else { "False" };
    let before = find(crd, name);
    let since = before.filter(|before| before.text("status") == status);
    let since = since.map_or(now, |before| before.text("lastTransitionTime"));
    let new = json!({
        "type": name,
        "status": status,
        "lastTransitionTime": since,
        "reason": reason,
        "message": message,
    });

    let is_new = before.is_none();
    let status = crd.ensure("status");
    if !status.is_object() {
        return;
    }
    if is_new {
        status.push_item("conditions", new);
        return;
    }
    for condition in status.items_mut("conditions").filter(|each| each.text("type") == *name) {
        *condition = new.clone();
    }
}

/// The API approval condition of a CRD in a protected group; `None` in other groups.
pub(super) fn approval(crd: &Value) -> Option<Condition> {
    let name = "KubernetesAPIApprovalPolicyConformant";
    let (state, message) = approval_state(crd)?;
    Some(match state {
        ApprovalState::Approved => Condition::met(name, "ApprovedAnnotation", message),
        ApprovalState::Bypassed => Condition::unmet(name, "UnapprovedAnnotation", message),
        ApprovalState::Missing => Condition::unmet(name, "MissingAnnotation", message),
        ApprovalState::Invalid => Condition::unmet(name, "InvalidAnnotation", message),
    })
}
