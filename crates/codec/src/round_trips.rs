//! Objects of every served kind survive a round trip through every media type.

use api::decode::{Decoded, decode, decode_in_place, parse_json};
use api::json::{Order, push_value};
use api::schema::TypeDef;
use serde_json::{Value, json};

use super::protobuf::generate::{RandomSource, object};
use super::protobuf::{
    Message, known, message, message_of_stored, message_of_text, partial_object_metadata,
};
use super::{MediaType, body, json, yaml};
use api::meta::GroupVersionKind;

/// The number of objects per kind.
const OBJECTS: u64 = 12;
/// The depth below which generated objects get no optional fields.
const DEPTH: usize = 8;

/// An object in canonical form, generated from a seed.
fn canonical(kind: &GroupVersionKind, type_def: &TypeDef, seed: u64) -> Value {
    let mut value = object(&mut RandomSource::new(seed), type_def, DEPTH);
    body::set_type_meta(&mut value, kind);
    let tree = parse_json(value.to_string().as_bytes()).unwrap();
    let Decoded { value, problems } = decode(type_def, tree).unwrap();
    assert_eq!(problems, [""; 0], "{}", kind.kind);
    value
}

/// Parses and decodes an encoded object.
fn read(type_def: &TypeDef, text: &[u8], media_type: MediaType) -> Result<Value, String> {
    let tree = body::parse(text, media_type)?;
    decode(type_def, tree).map(|decoded| decoded.value).map_err(|mismatch| mismatch.to_string())
}

/// Excerpts of both texts around their first difference, for a failure message.
fn difference(found: &str, expected: &str) -> String {
    let same = found.chars().zip(expected.chars()).take_while(|(a, b)| a == b).count();
    let part =
        |text: &str| text.chars().skip(same.saturating_sub(40)).take(120).collect::<String>();
    format!("{}\n{}", part(found), part(expected))
}

/// Writes and reads objects of every kind.
fn check(media_type: MediaType, write: impl Fn(&Value) -> Vec<u8>) {
    let mut kinds = 0;
    for (kind, type_def) in known::kinds() {
        kinds += 1;
        for seed in 0..OBJECTS {
            let value = canonical(&kind, &type_def, seed << 32 | kinds);
            let text = write(&value);
            let found = read(&type_def, &text, media_type).map(|found| found.to_string());
            let found = found.unwrap_or_else(|error| error);
            let value = value.to_string();
            assert!(found == value, "{} {seed}:\n{}", kind.kind, difference(&found, &value));
        }
    }

    assert!(kinds > 80, "{kinds}");
}

#[test]
fn json_loses_nothing() {
    check(MediaType::Json, json::to_vec);
    check(MediaType::Json, json::to_vec_pretty);
}

#[test]
fn yaml_loses_nothing() {
    check(MediaType::Yaml, yaml::to_vec);
}

#[test]
fn protobuf_loses_nothing() {
    check(MediaType::Protobuf, |value| known::write(value).unwrap());
}

#[test]
fn json_is_the_same_when_written_in_pieces() {
    let write = |value: &Value, order| {
        let mut text = String::new();
        push_value(&mut text, value, order);
        text.into_bytes()
    };
    let compare = |value: &Value| {
        let mut sorted = value.clone();
        sorted.sort_all_objects();
        assert_eq!(write(value, Order::Sorted), json::to_vec(&sorted));
        assert_eq!(write(value, Order::Kept), json::to_vec(value));
    };
    let characters: String = ('\0'..'\u{3100}').chain([char::MAX]).collect();
    compare(&json!({ &characters: [characters, 1e21, 1e-7, -0.0, 2.0, u64::MAX, i64::MIN] }));
    for (kind, type_def) in known::kinds() {
        compare(&canonical(&kind, &type_def, 1));
    }
}

/// Randomly mutates about one in `rarity` values: replaces them, or sorts, drops or adds fields.
fn mutate_randomly(value: &mut Value, source: &mut RandomSource, rarity: usize) {
    match value {
        Value::Object(fields) => {
            fields.values_mut().for_each(|it| mutate_randomly(it, source, rarity));
        }
        Value::Array(items) => items.iter_mut().for_each(|it| mutate_randomly(it, source, rarity)),
        _ => {}
    }

    match (source.below(4 * rarity), value) {
        (0, Value::Object(fields)) => fields.sort_keys(),
        (1, Value::Object(fields)) => fields.retain(|_, _| source.below(2) == 0),
        (2, Value::Object(fields)) => drop(fields.insert("unknown".to_owned(), json!(1))),
        (0..3, Value::String(text)) => {
            *text = ["", "1000m", "0001-01-01T00:00:00Z"][source.below(3)].to_owned();
        }
        (3, value) => *value = json!([null, null, null, 0, false, [], {}])[source.below(7)].take(),
        _ => {}
    }
}

#[test]
fn decoding_in_place_gives_the_same_object_problems_and_error() {
    let text = |decoded: Decoded| (decoded.value.to_string(), decoded.problems);
    let mut source = RandomSource::new(1);
    let mut accepted = 0;
    let mut rejected = 0;

    for (kind, type_def) in known::kinds() {
        for rarity in [3, 5, 8, 12, 20, 50, 100, 1000] {
            let mut value = object(&mut source, &type_def, DEPTH);
            mutate_randomly(&mut value, &mut source, rarity);
            let expected = decode(&type_def, value.clone().into()).map(text);
            *(if expected.is_ok() { &mut accepted } else { &mut rejected }) += 1;
            assert_eq!(decode_in_place(&type_def, value).map(text), expected, "{}", kind.kind);
        }
    }

    assert!(accepted > 100 && rejected > 50, "{accepted} {rejected}");
}

/// The message of a value's JSON text; `None` if the transcoder declines it.
fn transcoded(type_def: &'static TypeDef, value: &Value) -> Option<Vec<u8>> {
    Some(message_of_text(type_def, &json::to_vec(value))?.to_vec())
}

/// The message of an object that begins with its metadata, as a stored object does.
fn transcoded_as_stored(type_def: &'static TypeDef, value: &Value) -> Option<Message<'static>> {
    let start = r#"{"metadata":"#.len();
    let metadata = start..start + json::to_vec(&value["metadata"]).len();
    message_of_stored(type_def, &json::to_vec(value).into(), metadata, "")
}

/// Lengthens about half of the strings, so that they stay in the JSON. Base64 stays valid.
fn lengthen_strings(value: &mut Value, source: &mut RandomSource) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(|it| lengthen_strings(it, source)),
        Value::Array(items) => items.iter_mut().for_each(|it| lengthen_strings(it, source)),
        Value::String(text) if source.below(2) == 0 => {
            text.insert_str(0, &"abcd".repeat(120 + source.below(20)));
        }
        _ => {}
    }
}

#[test]
fn text_gives_the_same_message_as_its_value() {
    let mut source = RandomSource::new(1);
    let mut accepted = 0;
    let mut declined = 0;

    for (kind, _) in known::kinds() {
        let type_def = known::wire_type(&kind).unwrap();
        let of_text = |value: &Value| transcoded(type_def, value);
        for seed in 0..OBJECTS {
            let mut value = canonical(&kind, type_def, seed);
            assert_eq!(of_text(&value), Some(message(type_def, &value, None)), "{value}");
            mutate_randomly(&mut value, &mut source, 5 << (seed / 2));
            match of_text(&value) {
                Some(found) => {
                    assert_eq!(found, message(type_def, &value, None), "{value}");
                    accepted += 1;
                }
                None => declined += 1,
            }
        }
    }

    assert!(accepted > 300 && declined > 50, "{accepted} {declined}");
}

#[test]
fn a_stored_object_and_its_metadata_give_the_same_messages_as_their_values() {
    let mut source = RandomSource::new(1);
    let mut accepted = 0;
    for (kind, _) in known::kinds() {
        let type_def = known::wire_type(&kind).unwrap();
        for seed in 0..OBJECTS {
            let mut value = canonical(&kind, type_def, seed);
            let fields = value.as_object_mut().unwrap();
            fields.retain(|name, _| name != "kind" && name != "apiVersion");
            for content in fields.values_mut().skip(1) {
                lengthen_strings(content, &mut source);
                if seed % 2 == 0 {
                    mutate_randomly(content, &mut source, 50);
                }
            }

            let Some(found) = transcoded_as_stored(type_def, &value) else { continue };
            let expected = message(type_def, &value, None);
            assert_eq!(found.encoded_len(), expected.len(), "{value}");
            // Base64 is decoded for the first use, kept for the second, and copied for the third.
            for _ in 0..3 {
                assert_eq!(found.to_vec(), expected, "{value}");
            }
            let expected = message(partial_object_metadata(), &value, None);
            let leading = found.leading_metadata().unwrap();
            assert_eq!((leading.encoded_len(), leading.to_vec()), (expected.len(), expected));
            accepted += 1;
        }
    }
    assert!(accepted > 500, "{accepted}");
}

#[test]
fn only_the_message_of_a_stored_object_leaves_long_texts_in_the_json() {
    let type_def = known::wire_type(&GroupVersionKind::new("", "v1", "ConfigMap")).unwrap();
    let long = "abcd".repeat(10_000);
    let metadata = json!({ "managedFields": [{ "fieldsV1": { &long: {} } }] });
    let value = json!({ "metadata": metadata, "data": { "a": long }, "binaryData": { "b": long } });
    let heap_bytes =
        |message: Option<Message<'_>>| message.unwrap().into_owned_with_size().unwrap().1;

    let stored = transcoded_as_stored(type_def, &value);
    assert_eq!(stored.as_ref().map(Message::to_vec), Some(message(type_def, &value, None)));
    assert!(heap_bytes(stored) < 500);
    // Otherwise a temporary copy of the JSON would stay alive, and nobody would count its memory.
    let of_text = message_of_text(type_def, &json::to_vec(&value));
    assert_eq!(heap_bytes(of_text), message(type_def, &value, None).len());
}

#[test]
fn bytes_of_any_length_are_decoded_and_invalid_base64_gives_none() {
    use base64::prelude::{BASE64_STANDARD, Engine as _};

    let type_def = known::wire_type(&GroupVersionKind::new("", "v1", "Secret")).unwrap();
    let round_trip = |text: &str| {
        let value = json!({ "metadata": {}, "data": { "a": text }, "type": "Opaque" });
        let kind = GroupVersionKind::new("", "v1", "Secret");
        let sealed = super::protobuf::seal(&kind, &transcoded_as_stored(type_def, &value).unwrap());
        known::read(&sealed, None).unwrap().1["data"]["a"].take()
    };

    let mut source = RandomSource::new(1);
    for length in (0..200).chain([16_383, 16_384]) {
        let bytes: Vec<u8> = (0..length).map(|_| source.next() as u8).collect();
        let text = BASE64_STANDARD.encode(bytes);
        assert_eq!(round_trip(&text), text);
        assert_eq!(round_trip(&format!("{text}A")), "");
        assert_eq!(round_trip(&format!("{text}A!==")), "");
    }
}

#[test]
fn transcoding_handles_escaped_field_sets_and_declines_unsorted_maps() {
    let type_def = known::wire_type(&GroupVersionKind::new("", "v1", "ConfigMap")).unwrap();
    let of_text = |value: &Value| transcoded(type_def, value);
    for key in ["f:a", "k:{\"name\":\"a\"}", "f:<&>\u{2028}", "f:\u{1}"] {
        let value = json!({"metadata": {"managedFields": [{"fieldsV1": {key: {}}}]}});
        assert_eq!(of_text(&value), Some(message(type_def, &value, None)), "{key}");
    }
    assert_eq!(of_text(&json!({"data": {"b": "", "a": ""}})), None);
}
