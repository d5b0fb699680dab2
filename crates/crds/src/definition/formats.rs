//! Finds formats in a CRD that the server does not validate.

use std::collections::BTreeSet;

use api::json::Fields;
use expressions::format::Format;
use features::{Change, Release};
use serde_json::Value;

/// Returns the `format` values, in any version, that the server does not know. Schemas inside
/// `allOf`, `anyOf`, `oneOf` and `not` are skipped, and older releases check only strings.
#[must_use]
pub fn unrecognized_formats(definition: &Value, release: Release) -> BTreeSet<&str> {
    let mut found = BTreeSet::new();
    for version in definition.member("spec").items("versions") {
        collect(version.member("schema").member("openAPIV3Schema"), release, &mut found);
    }
    found
}

fn collect<'d>(schema: &'d Value, release: Release, found: &mut BTreeSet<&'d str>) {
    if !schema.is_object() {
        return;
    }
    let format = schema.text("format");
    let is_unknown = match schema.text("type") {
        _ if format.is_empty() => false,
        other if other != "string" && !release.has(Change::NumberFormats) => false,
        "" | "string" => Format::of_text(format).is_none() || release.lacks_format(format),
        "integer" => !matches!(format, "int32" | "int64"),
        "number" => !matches!(format, "float" | "double"),
        _ => true,
    };
    if is_unknown {
        found.insert(format);
    }
    for (_, property) in schema.sorted("properties") {
        collect(property, release, found);
    }
    for nested in ["items", "additionalProperties"] {
        collect(schema.member(nested), release, found);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unknown_formats_of_numbers_are_reported_only_by_releases_that_check_them() {
        let schema = json!({ "type": "object", "properties": {
            "a": { "type": "array", "items": { "type": "string", "format": "url" } },
            "b": { "type": "string", "format": "date-time" },
            "c": { "type": "integer", "format": "uint8" },
            "d": { "type": "string", "allOf": [{ "format": "nested" }] },
        }});
        let version = json!({ "schema": { "openAPIV3Schema": schema } });
        let definition = json!({ "spec": { "versions": [version.clone(), version] } });
        let older = Release::containing("1.34").unwrap();
        assert_eq!(unrecognized_formats(&definition, older), ["url"].into());
        assert_eq!(unrecognized_formats(&definition, Release::default()), ["uint8", "url"].into());
    }
}
