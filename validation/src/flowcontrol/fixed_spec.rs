//! Compares the spec of a mandatory FlowSchema or priority level with its fixed value.

use api::decode;
use api::schema::{Described, TypeDef};
use serde::Serialize;
use serde_json::Value;

/// Whether `spec` equals `fixed`, if both have their defaults. A stored spec lacks the fields that
/// its Kubernetes version does not have.
pub(super) fn equals<T: Described + Serialize>(spec: &Value, fixed: &T) -> bool {
    let Some(type_def) = T::type_def() else { return false };
    let fixed = serde_json::to_value(fixed).unwrap_or_default();
    with_defaults(type_def, spec.clone()) == with_defaults(type_def, fixed)
}

/// The canonical form of a value, with the defaults of its table.
fn with_defaults(type_def: &TypeDef, value: Value) -> Option<Value> {
    let mut value = decode::decode(type_def, value.into()).ok()?.value;
    type_def.apply_defaults(&mut value);
    Some(value)
}

#[cfg(test)]
mod tests {
    use api::Schema;
    use serde_json::json;

    use super::*;

    #[derive(Serialize, Schema)]
    #[k8s(package = "example.v1")]
    struct Spec {
        rank: i32,
        #[k8s(default = 7)]
        weight: Option<i32>,
        note: Option<String>,
    }

    #[test]
    fn a_field_that_the_fixed_spec_leaves_out_must_have_its_default() {
        for (spec, expected) in [
            (json!({"rank": 1}), true),
            (json!({"weight": 7, "rank": 1}), true),
            (json!({"rank": 2}), false),
            (json!({"rank": 1, "weight": 3}), false),
            (json!({"rank": 1, "note": "a"}), false),
        ] {
            assert_eq!(
                equals(&spec, &Spec { rank: 1, weight: None, note: None }),
                expected,
                "{spec}"
            );
        }
    }
}
