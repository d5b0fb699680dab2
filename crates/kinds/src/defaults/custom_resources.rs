//! CustomResourceDefinitions.

use api::json::Fields;
use serde_json::{Map, Value, json};

/// The members of a schema that say something when they are empty.
const EMPTY_COUNTS: [&str; 11] = [
    "$ref",
    "additionalItems",
    "additionalProperties",
    "default",
    "example",
    "externalDocs",
    "items",
    "not",
    "x-kubernetes-list-type",
    "x-kubernetes-map-type",
    "x-kubernetes-preserve-unknown-fields",
];

/// A schema with a status subresource may not have these at its root, not even empty.
const PRESENT_AT_ROOT: [&str; 6] =
    ["allOf", "anyOf", "definitions", "dependencies", "oneOf", "patternProperties"];

/// The defaults of a definition: the names that follow from the kind, and no conversion.
pub(crate) fn fill(definition: &mut Value) {
    let Some(spec) = definition.present_mut("spec") else { return };
    for version in spec.items_mut("versions") {
        let schema = version.present_mut("schema");
        if let Some(schema) = schema.and_then(|schema| schema.present_mut("openAPIV3Schema")) {
            let present =
                PRESENT_AT_ROOT.map(|name| schema.get(name).filter(|it| is_empty(it)).cloned());
            drop_empty(schema);
            for (name, empty) in PRESENT_AT_ROOT.into_iter().zip(present) {
                empty.into_iter().for_each(|empty| schema.set(name, empty));
            }
        }
    }
    if let Some(names) = spec.present_mut("names") {
        let kind = names.text("kind").to_owned();
        names.set_default("singular", kind.to_lowercase());
        if !kind.is_empty() {
            names.set_default("listKind", format!("{kind}List"));
        }
    }
    if !spec.has("conversion") {
        spec.ensure("conversion").set("strategy", "None");
    }
    let conversion = spec.ensure("conversion");
    if let Some(webhook) = conversion.present_mut("webhook")
        && let Some(client) = webhook.present_mut("clientConfig")
        && let Some(service) = client.present_mut("service")
    {
        service.set_default("port", 443);
    }
}

/// Drops what is empty of a schema and of those inside it. By their types, those of items and of further
/// members are no more than documents.
fn drop_empty(schema: &mut Value) {
    let Value::Object(members) = schema else { return };
    members.retain(|name, value| EMPTY_COUNTS.contains(&name.as_str()) || !is_empty(value));
    for name in ["additionalProperties", "items", "not"] {
        members.get_mut(name).into_iter().for_each(drop_empty);
    }
    for name in ["allOf", "anyOf", "oneOf"] {
        members
            .get_mut(name)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
            .for_each(drop_empty);
    }
    let properties = members.get_mut("properties").and_then(Value::as_object_mut);
    properties.into_iter().flat_map(Map::values_mut).for_each(drop_empty);
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

/// A definition that is about to be created: its names are not accepted yet.
pub(crate) fn prepare_create(definition: &mut Value) {
    let names = json!({"plural": "", "kind": ""});
    definition
        .set("status", json!({"conditions": null, "acceptedNames": names, "storedVersions": null}));
    note_stored_versions(definition);
}

/// A definition that is about to be changed keeps its status, which notes all versions that objects
/// were ever stored in.
pub(crate) fn prepare_update(definition: &mut Value, old: &Value) {
    definition.set("status", old.member("status").clone());
    note_stored_versions(definition);
}

fn note_stored_versions(definition: &mut Value) {
    let mut versions = definition.member("spec").items("versions").iter();
    let stored = versions.find(|version| version.flag("storage"));
    let stored = stored.map(|version| version.text("name").to_owned());
    let status = definition.ensure("status");
    if let Some(name) = stored
        && !status.items("storedVersions").iter().any(|known| known == &name)
    {
        status.push_item("storedVersions", name.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_from_the_kind() {
        let mut definition = json!({"spec": {"names": {"kind": "Widget", "plural": "widgets"}}});
        fill(&mut definition);
        let names = json!({"kind": "Widget", "plural": "widgets", "singular": "widget",
            "listKind": "WidgetList"});
        assert_eq!(definition["spec"]["names"], names);
        assert_eq!(definition["spec"]["conversion"]["strategy"], "None");
    }

    #[test]
    fn schemas_are_kept_without_what_is_empty() {
        let definition = |schema: Value| json!({"spec": {"versions": [{"schema": schema}]}});
        let mut written = definition(json!({"openAPIV3Schema": {"type": "array", "items": {
            "type": "object", "properties": {}, "required": [], "minProperties": 0,
            "additionalProperties": {"default": "", "nullable": false},
        }}}));
        fill(&mut written);
        let kept = json!({"openAPIV3Schema": {"type": "array", "items": {
            "type": "object", "minProperties": 0, "additionalProperties": {"default": ""},
        }}});
        assert_eq!(written["spec"]["versions"], definition(kept)["spec"]["versions"]);
    }

    #[test]
    fn versions_that_were_stored_stay_noted() {
        let definition =
            |name: &str| json!({"spec": {"versions": [{"name": name, "storage": true}]}});
        let mut old = definition("v1");
        prepare_create(&mut old);
        let mut new = definition("v2");
        prepare_update(&mut new, &old);
        assert_eq!(new["status"]["storedVersions"], json!(["v1", "v2"]));
    }
}
