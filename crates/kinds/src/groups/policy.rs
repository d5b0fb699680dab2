//! API group `policy`.

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Error, Path, Shown};

use crate::common::Errors;
use crate::common::cells::age_of;
use crate::common::fields::{name, number, present, scalar};
use crate::common::{checks, conditions, selector};
use crate::kind::{Column, Kind, Names, SPEC, Table};
use crate::traits::Traits;

pub(super) const KINDS: &[Kind] =
    &[Kind::new("policy", "PodDisruptionBudget", "poddisruptionbudgets")
        .table(&POD_DISRUPTION_BUDGET)
        .rules(validate_budget)
        .names(Names::Anything)
        .status(|_| {
            json!({"disruptionsAllowed": 0, "currentHealthy": 0, "desiredHealthy": 0,
                "expectedPods": 0})
        })
        .generation(SPEC)
        .traits(Traits { allows_unconditional_update: false, ..Traits::PLAIN })
        .lenient_generate_name()
        .status_rules(conditions::validate_status)];

/// Upstream: `ValidatePodDisruptionBudgetSpec`.
fn validate_budget(errors: &mut Errors, object: &Value) {
    let spec = object.member("spec");
    let path = Path::new("spec");
    let fields = ["minAvailable", "maxUnavailable"];
    if fields.iter().all(|field| spec.has(field)) {
        let detail = "minAvailable and maxUnavailable cannot be both set";
        let shown = json!({"MinAvailable": spec.member("minAvailable"),
            "Selector": spec.member("selector"), "MaxUnavailable": spec.member("maxUnavailable"),
            "UnhealthyPodEvictionPolicy": spec.member("unhealthyPodEvictionPolicy")});
        errors.push(Error::invalid(&path, Shown::json(&shown), detail));
    }
    for field in fields {
        checks::int_or_percent(errors, &path.child(field), spec.member(field));
        checks::at_most_all(errors, &path.child(field), spec.member(field));
    }
    selector::validate(errors, spec.member("selector"), &path.child("selector"));
}

static POD_DISRUPTION_BUDGET: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Min Available", "How many pods, or what share of them, must stay available."),
        Column::text(
            "Max Unavailable",
            "How many pods, or what share of them, may be unavailable.",
        ),
        Column::text("Allowed Disruptions", "How many pods may be evicted at this moment.")
            .of_type("integer"),
        Column::AGE,
    ],
    |object, now| {
        vec![
            name(object),
            bound(object, "/spec/minAvailable"),
            bound(object, "/spec/maxUnavailable"),
            number(object, "/status/disruptionsAllowed"),
            age_of(object, now),
        ]
    },
);

fn bound(budget: &Value, pointer: &str) -> Value {
    present(budget, pointer).map_or_else(|| "N/A".into(), |bound| scalar(bound).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::cells;

    #[test]
    fn bounds_show_as_counts_or_percentages() {
        let object = json!({
            "metadata": {"name": "p"}, "spec": {"maxUnavailable": "25%"},
            "status": {"disruptionsAllowed": 2},
        });
        assert_eq!(
            cells(&POD_DISRUPTION_BUDGET, &object),
            json!(["p", "N/A", "25%", 2, "<unknown>"])
        );
        let object = json!({"metadata": {"name": "p"}, "spec": {"minAvailable": 3}});
        assert_eq!(
            cells(&POD_DISRUPTION_BUDGET, &object),
            json!(["p", "3", "N/A", 0, "<unknown>"])
        );
    }
}
