//! JSON patches (RFC 6902), with kube-apiserver's limits and deviations from the RFC.
//!
//! No library is used, because kube-apiserver limits the total size of copies, accepts negative
//! indices, and sorts the fields of the objects that a patch touches.
//!
//! Upstream: `Patch.Apply` in `gopkg.in/evanphx/json-patch.v4`.

mod apply;
mod node;
mod operation;

use api::decode::Tree;
use serde_json::Value;

use crate::{PatchError, Patched};

/// How many operations a patch may have.
const OPERATIONS_MAX: usize = 10_000;

/// Applies a JSON patch: all operations, or none.
///
/// # Errors
///
/// [`PatchError::BadRequest`] if the patch is not a list of operations, [`PatchError::TooLarge`] if
/// it has more than 10,000, [`PatchError::Unprocessable`] if an operation does not apply, and
/// [`PatchError::TestFailed`] if a `test` fails.
pub fn json_patch(target: Value, patch: Tree) -> Result<Patched, PatchError> {
    let operation::ParsedPatch { operations, mut problems, in_document } = operation::read(patch)?;
    if operations.len() > OPERATIONS_MAX {
        return Err(PatchError::TooLarge(format!(
            "Request entity too large: The allowed maximum operations in a JSON patch is \
             {OPERATIONS_MAX}, got {}",
            operations.len()
        )));
    }

    let value = apply::apply(target, operations).map_err(|failure| match failure {
        apply::OperationError::TestFailed(_) => PatchError::TestFailed(failure.to_string()),
        apply::OperationError::TooManyMoved
        | apply::OperationError::TooDeep
        | apply::OperationError::Other(_) => PatchError::Unprocessable(failure.to_string()),
    })?;

    problems.extend(in_document);
    Ok(Patched { value, problems })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn apply(target: &Value, patch: &Value) -> Result<Value, PatchError> {
        json_patch(target.clone(), Tree::from(patch.clone())).map(|patched| patched.value)
    }

    #[test]
    fn a_patch_that_is_no_list_is_a_bad_request() {
        assert_eq!(
            apply(&json!({}), &json!({"op": "add"})).unwrap_err(),
            PatchError::BadRequest(
                "error decoding patch: json: cannot unmarshal object into Go value of type \
                 []handlers.jsonPatchOp"
                    .to_owned()
            )
        );
    }

    #[test]
    fn duplicate_fields_are_reported_for_patch_and_document() {
        let patch = br#"[{"op":"add","path":"/a/1","value":{"b":1,"b":2}},
                         {"op":"add","path":"/c","value":{"d":[{"e":1,"e":2}]}},
                         {"op":"test","path":"/c/d","value":[{"e":2}]}]"#;
        let patch = api::decode::parse_json(patch).unwrap();
        assert_eq!(
            json_patch(json!({"a": [0]}), patch).unwrap().problems,
            [
                "json patch duplicate field \"[0].value.b\"",
                "json patch duplicate field \"[1].value.d[0].e\"",
                "duplicate field \"a[1].b\""
            ]
        );
    }

    #[test]
    fn an_operation_of_the_wrong_shape_is_a_bad_request() {
        for (patch, text) in [
            (
                json!([5]),
                "json: cannot unmarshal number into Go value of type handlers.jsonPatchOp",
            ),
            (
                json!([{"op": 5}]),
                "json: cannot unmarshal number into Go struct field jsonPatchOp.op of type string",
            ),
        ] {
            let error = apply(&json!({}), &patch).unwrap_err();
            assert_eq!(error, PatchError::BadRequest(format!("error decoding patch: {text}")));
        }
    }

    #[test]
    fn more_than_ten_thousand_operations_are_too_many() {
        let operation = json!({"op": "test", "path": "/a", "value": 1});
        let patch = |count| Value::Array(vec![operation.clone(); count]);
        assert_eq!(apply(&json!({"a": 1}), &patch(10_000)), Ok(json!({"a": 1})));
        assert_eq!(
            apply(&json!({"a": 1}), &patch(10_001)).unwrap_err(),
            PatchError::TooLarge(
                "Request entity too large: The allowed maximum operations in a JSON patch is \
                 10000, got 10001"
                    .to_owned()
            )
        );
    }

    #[test]
    fn unknown_and_duplicate_members_of_operations_are_noted() {
        let patch = api::decode::parse_json(
            br#"[{"op":"test","path":"/a","path":"/a","foo":1,"value":{"x":1,"x":1}}]"#,
        );
        let patched = json_patch(json!({"a": {"x": 1}}), patch.unwrap()).unwrap();
        assert_eq!(
            patched.problems,
            [
                "json patch duplicate field \"[0].path\"",
                "json patch unknown field \"[0].foo\"",
                "json patch duplicate field \"[0].value.x\""
            ]
        );
    }

    #[test]
    fn an_empty_patch_and_null_change_nothing() {
        let target = json!({"b": 1, "a": 2});
        assert_eq!(apply(&target, &json!([])), Ok(target.clone()));
        assert_eq!(apply(&target, &json!(null)), Ok(target));
    }

    #[test]
    fn a_failing_operation_is_unprocessable() {
        for patch in [
            json!([{"op": "test", "path": "/a", "value": 2}]),
            json!([{"op": "remove", "path": "/nope"}]),
            json!([{"op": "bogus", "path": "/a"}]),
            json!([{"path": "/a"}]),
            json!([null]),
            json!([{"op": "replace", "path": "/x/y", "value": 1}]),
            json!([{"op": "add", "path": "/x/y", "value": 1}]),
            json!([{"op": "remove", "path": "/list/5"}]),
            json!([{"op": "move", "from": "/nope", "path": "/a"}]),
            json!([{"op": "copy", "from": "/nope/x", "path": "/a"}]),
        ] {
            let result = apply(&json!({"a": 1, "list": [1]}), &patch);
            assert!(
                matches!(result, Err(PatchError::Unprocessable(_) | PatchError::TestFailed(_))),
                "{patch}"
            );
        }
    }
}
