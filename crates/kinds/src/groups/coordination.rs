//! API group `coordination.k8s.io`.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::cells::age_of;
use crate::common::fields::{name, text};
use crate::common::{Errors, checks};
use crate::kind::{Column, Kind, Table};
use crate::traits::Traits;

pub(super) const KINDS: &[Kind] = &[Kind::new("coordination.k8s.io", "Lease", "leases")
    .table(&LEASE)
    .rules(validate_strategy)
    .traits(Traits {
        allows_unconditional_update: false,
        allows_create_on_update: true,
        ..Traits::PLAIN
    })
    .lenient_generate_name()];

static LEASE: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Holder", "The identity of whoever holds the lease at this moment."),
        Column::AGE,
    ],
    |object, now| vec![name(object), text(object, "/spec/holderIdentity"), age_of(object, now)],
);

/// Upstream: `ValidateCoordinatedLeaseStrategy`.
fn validate_strategy(errors: &mut Errors, lease: &Value) {
    let spec = lease.member("spec");
    if spec.text("strategy").contains('/') {
        checks::qualified_name(errors, &"spec.strategy", spec.text("strategy"));
    } else if spec.has("strategy") {
        checks::one_of_if_any(
            errors,
            spec,
            &Path::new("spec"),
            "strategy",
            &["OldestEmulationVersion"],
        );
    }
    if !spec.is_blank("preferredHolder") && spec.is_blank("strategy") {
        errors.push(Error::forbidden(
            &"spec.preferredHolder",
            "may only be specified if `strategy` is defined",
        ));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::cells;

    #[test]
    fn a_released_lease_shows_no_holder() {
        for (holder, expected) in [(json!("me"), "me"), (json!(""), ""), (json!(null), "")] {
            let object = json!({"metadata": {"name": "l"}, "spec": {"holderIdentity": holder}});
            assert_eq!(cells(&LEASE, &object), json!(["l", expected, "<unknown>"]));
        }
    }
}
