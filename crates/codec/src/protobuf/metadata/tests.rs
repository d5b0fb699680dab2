use api::meta::ObjectMeta;
use api::schema::Described as _;
use serde_json::{Value, json};

use super::metadata_message;
use crate::protobuf::generate::{RandomSource, object};
use crate::protobuf::{message, partial_object_metadata};

/// Encodes the metadata in the field orders of built-in and of custom resources, and compares each
/// result with that of the general encoder. Returns whether both orders were encoded.
fn check(metadata: Value) -> bool {
    let mut sorted = metadata.clone();
    sorted.sort_all_objects();
    let outcomes = [metadata, sorted].map(|mut metadata| {
        let json = crate::json::to_vec(&metadata);
        let Some(fast) = metadata_message(&json.into(), "7") else { return false };

        metadata.as_object_mut().unwrap().entry("resourceVersion").or_insert(json!("7"));
        let general = message(partial_object_metadata(), &json!({ "metadata": metadata }), None);
        assert_eq!(fast.to_vec(), general, "{metadata}");
        assert_eq!(fast.encoded_len(), general.len(), "{metadata}");
        true
    });
    outcomes == [true, true]
}

#[test]
fn every_field_of_object_meta_is_encoded_as_by_the_general_encoder() {
    for seed in 0..500 {
        let mut metadata =
            object(&mut RandomSource::new(seed), ObjectMeta::type_def().unwrap(), 10);
        check(metadata.clone());

        let entries = metadata.get_mut("managedFields").and_then(Value::as_array_mut);
        for entry in entries.into_iter().flatten() {
            // The key grows with the seed, so `fieldsV1` ends at every offset of a search block.
            let key = format!("f:{}", "x".repeat(seed as usize));
            entry["fieldsV1"] =
                json!({ key: { r#"k:{"port":80,"protocol":"TCP"}"#: { ".": {} } } });
        }

        metadata["annotations"] = json!({ "a": "\"b\\\n.".repeat(seed as usize) });
        assert!(check(metadata.clone()), "{metadata}");
    }
}

/// A string made of JSON punctuation and field names, to mislead the search for a field's end.
fn misleading_text(source: &mut RandomSource) -> String {
    const PARTS: [&str; 16] = [
        "manager", "fieldsV1", "name", "f:a", "f:b", "}", "}}", "{", ",", "}},{", "}}]}", "}}],",
        "[", "\"", "\\", "<",
    ];
    (0..=source.below(2)).map(|_| PARTS[source.below(PARTS.len())]).collect()
}

fn misleading_value(source: &mut RandomSource, depth: usize) -> Value {
    let items = 0..source.below(depth + 1);
    match source.below(8) {
        0 => misleading_text(source).into(),
        1 => items.map(|_| misleading_value(source, depth - 1)).collect(),
        _ => {
            items.map(|_| (misleading_text(source), misleading_value(source, depth - 1))).collect()
        }
    }
}

#[test]
fn misleading_managed_fields_are_encoded_correctly_or_declined() {
    let mut source = RandomSource::new(1);
    let mut encoded = 0;
    for _ in 0..10_000 {
        let entries = (0..=source.below(2)).map(|_| {
            let mut entry = json!({
                "manager": misleading_text(&mut source),
                "fieldsV1": misleading_value(&mut source, 3),
                "subresource": misleading_text(&mut source),
            });
            entry.as_object_mut().unwrap().retain(|_, _| source.below(3) > 0);
            entry
        });
        let metadata = json!({ "name": "a", "managedFields": entries.collect::<Value>() });
        encoded += usize::from(check(metadata));
    }
    assert!((1_000..9_000).contains(&encoded), "{encoded}");
}

#[test]
fn unusual_metadata_is_left_to_the_general_encoder() {
    for json in [
        r#"{"unknown":"a"}"#,
        r#"{"creationTimestamp":"0001-01-01T00:00:00Z"}"#,
        r#"{"creationTimestamp":"2026-01-01T00:00:00+01:00"}"#,
        r#"{"labels":{"b":"","a":""}}"#,
        r#"{"managedFields":[{"fieldsV1":{}}, {"fieldsV1":{}}]}"#,
        r#"{"managedFields":[{"fieldsV1":{"a":{},"fieldsV1":{"[":{}}}}]}"#,
        r#"{"managedFields":[{"fieldsV1":{"a":{},"manager":"[","fieldsV1":{}}}]}"#,
        r#"{"managedFields":[{"fieldsV1":{"a":[{"b":{}},{"fieldsV1":{}}]}}]}"#,
    ] {
        assert!(metadata_message(&json.into(), "").is_none(), "{json}");
    }
}
