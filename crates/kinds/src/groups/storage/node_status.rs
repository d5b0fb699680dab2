//! Status validation of CSINodes: the health that each driver reports.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};
use validation::format::condition_reason;

use crate::common::{Errors, checks};
use crate::groups::core::persistent_volume::ACCESS_MODES;
use crate::groups::core::pod::validation::volume_source;

const CONDITIONS_MAX: usize = 16;
const STATUSES: [&str; 4] =
    ["StorageDegraded", "StorageHealthUnknown", "StorageHealthy", "StorageUnreachable"];
const FIRST_STATUSES: [&str; 2] = ["StorageDegraded", "StorageUnreachable"];

/// Upstream: `ValidateCSINodeStatusUpdate`.
pub(super) fn validate(errors: &mut Errors, node: &Value, _: &Value) {
    let mut drivers = BTreeSet::new();
    for (index, health) in node.member("status").items("storageHealth").iter().enumerate() {
        let path = Path::new("status").child("storageHealth").index(index);
        if !drivers.insert(health.text("name")) {
            errors.push(Error::duplicate(&path, health.text("name")));
        }
        volume_source::driver_name(errors, health, &path, "name");
        let conditions = health.items("healthConditions");
        let path = path.child("healthConditions");
        if conditions.len() > CONDITIONS_MAX {
            errors.push(Error::too_many(&path, conditions.len(), CONDITIONS_MAX));
            continue;
        }
        for (index, condition) in conditions.iter().enumerate() {
            validate_condition(errors, condition, &path.index(index));
        }
    }
}

fn validate_condition(errors: &mut Errors, condition: &Value, path: &Path) {
    if errors.follows_tags_of("storage.v1.StorageHealthCondition.status") {
        checks::one_of(errors, condition, path, "status", &STATUSES);
    } else {
        checks::one_of_if_any(errors, condition, path, "status", &FIRST_STATUSES);
    }
    if checks::required(errors, condition, path, "reason") {
        let reason = condition.text("reason");
        errors.push_invalid(&path.child("reason"), reason, condition_reason(reason));
    }
    for (field, max) in [("reason", 256), ("message", 1024)] {
        if condition.text(field).len() > max {
            errors.push(Error::too_long(&path.child(field), max));
        }
    }
    checks::one_of_if_any(errors, condition, path, "accessMode", &ACCESS_MODES);
    checks::one_of_if_any(errors, condition, path, "volumeMode", &["Block", "Filesystem"]);
}
