//! PodGroup. Most of its rules are validation tags.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::cells::age_of;
use crate::common::fields::{name, text_or};
use crate::common::objects::empty;
use crate::common::{Errors, checks, conditions};
use crate::kind::{Column, Kind, Table};
use crate::traits::Traits;

pub(super) const KIND: Kind = Kind::new("scheduling.k8s.io", "PodGroup", "podgroups")
    .table(&POD_GROUP)
    .rules(validate_pod_group)
    .update_rules(|_, _, _| {})
    .status(empty)
    .status_rules(validate_status)
    .traits(Traits { allows_unconditional_update: false, ..Traits::PLAIN })
    .lenient_generate_name();

/// Upstream: `ValidatePodGroup`.
fn validate_pod_group(errors: &mut Errors, group: &Value) {
    let spec = group.member("spec");
    if spec.has("parentCompositePodGroupName") && !spec.has("workloadRef") {
        let detail = "must be set when parentCompositePodGroupName is set";
        errors.push(Error::required(&"spec.workloadRef", detail).with_origin("dependentRequired"));
    }
}

/// Upstream: `ValidatePodGroupStatusUpdate`.
fn validate_status(errors: &mut Errors, group: &Value, old: &Value) {
    conditions::validate_status(errors, group, old);
    let claims = checks::texts_of(group.member("spec"), "resourceClaims", "name");
    for (index, claim) in group.member("status").items("resourceClaimStatuses").iter().enumerate() {
        if !claims.contains(claim.text("name")) {
            let path = Path::new("status").child("resourceClaimStatuses").index(index);
            let detail = "must match the name of an entry in `spec.resourceClaims`";
            errors.push(Error::invalid(&path.child("name"), claim.text("name"), detail));
        }
    }
}

static POD_GROUP: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Policy", "Whether the pods are scheduled as a gang, or one by one."),
        Column::text("Workload", "The Workload from whose template the group was made."),
        Column::text("Status", "Whether the group was scheduled, or why it is disrupted."),
        Column::AGE,
    ],
    |group, now| {
        let is_gang = group.member("spec").member("schedulingPolicy").has("gang");
        vec![
            name(group),
            if is_gang { "Gang" } else { "Basic" }.into(),
            text_or(group, "/spec/workloadRef/workloadName", "<none>"),
            status(group).into(),
            age_of(group, now),
        ]
    },
);

fn status(group: &Value) -> &str {
    let conditions = group.member("status").items("conditions");
    let find = |wanted: &str| conditions.iter().find(|each| each.text("type") == wanted);
    match (find("DisruptionTarget"), find("PodGroupInitiallyScheduled")) {
        (Some(disruption), _) => disruption.text("reason"),
        (None, Some(scheduled)) if scheduled.text("status") == "True" => "Scheduled",
        (None, Some(_)) => "Unschedulable",
        (None, None) => "Pending",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::cells;

    #[test]
    fn a_disruption_takes_precedence_over_scheduling() {
        let scheduled = |status| json!({"type": "PodGroupInitiallyScheduled", "status": status});
        for (conditions, expected) in [
            (json!([]), "Pending"),
            (json!([scheduled("True")]), "Scheduled"),
            (json!([scheduled("False")]), "Unschedulable"),
            (json!([scheduled("True"), {"type": "DisruptionTarget", "reason": "Why"}]), "Why"),
        ] {
            let group = json!({"metadata": {"name": "a"}, "status": {"conditions": conditions}});
            let row = json!(["a", "Basic", "<none>", expected, "<unknown>"]);
            assert_eq!(cells(&POD_GROUP, &group), row);
        }
    }
}
