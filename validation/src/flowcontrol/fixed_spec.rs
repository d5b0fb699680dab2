//! Compares the spec of a mandatory FlowSchema or priority level with its fixed value.

use api::decode;
use api::schema::{Described, TypeDef};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Whether `spec` equals `fixed`. The struct `T` cannot hold the `added_fields` of its table, so
/// these must have their defaults.
pub(super) fn equals<T>(spec: &Value, fixed: &T) -> bool
where
    T: Described + Serialize + DeserializeOwned + PartialEq,
{
    let Some(type_def) = T::type_def() else { return false };
    let fixed_json = serde_json::to_value(fixed).unwrap_or_default();
    T::deserialize(spec).is_ok_and(|spec| spec == *fixed)
        && with_defaults(type_def, spec.clone()) == with_defaults(type_def, fixed_json)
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
    use serde::Deserialize;
    use serde_json::json;

    use super::*;

    #[derive(PartialEq, Serialize, Deserialize, Schema)]
    #[k8s(package = "example.v1", added_fields = LaterFields)]
    struct Spec {
        rank: i32,
    }

    #[derive(Schema)]
    #[k8s(package = "example.v1")]
    #[expect(dead_code, reason = "only its table is used")]
    struct LaterFields {
        #[k8s(default = 7)]
        weight: Option<i32>,
        note: Option<String>,
    }

    #[test]
    fn an_added_field_of_a_fixed_spec_must_have_its_default() {
        for (spec, expected) in [
            (json!({"rank": 1}), true),
            (json!({"weight": 7, "rank": 1}), true),
            (json!({"rank": 2}), false),
            (json!({"rank": 1, "weight": 3}), false),
            (json!({"rank": 1, "note": "a"}), false),
        ] {
            assert_eq!(equals(&spec, &Spec { rank: 1 }), expected, "{spec}");
        }
    }
}
