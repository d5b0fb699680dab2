//! An object's JSON without its largest parts, for readers that do not need them.

use std::ops::Range;
use std::sync::LazyLock;

use api::json::Members;
use codec::json::Projection;
use memchr::memmem::Finder;

use super::Object;

impl Object {
    /// The object's JSON in the storage version, with only the fields of `projection`.
    #[must_use]
    pub fn project(&self, projection: &Projection) -> Option<String> {
        // managedFields are half of an object, and even skipping them takes a parser long.
        if !projection.reads(&["metadata", "managedFields"])
            && let Some(unread) = self.managed_fields_range()
        {
            return projection.apply(&self.json_replacing("{", unread, "[]"));
        }
        projection.apply(&self.json_with_prefix("{"))
    }

    /// Where the metadata lies in `self.json`. Both share one buffer, unless the metadata is empty.
    pub(super) fn metadata_range(&self) -> Range<usize> {
        let start = self.metadata.json.as_ptr().addr() - self.json.as_ptr().addr();
        start..start + self.metadata.json.len()
    }

    /// Where the value of `metadata.managedFields` lies in `self.json`.
    pub(super) fn managed_fields_range(&self) -> Option<Range<usize>> {
        let list = managed_fields_of(&self.metadata.json)?;
        let start = list.as_ptr().addr() - self.json.as_ptr().addr();
        Some(start..start + list.len())
    }

    /// Like [`Self::json_with_prefix`], with `placeholder` instead of the value at `part`.
    pub(super) fn json_replacing(
        &self,
        head: &str,
        part: Range<usize>,
        placeholder: &str,
    ) -> Vec<u8> {
        let length = head.len() + self.item_len() - part.len() + placeholder.len();
        let mut out = Vec::with_capacity(length);
        out.extend_from_slice(head.as_bytes());
        self.push_range(1..part.start, &mut out);
        out.extend_from_slice(placeholder.as_bytes());
        self.push_range(part.end..self.json.len(), &mut out);
        out
    }
}

/// The text of the managedFields in an object's metadata.
fn managed_fields_of(metadata: &[u8]) -> Option<&[u8]> {
    const KEY: &str = r#","managedFields":"#;
    // The quotes of this text cannot be inside a string, and labels and annotations have no lists.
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
