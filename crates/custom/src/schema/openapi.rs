//! The schema as clients are told of it.

use api::json::Fields;
use serde_json::{Value, json};

use super::KindName;

const OBJECT_META: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
const JUNCTORS: [&str; 4] = ["allOf", "anyOf", "oneOf", "not"];
/// Where schemas are nested.
const NESTED: [&str; 3] = ["items", "additionalProperties", "not"];

/// Version 3 says everything that a schema says.
pub(super) fn v3(kind: KindName<'_>, mut schema: Value) -> Value {
    tell_either(&mut schema);
    published(kind, schema, "#/components/schemas/", false)
}

/// What may be a number or text says so in words that all clients know.
fn tell_either(schema: &mut Value) {
    each_nested(schema, &mut tell_either);
    if schema.flag("x-kubernetes-int-or-string") && !schema.has("anyOf") {
        schema["anyOf"] = json!([{ "type": "integer" }, { "type": "string" }]);
    }
}

/// Version 2 has no words for alternatives, for `null`, for fields that are not declared and for
/// defaults; kubectl would refuse what is allowed.
pub(super) fn v2(kind: KindName<'_>, mut schema: Value) -> Value {
    if schema.flag("x-kubernetes-preserve-unknown-fields") {
        return sorted(with_kind(kind, json!({ "type": "object" })));
    }
    narrow(&mut schema);
    published(kind, schema, "#/definitions/", true)
}

fn published(kind: KindName<'_>, mut schema: Value, references: &str, is_v2: bool) -> Value {
    embed(&mut schema, references, is_v2);
    add_properties(&mut schema, references, is_v2);
    sorted(with_kind(kind, schema))
}

fn with_kind(kind: KindName<'_>, mut schema: Value) -> Value {
    let KindName { group, version, kind } = kind;
    let kinds = json!([{ "group": group, "kind": kind, "version": version }]);
    if let Some(members) = schema.as_object_mut() {
        members.insert("x-kubernetes-group-version-kind".to_owned(), kinds);
    }
    schema
}

/// What every object has.
fn add_properties(schema: &mut Value, references: &str, is_v2: bool) {
    let Some(members) = schema.as_object_mut() else { return };
    let properties = members.entry("properties").or_insert_with(|| json!({}));
    let Some(properties) = properties.as_object_mut() else { return };
    let text = |description| json!({ "description": description, "type": "string" });
    properties.insert(
        "apiVersion".to_owned(),
        text("APIVersion defines in which group and version this object is written."),
    );
    properties
        .insert("kind".to_owned(), text("The kind of object this is, as discovery names it."));
    let reference = json!({ "$ref": format!("{references}{OBJECT_META}") });
    // In version 3 nothing counts beside a reference.
    let mut metadata = if is_v2 { reference } else { json!({ "allOf": [reference] }) };
    metadata["description"] =
        json!("What identifies the object and what the server keeps about it.");
    properties.insert("metadata".to_owned(), metadata);
}

/// Tells of the type and metadata of embedded objects.
fn embed(schema: &mut Value, references: &str, is_v2: bool) {
    each_nested(schema, &mut |nested| embed(nested, references, is_v2));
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
    let Some(members) = schema.as_object_mut() else { return };
    for name in NESTED {
        if let Some(nested) = members.get_mut(name).filter(|nested| nested.is_object()) {
            visit(nested);
        }
    }
    for name in JUNCTORS {
        if let Some(Value::Array(nested)) = members.get_mut(name) {
            nested.iter_mut().for_each(&mut *visit);
        }
    }
    if let Some(Value::Object(properties)) = members.get_mut("properties") {
        properties.values_mut().for_each(visit);
    }
}

/// Leaves what version 2 can say of a schema.
fn narrow(schema: &mut Value) {
    let is_untyped = schema.flag("nullable") || schema.flag("x-kubernetes-preserve-unknown-fields");
    let is_nullable = |name: &str| schema.member("properties").member(name).flag("nullable");
    let mut required = schema.texts("required");
    required.retain(|name| !is_nullable(name));
    let requires = !required.is_empty() && !schema.member("additionalProperties").flag("nullable");
    let Some(members) = schema.as_object_mut() else { return };
    for name in JUNCTORS.into_iter().chain(["default", "nullable"]) {
        members.shift_remove(name);
    }
    if is_untyped {
        for name in ["type", "items", "properties"] {
            members.shift_remove(name);
        }
    }
    if !members.contains_key("items") && members.get("type") == Some(&json!("array")) {
        members.shift_remove("type");
    }
    if requires {
        members.insert("required".to_owned(), json!(required));
    } else {
        members.shift_remove("required");
    }
    each_nested(schema, &mut narrow);
}

/// The members of all objects in order, as documents have them.
fn sorted(mut value: Value) -> Value {
    value.sort_all_objects();
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_refer_to_their_type_as_each_version_can_describe_a_reference() {
        let kind = KindName { group: "a.b", version: "v1", kind: "Foo" };
        let metadata =
            |schema: &Value| schema.pointer("/properties/metadata").cloned().unwrap_or_default();
        let description = "What identifies the object and what the server keeps about it.";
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
