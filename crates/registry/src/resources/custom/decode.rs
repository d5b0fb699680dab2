//! Decodes custom resources.

use api::decode::{Decoded, Tree, decode_in_place};
use api::meta::GroupVersionKind;
use api::meta::ObjectMeta;
use api::quote::go_quote;
use api::schema::Described as _;
use crds::schema::Schema;
use patch::note_duplicates;
use serde_json::Value;

use crate::resources::DecodeError;

const METADATA: &str = "metadata";

/// Decodes metadata as ObjectMeta and prunes the rest by the schema. Outside metadata, values of
/// the wrong type are left for validation to report.
pub(super) fn read(
    kind: &GroupVersionKind,
    schema: &Schema,
    tree: Tree,
) -> Result<Decoded, DecodeError> {
    let mut problems = Vec::new();
    note_duplicates(&tree, "", &mut problems);
    let decoded = read_value(kind, schema, tree.into_value())?;
    problems.extend(decoded.problems);
    Ok(Decoded { value: decoded.value, problems })
}

/// Like [`read`], for a document that can have no duplicate fields.
pub(super) fn read_value(
    kind: &GroupVersionKind,
    schema: &Schema,
    mut value: Value,
) -> Result<Decoded, DecodeError> {
    let mut problems = Vec::new();
    if !value.is_object() {
        return Err(DecodeError::NotAnObject(value.to_string()));
    }

    if let Some(metadata) = value.get_mut(METADATA) {
        let decoded = read_metadata(metadata.take())?;
        problems.extend(decoded.problems);
        *metadata = decoded.value;
    }

    // Skip pruning if the object has the wrong kind or apiVersion, because it will be rejected
    // anyway.
    if value["kind"] == *kind.kind && value["apiVersion"] == *kind.group_version() {
        let unknown = schema.prune(&mut value);
        problems
            .extend(unknown.into_iter().map(|path| format!("unknown field {}", go_quote(&path))));
        let reworded = |error| Box::new(kinds::rules::reword_custom(error, schema.release()));
        schema.read_embedded(&mut value).map_err(reworded).map_err(DecodeError::Embedded)?;
    }

    Ok(Decoded { value, problems })
}

fn read_metadata(value: Value) -> Result<Decoded, DecodeError> {
    let Some(type_def) = ObjectMeta::type_def() else {
        return Ok(Decoded { value, problems: Vec::new() });
    };
    let decoded = decode_in_place(type_def, value)?;
    let problems = decoded
        .problems
        .into_iter()
        .map(|problem| problem.replacen("unknown field \"", "unknown field \"metadata.", 1));
    Ok(Decoded { value: decoded.value, problems: problems.collect() })
}

/// Drops empty and `null` metadata fields, which are never serialized.
pub(super) fn drop_empty_metadata(object: &mut Value) {
    let (Some(metadata), Some(type_def)) = (object.get_mut(METADATA), ObjectMeta::type_def())
    else {
        return;
    };
    type_def.prune(metadata);
    if let Value::Object(fields) = metadata {
        fields.retain(|_, value| !value.is_null());
    }
}

/// Whether [`drop_empty_metadata`] has anything to drop.
pub(super) fn has_empty_metadata(object: &Value) -> bool {
    let metadata = &object[METADATA];
    ObjectMeta::type_def().is_some_and(|type_def| type_def.needs_pruning(metadata))
        || metadata.as_object().is_some_and(|fields| fields.values().any(Value::is_null))
}

#[cfg(test)]
mod tests {
    use api::decode::parse_json;
    use serde_json::json;

    use super::*;
    use crate::resources::custom::testing::widgets;

    fn decoded(text: &str) -> Result<Decoded, DecodeError> {
        widgets().decode(parse_json(text.as_bytes()).unwrap())
    }

    const HEAD: &str = r#""apiVersion":"example.com/v1","kind":"Widget""#;

    #[test]
    fn unknown_fields_are_pruned_and_reported_after_duplicates() {
        let text = format!(
            r#"{{{HEAD},"extra":1,"metadata":{{"name":"a","bogus":1}},
            "spec":{{"size":1,"x":2,"size":3}}}}"#
        );
        let Decoded { value, problems } = decoded(&text).unwrap();
        assert_eq!(value["spec"], json!({ "size": 3 }));
        assert_eq!(value.get("extra"), None);
        assert_eq!(
            problems,
            [
                "duplicate field \"spec.size\"",
                "unknown field \"metadata.bogus\"",
                "unknown field \"extra\"",
                "unknown field \"spec.x\"",
            ]
        );
    }

    #[test]
    fn a_wrong_type_fails_decoding_only_in_metadata() {
        let text = format!(r#"{{{HEAD},"metadata":{{"name":"a"}},"spec":{{"size":"x"}}}}"#);
        assert_eq!(decoded(&text).unwrap().value["spec"]["size"], "x");
        let text = format!(r#"{{{HEAD},"metadata":{{"name":1}}}}"#);
        let why = decoded(&text).unwrap_err().to_string();
        assert!(why.starts_with("json: cannot unmarshal number into Go struct field"), "{why}");
    }

    #[test]
    fn an_object_of_another_kind_is_not_pruned() {
        let text = r#"{"apiVersion":"example.com/v1","kind":"Gadget","extra":1}"#;
        let Decoded { value, problems } = decoded(text).unwrap();
        assert_eq!((value["extra"].clone(), problems), (json!(1), Vec::new()));
    }

    #[test]
    fn empty_and_null_metadata_fields_are_dropped() {
        let mut object = json!({
            "metadata": { "name": "a", "labels": {}, "creationTimestamp": null },
            "spec": { "size": null },
        });
        drop_empty_metadata(&mut object);
        assert_eq!(object, json!({ "metadata": { "name": "a" }, "spec": { "size": null } }));
    }
}
