//! Removes `metadata.managedFields` from logged objects.

use api::json::{Members, Splitter, items};

const NAME: &str = "managedFields";

/// Removes managedFields from the JSON of an object, list or Table. Returns `None` if the text does
/// not contain `"managedFields"`, or is not a JSON object.
///
/// Only the metadata is parsed into a `Value`, because a whole list would take many times the
/// memory of its text.
pub(crate) fn without_managed_fields(text: &str) -> Option<String> {
    if !text.contains("\"managedFields\"") {
        return None;
    }
    let top = Members::parse(text)?;
    let in_rows = objects(&top, "rows").filter_map(|row| Members::parse(row.get("object")?));
    let inner = objects(&top, "items").chain(in_rows).map(|object| object.get("metadata"));
    let mut all: Vec<_> = inner.chain([top.get("metadata")]).flatten().collect();
    all.sort_by_key(|metadata| metadata.as_ptr());

    let mut without = String::with_capacity(text.len());
    let mut copied = 0;
    for metadata in all {
        let Some(stripped) = stripped(metadata) else { continue };
        let begin = metadata.as_ptr().addr() - text.as_ptr().addr();
        without.extend([&text[copied..begin], &stripped]);
        copied = begin + metadata.len();
    }
    Some(without + &text[copied..])
}

/// The objects in the array field `name`.
fn objects<'t>(object: &Members<'t>, name: &str) -> impl Iterator<Item = Members<'t>> + use<'t> {
    let array = object.get(name).and_then(|array| items(array, Splitter::value));
    array.into_iter().flatten().filter_map(Members::parse)
}

/// The JSON of the metadata without managedFields; `None` if it has none.
fn stripped(metadata: &str) -> Option<String> {
    let mut value = api::json::parse(metadata.as_bytes())?;
    value.as_object_mut()?.shift_remove(NAME)?;
    Some(value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn managed_fields_are_removed_only_from_metadata() {
        for (text, without) in [
            (r#"{"metadata":{"managedFields":[],"name":"a"}}"#, r#"{"metadata":{"name":"a"}}"#),
            (r#"{"items":[{"metadata":{"managedFields":[]}}]}"#, r#"{"items":[{"metadata":{}}]}"#),
            (
                r#"{"rows":[{"cells":[1],"object":{"metadata":{"managedFields":[]}}},{}]}"#,
                r#"{"rows":[{"cells":[1],"object":{"metadata":{}}},{}]}"#,
            ),
            (
                r#" {"metadata": {"managedFields":1}, "items":[1,{"metadata":{"managedFields":2},"b":1}]}"#,
                r#" {"metadata": {}, "items":[1,{"metadata":{},"b":1}]}"#,
            ),
            (r#"{"data":{"managedFields":"x"}}"#, r#"{"data":{"managedFields":"x"}}"#),
        ] {
            assert_eq!(without_managed_fields(text).unwrap(), without);
        }
        let reserved = r#"{"managedFields":{"$serde_json::private::RawValue":"1"}}"#;
        assert_eq!(without_managed_fields(reserved).unwrap(), reserved);
        assert_eq!(without_managed_fields(r#"{"metadata":{}}"#), None);
        assert_eq!(without_managed_fields(r#"{"managedFields""#), None);
    }
}
