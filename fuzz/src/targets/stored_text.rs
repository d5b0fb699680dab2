//! The readers of stored JSON that build no value: `KIND OBJECT \0 PATHS`. The first byte chooses
//! the kind. Each line of `PATHS` is a dotted path to keep. After `#` its value is counted, and
//! after a digit that many of its items are kept.
//!
//! What must hold: the transcoder declines, or writes the same bytes as the encoder of values; a
//! projection of the text equals that of the value; a search of the text finds nothing, or what
//! parsing finds.

use api::json::{Fields as _, Members};
use api::meta::GroupVersionKind;
use bytes::Bytes;
use codec::json::{Projection, to_vec};
use codec::protobuf::{self, known};
use registry::objects::text_search::{
    UnparsedText, insert_unparsed, leading_api_version, managed_fields_of,
};
use registry::objects::{Abridged, Object};
use registry::resources::Layout;
use serde_json::{Value, json};

use crate::kinds::{self, Kind};
use crate::{bounded, choice_and_texts, json};

pub(super) fn run(data: &[u8]) {
    let Some((choice, [text, paths])) = choice_and_texts(data) else { return };
    let kind = kinds::chosen(choice);
    bounded(|| {
        let Some(document) = json(text) else { return };
        check_projection(&projection(paths), &document);
        if let Some(object) = kind.stored(document.clone()) {
            if kind.name == "CustomResourceDefinition" {
                check_crd_versions(kind, object.clone());
            }
            check_metadata_searches(kind, object.clone(), &document, paths);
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

/// Replaces the value at `pointer` with a placeholder, and expects the whole text back.
fn check_insertion(object: &Value, pointer: &str, placeholder: Value, unparsed: UnparsedText<'_>) {
    let mut emptied = object.clone();
    *emptied.pointer_mut(pointer).expect("it was read from there") = placeholder;
    assert_eq!(insert_unparsed(to_vec(&emptied).into(), Some(unparsed)).unwrap(), to_vec(object));
}

fn check_crd_versions(kind: &Kind, mut crd: Value) {
    crd.ensure("spec").set_absent("conversion", json!({ "strategy": "None" }));
    kind.type_def.put_in_order(&mut crd);
    let whole = Object::unstored(crd.clone(), Layout::Typed);
    let Some(Abridged { mut value, list: Some(list) }) = Abridged::split(&whole, "{", "versions")
    else {
        return;
    };

    assert_eq!(list, to_vec(&crd["spec"]["versions"]), "{crd}");
    check_insertion(&crd, "/spec/versions", json!([]), UnparsedText::SpecList("versions", &list));
    value["spec"]["versions"] = crd["spec"]["versions"].clone();
    // The parser may refuse the whole text as too deep.
    let parsed = whole.item_value();
    assert!(parsed.is_null() || value == parsed, "{crd}");
}

/// Few inputs have managedFields, so the object gets an entry that is made of the input too.
fn check_metadata_searches(kind: &Kind, mut object: Value, fields: &Value, manager: &str) {
    const LIST: &str = "/metadata/managedFields";
    let entries = json!([{ "manager": manager, "fieldsV1": fields }]);
    object.ensure("metadata").set("managedFields", entries.clone());
    kind.type_def.put_in_order(&mut object);

    let (entries, fields) = (to_vec(&entries), to_vec(fields));
    check_insertion(&object, LIST, json!([]), UnparsedText::ManagedFields(&entries));
    let pointer = format!("{LIST}/0/fieldsV1");
    check_insertion(&object, &pointer, json!({}), UnparsedText::FieldsV1(&fields));

    // A custom resource has its fields sorted.
    let mut sorted = object.clone();
    sorted.as_object_mut().expect("it was decoded").sort_keys();
    sorted["metadata"].as_object_mut().expect("it was set").sort_keys();
    for metadata in [&object, &sorted].map(|it| to_vec(&it["metadata"])) {
        assert!(managed_fields_of(&metadata).is_none_or(|found| found == entries), "{object}");
    }
    let text = to_vec(&sorted);
    if let Some(found) = leading_api_version(&text) {
        assert_eq!(&text[found], kind.api_version().as_bytes());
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
