//! Validation of `metav1.Condition`.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};

use super::Errors;
use super::checks;

const STATUSES: [&str; 3] = ["False", "True", "Unknown"];
const REASON_BYTES_MAX: usize = 1024;
const MESSAGE_BYTES_MAX: usize = 32 * 1024;
const REASON_RULE: &str = "a condition reason must start with alphabetic character, optionally \
    followed by a string of alphanumeric characters or '_,:', and must end with an alphanumeric \
    character or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName',  or 'ReasonA,ReasonB',  or \
    'ReasonA:ReasonB', regex used for validation is '[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?')";

/// Validates the `conditions` of a status. Upstream: `ValidateConditions`.
pub(crate) fn validate(errors: &mut ErrorList, status: &Value, path: &Path) {
    let mut types = BTreeSet::new();
    for (index, condition) in status.items("conditions").iter().enumerate() {
        let (path, name) = (path.child("conditions").index(index), condition.text("type"));
        if !types.insert(name) {
            errors.push(Error::duplicate(&path.child("type"), name));
        }
        checks::qualified_name(errors, &path.child("type"), name);
        let status = condition.text("status");
        if !STATUSES.contains(&status) {
            errors.push(Error::not_supported(
                &path.child("status"),
                Shown::json(&status),
                &STATUSES,
            ));
        }
        if let Some(generation) = condition.int("observedGeneration").filter(|count| *count < 0) {
            let detail = "must be greater than or equal to zero";
            errors.push(Error::invalid(&path.child("observedGeneration"), generation, detail));
        }
        checks::required(errors, condition, &path, "lastTransitionTime");
        let reason = condition.text("reason");
        if checks::required(errors, condition, &path, "reason") && !is_reason(reason) {
            errors.push(Error::invalid(&path.child("reason"), reason, REASON_RULE));
        }
        for (field, max) in [("reason", REASON_BYTES_MAX), ("message", MESSAGE_BYTES_MAX)] {
            if condition.text(field).len() > max {
                errors.push(Error::too_long(&path.child(field), max));
            }
        }
    }
}

/// Validates the reasons in the health of a volume. Validation tags check the rest.
pub(crate) fn validate_health(errors: &mut ErrorList, health: &Value, path: &Path) {
    for (index, condition) in health.items("healthConditions").iter().enumerate() {
        let reason = condition.text("reason");
        if !reason.is_empty() && !is_reason(reason) {
            let path = path.child("healthConditions").index(index).child("reason");
            errors.push(Error::invalid(&path, reason, REASON_RULE));
        }
    }
}

fn is_reason(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && !text.ends_with([',', ':'])
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_,:".contains(&byte))
}

/// Validates a status update of a kind whose status has no rules besides those of conditions.
pub(crate) fn validate_status(errors: &mut Errors, object: &Value, _: &Value) {
    validate(errors, object.member("status"), &Path::new("status"));
}
