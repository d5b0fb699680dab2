//! The readers of stored JSON that build no value: `KIND OBJECT \0 PATHS`. The first byte chooses
//! the kind. Each line of `PATHS` is a dotted path to keep. After `#` its value is counted, and
//! after a digit that many of its items are kept.
//!
//! What must hold: the transcoder declines, or writes the same bytes as the encoder of values; a
//! projection of the text equals that of the value.

use api::json::Members;
use api::meta::GroupVersionKind;
use bytes::Bytes;
use codec::json::{Projection, to_vec};
use codec::protobuf::{self, known};
use serde_json::Value;

use crate::kinds::{self, Kind};
use crate::{bounded, choice_and_texts, json};

pub(super) fn run(data: &[u8]) {
    let Some((choice, [text, paths])) = choice_and_texts(data) else { return };
    let kind = kinds::chosen(choice);
    bounded(|| {
        let Some(document) = json(text) else { return };
        check_projection(&projection(paths), &document);
        if let Some(object) = kind.stored(document) {
            check_transcoder(kind, object);
        }
    });
}

fn check_transcoder(kind: &Kind, mut object: Value) {
    let name = GroupVersionKind::new(&kind.group, &kind.version, &kind.name);
    let Some(type_def) = known::wire_type(&name) else { return };
    // The cache holds an object as a list item.
    let fields = object.as_object_mut().expect("it was decoded");
    fields.retain(|name, _| name != "kind" && name != "apiVersion");
    let text = Bytes::from(to_vec(&object));

    let expected = protobuf::message(type_def, &object, None);
    if let Some(found) = protobuf::message_of_text(type_def, &text) {
        assert_eq!(found.to_vec(), expected, "{object}");
    }

    let members = str::from_utf8(&text).ok().and_then(Members::parse).expect("it was written");
    let Some(metadata) = members.get("metadata") else { return };
    let start = metadata.as_ptr().addr() - text.as_ptr().addr();
    let metadata = start..start + metadata.len();
    if let Some(found) = protobuf::message_of_stored(type_def, &text, metadata.clone(), "") {
        assert_eq!((found.encoded_len(), found.to_vec()), (expected.len(), expected), "{object}");
    }
    if let Some(found) = protobuf::metadata_message(&text.slice(metadata), "") {
        let expected = protobuf::message(protobuf::partial_object_metadata(), &object, None);
        assert_eq!(found.to_vec(), expected, "{object}");
    }
}

fn projection(paths: &str) -> Projection {
    let mut projection = Projection::default();
    for line in paths.lines() {
        match line.as_bytes().first() {
            Some(b'#') => projection.count(line[1..].split('.')),
            Some(digit @ b'0'..=b'9') => {
                let path = Vec::from_iter(line[1..].split('.'));
                projection.keep_first(&path, usize::from(digit - b'0'));
            }
            _ => projection.keep(line.split('.')),
        }
    }
    projection
}

fn check_projection(projection: &Projection, value: &Value) {
    let found = projection.apply(&to_vec(value)).expect("the text is compact");
    let expected = to_vec(&projected(projection, value));
    assert_eq!(found, String::from_utf8_lossy(&expected), "{projection:?} of {value}");
}

/// What [`Projection::apply`] does to text, done to a value.
fn projected(projection: &Projection, value: &Value) -> Value {
    match (projection, value) {
        (Projection::FirstItems(count), Value::Array(items)) => {
            items.iter().take(*count).cloned().collect()
        }
        (Projection::Whole | Projection::FirstItems(_), _) => value.clone(),
        (Projection::Count, Value::Array(items)) => vec![0; items.len()].into(),
        (Projection::Count, Value::Object(fields)) => vec![0; fields.len()].into(),
        (Projection::Fields(_), Value::Array(items)) => {
            items.iter().map(|item| projected(projection, item)).collect()
        }
        (Projection::Fields(kept), Value::Object(fields)) => {
            let fields = fields.iter().filter_map(|(name, field)| {
                let (_, inner) = kept.iter().find(|(kept, _)| kept == name)?;
                Some((name.clone(), projected(inner, field)))
            });
            fields.collect()
        }
        _ => Value::Null,
    }
}
