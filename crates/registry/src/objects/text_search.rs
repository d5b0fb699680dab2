//! Finds parts of an object's JSON by searching its text, where even skipping over the rest would
//! be most of a request's work. All other code splits the text with [`Members`].
//!
//! The searches assume the text that `api::json::push_value` writes for a decoded object:
//!
//! - It has no whitespace, and the names of built-in fields have no escapes.
//! - A quote in a string is escaped, so `"name":` is always the end of a key.
//! - Labels and annotations have only strings as values.
//! - A built-in object has its fields in the order of its type, with `metadata` before `spec`.
//!
//! The fuzz target `stored_text` compares them with parsing.

use std::ops::Range;
use std::sync::LazyLock;

use api::json::Members;
use bytes::Bytes;
use memchr::memmem::{self, Finder};
use storage::Error;

use super::Object;

impl Object {
    /// Whether a text occurs in the object's JSON. Use it only to skip objects, because a label or
    /// an annotation can have any name.
    pub fn mentions(&self, text: &str) -> bool {
        memmem::find(&self.json, text.as_bytes()).is_some()
    }
}

/// Where `part`, a slice of `json`, lies in it.
pub(super) fn range_in(json: &[u8], part: &[u8]) -> Range<usize> {
    let start = part.as_ptr().addr() - json.as_ptr().addr();
    start..start + part.len()
}

/// Where the `apiVersion` lies, without its quotes; `None` unless it is the first field.
#[must_use]
pub fn leading_api_version(json: &[u8]) -> Option<Range<usize>> {
    let rest = json.strip_prefix(br#"{"apiVersion":""#)?;
    Some(range_in(json, &rest[..memchr::memchr(b'"', rest)?]))
}

/// Where the list `name` lies if it precedes the `conversion` in the `spec` of a CRD. The ends are
/// searched from both ends of the text, so the caller must check that they belong together.
pub(super) fn likely_crd_list(json: &[u8], name: &str) -> Option<Range<usize>> {
    let key = format!(r#""{name}":["#);
    let start = memmem::find(json, key.as_bytes())? + key.len() - "[".len();
    let length = memmem::rfind(&json[start..], br#"],"conversion":{"#)? + "]".len();
    Some(start..start + length)
}

/// The text of the managedFields in an object's metadata.
#[must_use]
pub fn managed_fields_of(metadata: &[u8]) -> Option<&[u8]> {
    const KEY: &str = r#","managedFields":"#;
    static START: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(r#","managedFields":[{"#));
    let from_list = &metadata[START.find(metadata)? + KEY.len()..];
    let (list, rest) = from_list.split_at(memchr::memchr2(b'[', b']', &from_list[1..])? + 2);

    // Nearly always the next bracket ends the list. That is certain if it is a closing bracket, and
    // not inside a string.
    if list.ends_with(b"]") && (rest == b"}" || rest.starts_with(br#","name":"#)) {
        return Some(list);
    }
    Members::parse(str::from_utf8(metadata).ok()?)?.get("managedFields").map(str::as_bytes)
}

/// A part of a built-in object that is at hand as JSON text. The object's value has an empty
/// placeholder for it.
#[derive(Debug, Clone, Copy)]
pub enum UnparsedText<'a> {
    /// Replaces the `{}` in `fieldsV1` of the only entry of managedFields.
    FieldsV1(&'a [u8]),
    /// Replaces the `[]` in `managedFields`.
    ManagedFields(&'a [u8]),
    /// Replaces the `[]` in the field of the `spec` that has this name.
    SpecList(&'a str, &'a [u8]),
}

/// Fills the placeholder in an object's JSON.
///
/// # Errors
///
/// If the placeholder is not found, because the object would be stored without that part.
pub fn insert_unparsed(json: Bytes, unparsed: Option<UnparsedText<'_>>) -> Result<Bytes, Error> {
    let last_two_bytes_of = |field: &[u8]| {
        let end = memmem::find(&json, field)? + field.len();
        Some(end - 2..end)
    };
    let spec_field = |name| {
        let (_, spec) = Members::parse_with_inner(str::from_utf8(&json).ok()?, "spec")?;
        Some(range_in(&json, spec.get(name)?.as_bytes()))
    };
    let (placeholder, text) = match unparsed {
        None => return Ok(json),
        Some(UnparsedText::FieldsV1(text)) => (last_two_bytes_of(br#""fieldsV1":{}"#), text),
        Some(UnparsedText::ManagedFields(text)) => {
            (last_two_bytes_of(br#""managedFields":[]"#), text)
        }
        Some(UnparsedText::SpecList(name, text)) => (spec_field(name), text),
    };
    let Range { start, end } = placeholder
        .ok_or_else(|| Error::Corrupt("the object cannot be encoded completely".to_owned()))?;
    Ok([&json[..start], text, &json[end..]].concat().into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_text_without_its_placeholder_is_an_error() {
        let json = Bytes::from_static(br#"{"metadata":{"name":"a"},"spec":{"group":"a"}}"#);
        for unparsed in [
            UnparsedText::FieldsV1(b"{}"),
            UnparsedText::ManagedFields(b"[]"),
            UnparsedText::SpecList("versions", b"[]"),
        ] {
            assert!(insert_unparsed(json.clone(), Some(unparsed)).is_err(), "{unparsed:?}");
        }
    }

    #[test]
    fn managed_fields_are_found_whatever_their_strings_and_neighbours_hold() {
        let texts = ["a", "]", "[", "]}", "],", r#"],"name":"#, r#","managedFields":[{"#, "\\"];
        for text in texts {
            for fields in [json!({ text: {} }), json!({ "a": [text], "name": [] })] {
                let entries = json!([{ "manager": text, "fieldsV1": fields }]);
                for next in [None, Some("name"), Some("ownerReferences")] {
                    let annotations = json!({ "a": text, "managedFields": text });
                    let mut metadata =
                        json!({ "annotations": annotations, "managedFields": entries });
                    if let Some(next) = next {
                        metadata[next] = json!([{ "uid": text }]);
                    }
                    let expected = entries.to_string();
                    let metadata = metadata.to_string();
                    assert_eq!(managed_fields_of(metadata.as_bytes()), Some(expected.as_bytes()));
                }
            }
        }
        assert_eq!(managed_fields_of(br#"{"name":"a","finalizers":["b"]}"#), None);
    }
}
