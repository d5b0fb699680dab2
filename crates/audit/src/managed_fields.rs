//! Removes `metadata.managedFields` from logged objects.

use serde_json::Value;

/// Removes the managed fields from the JSON of an object, list or Table. `None` if the input does
/// not mention them or is not JSON.
pub(crate) fn without_managed_fields(text: &str) -> Option<String> {
    if !text.contains("\"managedFields\"") {
        return None;
    }
    let mut value = api::json::parse(text.as_bytes())?;
    strip(&mut value);
    for item in array_field(&mut value, "items") {
        strip(item);
    }
    for row in array_field(&mut value, "rows") {
        row.get_mut("object").map(strip).unwrap_or_default();
    }
    Some(value.to_string())
}

fn array_field<'v>(value: &'v mut Value, name: &str) -> &'v mut [Value] {
    value.get_mut(name).and_then(Value::as_array_mut).map(Vec::as_mut_slice).unwrap_or_default()
}

fn strip(object: &mut Value) {
    if let Some(Value::Object(metadata)) = object.get_mut("metadata") {
        metadata.shift_remove("managedFields");
    }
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
