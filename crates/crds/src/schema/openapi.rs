//! Converts a CRD's schema to the form published in the OpenAPI v2 and v3 documents.

use api::json::Fields;
use serde_json::{Value, json};

use super::KindName;

const OBJECT_META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
const JUNCTORS: [&str; 4] = ["allOf", "anyOf", "oneOf", "not"];
/// Keywords that hold a single subschema.
const NESTED: [&str; 3] = ["items", "additionalProperties", "not"];

/// Converts a schema for OpenAPI v3, which can express every keyword.
pub(super) fn v3(kind: KindName<'_>, mut schema: Value) -> Value {
    expand_int_or_string(&mut schema);
    published(kind, schema, "#/components/schemas/", false)
}

/// Spells out `x-kubernetes-int-or-string` as `anyOf`, for clients that do not know the extension.
fn expand_int_or_string(schema: &mut Value) {
    each_nested(schema, &mut expand_int_or_string);
    if !schema.flag("x-kubernetes-int-or-string") {
        return;
    }
    let types = json!([{ "type": "integer" }, { "type": "string" }]);
    let has_types = |schema: &Value| *schema.member("anyOf") == types;
    if has_types(schema) || schema.items("allOf").first().is_some_and(has_types) {
        return;
    }
    if schema.has("anyOf") {
        let others = schema.items("allOf").iter().cloned();
        schema["allOf"] = [json!({ "anyOf": types })].into_iter().chain(others).collect();
    } else {
        schema["anyOf"] = types;
    }
}

/// Converts a schema for OpenAPI v2. Junctors, nullable values, unknown fields and defaults cannot
/// be published there, so the schema is loosened; otherwise kubectl would reject valid objects.
pub(super) fn v2(kind: KindName<'_>, mut schema: Value) -> Value {
    if schema.flag("x-kubernetes-preserve-unknown-fields") {
        return sorted(with_kind(kind, json!({ "type": "object" })));
    }
    restrict_to_v2(&mut schema);
    published(kind, schema, "#/definitions/", true)
}

fn published(kind: KindName<'_>, mut schema: Value, references: &str, is_v2: bool) -> Value {
    expand_embedded(&mut schema, references, is_v2);
    add_properties(&mut schema, references, is_v2);
    sorted(with_kind(kind, schema))
}

/// Removes `example` and `externalDocs`, which Kubernetes does not publish before 1.36.
pub(super) fn drop_unpublished(schema: &mut Value) {
    schema.take_member("example");
    schema.take_member("externalDocs");
    each_nested(schema, &mut drop_unpublished);
}

fn with_kind(kind: KindName<'_>, mut schema: Value) -> Value {
    let KindName { group, version, kind } = kind;
    let kinds = json!([{ "group": group, "kind": kind, "version": version }]);
    if let Some(fields) = schema.as_object_mut() {
        fields.insert("x-kubernetes-group-version-kind".to_owned(), kinds);
    }
    schema
}

/// Adds the properties `apiVersion`, `kind` and `metadata`.
fn add_properties(schema: &mut Value, references: &str, is_v2: bool) {
    let Some(fields) = schema.as_object_mut() else { return };
    let properties = fields.entry("properties").or_insert_with(|| json!({}));
    let Some(properties) = properties.as_object_mut() else { return };
    let text = |description| json!({ "description": description, "type": "string" });
    properties.insert(
        "apiVersion".to_owned(),
        text("APIVersion defines in which group and version this object is written."),
    );
    properties
        .insert("kind".to_owned(), text("The kind of object this is, as discovery names it."));

    let reference = json!({ "$ref": format!("{references}{OBJECT_META}") });
    // OpenAPI v3 ignores siblings of `$ref`, so the description needs an `allOf` wrapper.
    let mut metadata = if is_v2 { reference } else { json!({ "allOf": [reference] }) };
    // A conformance test matches the first words of this description and of that of `apiVersion`.
    metadata["description"] = json!("Standard object's metadata, such as its name and labels.");
    properties.insert("metadata".to_owned(), metadata);
}

/// Adds `apiVersion`, `kind` and `metadata` to the schemas of embedded resources.
fn expand_embedded(schema: &mut Value, references: &str, is_v2: bool) {
    each_nested(schema, &mut |nested| expand_embedded(nested, references, is_v2));
    let open = schema.flag("x-kubernetes-preserve-unknown-fields");
    if !schema.flag("x-kubernetes-embedded-resource") || (open && is_v2) {
        return;
    }

    add_properties(schema, references, is_v2);
    let mut required = schema.texts("required");
    for name in ["kind", "apiVersion"] {
        if !required.iter().any(|present| present == name) {
            required.push(name.to_owned());
        }
    }
    schema["required"] = json!(required);
}

fn each_nested(schema: &mut Value, visit: &mut impl FnMut(&mut Value)) {
    let Some(fields) = schema.as_object_mut() else { return };
    for name in NESTED {
        if let Some(nested) = fields.get_mut(name).filter(|nested| nested.is_object()) {
            visit(nested);
        }
    }
    for name in JUNCTORS {
        if let Some(Value::Array(nested)) = fields.get_mut(name) {
            nested.iter_mut().for_each(&mut *visit);
        }
    }
    if let Some(Value::Object(properties)) = fields.get_mut("properties") {
        properties.values_mut().for_each(visit);
    }
}

/// Removes the keywords that OpenAPI v2 cannot express, like Kubernetes' `ToStructuralOpenAPIV2`.
fn restrict_to_v2(schema: &mut Value) {
    let is_open = schema.flag("nullable") || schema.flag("x-kubernetes-preserve-unknown-fields");
    let is_untyped = schema.flag("nullable") || (is_open && schema.text("type") == "object");
    let is_nullable = |name: &str| schema.member("properties").member(name).flag("nullable");
    let mut required = schema.texts("required");
    required.retain(|name| is_open || !is_nullable(name));
    let requires = !required.is_empty() && !schema.member("additionalProperties").flag("nullable");

    let Some(fields) = schema.as_object_mut() else { return };
    for name in JUNCTORS.into_iter().chain(["default", "nullable"]) {
        fields.shift_remove(name);
    }
    if is_open {
        fields.shift_remove("items");
        fields.shift_remove("properties");
    }
    if is_untyped || (!fields.contains_key("items") && fields.get("type") == Some(&json!("array")))
    {
        fields.shift_remove("type");
    }

    if requires {
        fields.insert("required".to_owned(), json!(required));
    } else {
        fields.shift_remove("required");
    }
    each_nested(schema, &mut restrict_to_v2);
}

/// Sorts all object keys, as in kube-apiserver's documents.
fn sorted(mut value: Value) -> Value {
    value.sort_all_objects();
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The schema of a property after `publish` has converted it.
    fn shown(publish: fn(KindName<'_>, Value) -> Value, property: &Value) -> Value {
        let kind = KindName { group: "a.b", version: "v1", kind: "Foo" };
        publish(kind, json!({ "type": "object", "properties": { "a": property } }))["properties"]["a"].take()
    }

    #[test]
    fn int_or_string_is_spelled_out_once_beside_other_junctors() {
        const FLAG: &str = "x-kubernetes-int-or-string";
        let types = json!({ "anyOf": [{ "type": "integer" }, { "type": "string" }] });
        let complete = json!({ FLAG: true, "allOf": [types, { "pattern": "a" }] });
        assert_eq!(shown(v3, &complete), complete);
        assert_eq!(
            shown(v3, &json!({ FLAG: true, "anyOf": [{ "minimum": 1 }] })),
            json!({ FLAG: true, "anyOf": [{ "minimum": 1 }], "allOf": [types] })
        );
    }

    #[test]
    fn examples_can_be_dropped_and_v2_keeps_what_it_can_express() {
        let mut documented =
            json!({ "type": "string", "example": "a", "externalDocs": { "url": "b" } });
        drop_unpublished(&mut documented);
        assert_eq!(
            [shown(v2, &documented), shown(v3, &documented)],
            [0, 1].map(|_| json!({ "type": "string" }))
        );
        let open = json!({ "type": "string", "x-kubernetes-preserve-unknown-fields": true });
        assert_eq!(shown(v2, &open), open);
        let nullable = json!({ "type": "object", "nullable": true, "required": ["b"],
            "properties": { "b": { "type": "string", "nullable": true } } });
        assert_eq!(shown(v2, &nullable), json!({ "required": ["b"] }));
    }

    #[test]
    fn the_metadata_reference_is_wrapped_in_all_of_only_in_v3() {
        let kind = KindName { group: "a.b", version: "v1", kind: "Foo" };
        let metadata =
            |schema: &Value| schema.pointer("/properties/metadata").cloned().unwrap_or_default();
        let description = "Standard object's metadata, such as its name and labels.";
        let schema = json!({ "type": "object" });
        assert_eq!(
            metadata(&v2(kind, schema.clone())),
            json!({ "$ref": format!("#/definitions/{OBJECT_META}"), "description": description })
        );
        let reference = json!({ "$ref": format!("#/components/schemas/{OBJECT_META}") });
        assert_eq!(
            metadata(&v3(kind, schema)),
            json!({ "allOf": [reference], "description": description })
        );
    }
}
