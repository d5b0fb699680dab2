//! JSON merge patches (RFC 7386).
//!
//! Upstream: `MergePatch` in `gopkg.in/evanphx/json-patch.v4`.

use std::collections::BTreeSet;

use api::decode::Tree;
use serde_json::{Map, Value};

use crate::duplicates::note_duplicates;
use crate::{PatchError, Patched};

/// Applies a merge patch: objects are merged, `null` deletes, and any other value replaces.
///
/// Merged objects get sorted keys, and untouched ones keep their order. This is visible in errors
/// in which kube-apiserver prints the whole document.
///
/// # Errors
///
/// [`PatchError::BadRequest`] for a patch that is not an object.
pub fn merge_patch(target: Value, patch: Tree) -> Result<Patched, PatchError> {
    let mut problems = Vec::new();
    note_duplicates(&patch, "", &mut problems);
    match patch {
        Tree::Object(_) => {}
        Tree::Null => return Err(PatchError::BadRequest("Invalid JSON Patch".to_owned())),
        other => {
            return Err(PatchError::BadRequest(format!(
                "error decoding patch: json: cannot unmarshal {} into Go value of type \
                 map[string]interface {{}}",
                other.kind()
            )));
        }
    }
    Ok(Patched { value: merged(target, patch.into_value()), problems })
}

fn merged(target: Value, patch: Value) -> Value {
    let (mut members, patch) = match (target, patch) {
        (Value::Object(members), Value::Object(patch)) => (members, patch),
        (_, Value::Object(patch)) => (Map::new(), patch),
        // kube-apiserver does not strip nulls from a value that replaces an object.
        (Value::Object(_), patch) => return patch,
        (_, Value::Array(items)) => return items.into_iter().map(without_nulls).collect(),
        (_, patch) => return patch,
    };

    let mut gone = BTreeSet::new();
    for (name, value) in patch {
        if value.is_null() {
            gone.insert(name);
        } else {
            let place = members.entry(name).or_insert(Value::Null);
            *place = merged(place.take(), value);
        }
    }

    if !gone.is_empty() {
        members.retain(|name, _| !gone.contains(name));
    }
    members.sort_keys();
    Value::Object(members)
}

/// Strips `null` fields from an item of a replacement list. An item that is itself `null` stays.
fn without_nulls(item: Value) -> Value {
    if item.is_null() { item } else { merged(Value::Null, item) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn apply(target: &Value, patch: &Value) -> Result<Value, PatchError> {
        merge_patch(target.clone(), Tree::from(patch.clone())).map(|patched| patched.value)
    }

    #[test]
    fn the_examples_of_the_rfc_hold() {
        for (target, patch, expected) in [
            (json!({"a": "b"}), json!({"a": "c"}), json!({"a": "c"})),
            (json!({"a": "b"}), json!({"b": "c"}), json!({"a": "b", "b": "c"})),
            (json!({"a": "b"}), json!({"a": null}), json!({})),
            (json!({"a": "b", "b": "c"}), json!({"a": null}), json!({"b": "c"})),
            (json!({"a": ["b"]}), json!({"a": "c"}), json!({"a": "c"})),
            (json!({"a": "c"}), json!({"a": ["b"]}), json!({"a": ["b"]})),
            (
                json!({"a": {"b": "c"}}),
                json!({"a": {"b": "d", "c": null}}),
                json!({"a": {"b": "d"}}),
            ),
            (json!({"a": [{"b": "c"}]}), json!({"a": [1]}), json!({"a": [1]})),
            (json!({"e": null}), json!({"a": 1}), json!({"e": null, "a": 1})),
            (json!({}), json!({"a": {"bb": {"ccc": null}}}), json!({"a": {"bb": {}}})),
        ] {
            assert_eq!(apply(&target, &patch), Ok(expected), "{target} {patch}");
        }
    }

    #[test]
    fn objects_within_lists_come_out_sorted_and_without_nulls_unless_the_list_replaces_an_object() {
        let list = json!([{"z": 1, "b": null, "a": [{"y": null, "x": 1}, null]}, null]);
        let clean = r#"{"l":[{"a":[{"x":1},null],"z":1},null]}"#;
        for before in [json!({}), json!({"l": []}), json!({"l": 1})] {
            assert_eq!(apply(&before, &json!({"l": list})).unwrap().to_string(), clean);
        }
        let after = apply(&json!({"l": {"b": 1}}), &json!({"l": list}));
        assert_eq!(after, Ok(json!({"l": list})));
    }

    #[test]
    fn a_patch_that_is_no_object_is_a_bad_request() {
        assert_eq!(
            apply(&json!({}), &json!([])).unwrap_err().to_string(),
            "error decoding patch: json: cannot unmarshal array into Go value of type \
             map[string]interface {}"
        );
        assert!(matches!(apply(&json!({}), &json!(null)), Err(PatchError::BadRequest(_))));
    }

    #[test]
    fn merged_objects_have_sorted_members_and_untouched_ones_keep_their_order() {
        let target = json!({"kind": "K", "apiVersion": "v", "metadata": {"uid": "u", "name": "n"}, "spec": {"b": 1}});
        let patched = apply(&target, &json!({"spec": {"a": 2}})).unwrap();
        assert_eq!(
            patched.to_string(),
            r#"{"apiVersion":"v","kind":"K","metadata":{"uid":"u","name":"n"},"spec":{"a":2,"b":1}}"#
        );
    }

    #[test]
    fn duplicate_members_of_the_patch_are_noted_and_the_last_one_wins() {
        let patch = api::decode::parse_json(br#"{"spec":{"a":1,"a":2}}"#).unwrap();
        let patched = merge_patch(json!({}), patch).unwrap();
        assert_eq!(patched.problems, ["duplicate field \"spec.a\""]);
        assert_eq!(patched.value, json!({"spec": {"a": 2}}));
    }

    /// The input is the size of a large request body.
    #[test]
    #[ignore = "slow: counts instructions under Valgrind"]
    fn many_members_are_merged_in_time() {
        crate::growth::assert_about_linear(50_000, |size| {
            let object = |value: Value| -> Value {
                (0..size).map(|number| (format!("k{number:06}"), value.clone())).collect()
            };
            let once = apply(&json!({"m": object(json!(""))}), &json!({"m": object(json!("x"))}));
            assert_eq!(once, Ok(json!({"m": object(json!("x"))})));
            let gone = apply(&once.unwrap(), &json!({"m": object(json!(null))}));
            assert_eq!(gone, Ok(json!({"m": {}})));
        });
    }
}
