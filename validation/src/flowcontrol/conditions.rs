//! Validation of `status.conditions`. Upstream: `ValidateFlowSchemaStatus`.

use std::collections::BTreeSet;

use api::json::Fields as _;
use serde_json::Value;

use crate::field::{Error, ErrorList, PathRef, Shown};

/// Checks that every condition has a type and that no type is repeated.
pub(super) fn validate(object: &Value) -> ErrorList {
    let path = PathRef::new("status");
    let path = path.child("conditions");
    let mut errors = ErrorList::default();
    let mut seen = BTreeSet::new();
    let conditions = object.member("status").items("conditions");
    for (index, condition) in conditions.iter().enumerate() {
        let condition_type = condition.text("type");
        let path = path.index(index);
        let path = path.child("type");
        if !seen.insert(condition_type) {
            errors.push(Error::duplicate(&path, Shown::json(&condition_type)));
        }
        if condition_type.is_empty() {
            errors.push(Error::required(&path, ""));
        }
    }
    errors
}
