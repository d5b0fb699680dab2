//! Renders a schema as the bad value of a validation error. kube-apiserver prints its internal Go
//! type there, with Go's field names and with zero values for unset keywords.

use api::json::Fields;
use serde_json::{Map, Value, json};

/// The fields of the internal `JSONSchemaProps`: Go name, JSON keyword and rendering.
const FIELDS: [(&str, &str, Rendering); 44] = [
    ("ID", "id", Rendering::String),
    ("Schema", "$schema", Rendering::String),
    ("Ref", "$ref", Rendering::Plain),
    ("Description", "description", Rendering::String),
    ("Type", "type", Rendering::String),
    ("Nullable", "nullable", Rendering::Bool),
    ("Format", "format", Rendering::String),
    ("Title", "title", Rendering::String),
    ("Default", "default", Rendering::Plain),
    ("Maximum", "maximum", Rendering::Plain),
    ("ExclusiveMaximum", "exclusiveMaximum", Rendering::Bool),
    ("Minimum", "minimum", Rendering::Plain),
    ("ExclusiveMinimum", "exclusiveMinimum", Rendering::Bool),
    ("MaxLength", "maxLength", Rendering::Plain),
    ("MinLength", "minLength", Rendering::Plain),
    ("Pattern", "pattern", Rendering::String),
    ("MaxItems", "maxItems", Rendering::Plain),
    ("MinItems", "minItems", Rendering::Plain),
    ("UniqueItems", "uniqueItems", Rendering::Bool),
    ("MultipleOf", "multipleOf", Rendering::Plain),
    ("Enum", "enum", Rendering::Plain),
    ("MaxProperties", "maxProperties", Rendering::Plain),
    ("MinProperties", "minProperties", Rendering::Plain),
    ("Required", "required", Rendering::Plain),
    ("Items", "items", Rendering::Items),
    ("AllOf", "allOf", Rendering::Schemas),
    ("OneOf", "oneOf", Rendering::Schemas),
    ("AnyOf", "anyOf", Rendering::Schemas),
    ("Not", "not", Rendering::Schema),
    ("Properties", "properties", Rendering::SchemaMap),
    ("AdditionalProperties", "additionalProperties", Rendering::SchemaOrBool),
    ("PatternProperties", "patternProperties", Rendering::SchemaMap),
    ("Dependencies", "dependencies", Rendering::Plain),
    ("AdditionalItems", "additionalItems", Rendering::SchemaOrBool),
    ("Definitions", "definitions", Rendering::SchemaMap),
    ("ExternalDocs", "externalDocs", Rendering::ExternalDocs),
    ("Example", "example", Rendering::Plain),
    ("XPreserveUnknownFields", "x-kubernetes-preserve-unknown-fields", Rendering::Plain),
    ("XEmbeddedResource", "x-kubernetes-embedded-resource", Rendering::Bool),
    ("XIntOrString", "x-kubernetes-int-or-string", Rendering::Bool),
    ("XListMapKeys", "x-kubernetes-list-map-keys", Rendering::Plain),
    ("XListType", "x-kubernetes-list-type", Rendering::Plain),
    ("XMapType", "x-kubernetes-map-type", Rendering::Plain),
    ("XValidations", "x-kubernetes-validations", Rendering::Rules),
];

#[derive(Clone, Copy)]
enum Rendering {
    /// Unchanged; `null` if unset.
    Plain,
    /// A string; empty if unset.
    String,
    /// A boolean; `false` if unset.
    Bool,
    Schema,
    Schemas,
    /// A map of schemas.
    SchemaMap,
    /// A schema or a list of schemas (`JSONSchemaPropsOrArray`).
    Items,
    /// A boolean or a schema (`JSONSchemaPropsOrBool`).
    SchemaOrBool,
    ExternalDocs,
    Rules,
}

/// Converts a schema to the JSON form of the internal `JSONSchemaProps`.
pub(super) fn schema(value: &Value) -> Value {
    let fields = FIELDS.iter().map(|(go_name, name, form)| {
        ((*go_name).to_owned(), render(value.get(*name).unwrap_or(&Value::Null), *form))
    });
    Value::Object(fields.collect())
}

/// The keywords that a schema sets to something other than the zero value of their Go field.
pub(super) fn set_keywords(schema: &Value) -> impl Iterator<Item = &'static str> {
    FIELDS.into_iter().filter_map(move |(_, name, form)| {
        let value = schema.member(name);
        (!value.is_null() && *value != render(&Value::Null, form)).then_some(name)
    })
}

/// Converts a version to its internal form, in which the fields that all versions share are `null`.
pub(super) fn version(version: &Value, is_shared: impl Fn(&str) -> bool) -> Value {
    let own = |name: &str| version.get(name).filter(|value| !value.is_null() && !is_shared(name));
    let each = |name: &str, convert: fn(&Value) -> Value| {
        own(name).and_then(Value::as_array).map(|items| Value::from_iter(items.iter().map(convert)))
    };
    let validation = |of: &Value| {
        let schema = render(of.member("openAPIV3Schema"), Rendering::Schema);
        json!({"OpenAPIV3Schema": schema})
    };
    json!({
        "Name": version.text("name"),
        "Served": version.flag("served"),
        "Storage": version.flag("storage"),
        "Deprecated": version.flag("deprecated"),
        "DeprecationWarning": version.member("deprecationWarning"),
        "Schema": own("schema").map(validation),
        "Subresources": own("subresources").map(subresources),
        "AdditionalPrinterColumns": each("additionalPrinterColumns", column),
        "SelectableFields": each("selectableFields", |it| json!({"JSONPath": it.text("jsonPath")})),
    })
}

fn subresources(subresources: &Value) -> Value {
    let scale = subresources.get("scale").filter(|scale| scale.is_object()).map(|scale| {
        json!({
            "SpecReplicasPath": scale.text("specReplicasPath"),
            "StatusReplicasPath": scale.text("statusReplicasPath"),
            "LabelSelectorPath": scale.member("labelSelectorPath"),
        })
    });
    json!({"Status": subresources.member("status"), "Scale": scale})
}

fn column(column: &Value) -> Value {
    json!({
        "Name": column.text("name"),
        "Type": column.text("type"),
        "Format": column.text("format"),
        "Description": column.text("description"),
        "Priority": column.member("priority").as_i64().unwrap_or(0),
        "JSONPath": column.text("jsonPath"),
    })
}

fn render(value: &Value, form: Rendering) -> Value {
    match (form, value) {
        (Rendering::String, Value::Null) => "".into(),
        (Rendering::Bool, Value::Null) => false.into(),
        (Rendering::Schema, Value::Object(_)) => schema(value),
        (Rendering::Schemas, Value::Array(items)) => items.iter().map(schema).collect(),
        (Rendering::SchemaMap, Value::Object(fields)) => {
            let fields = fields.iter().map(|(name, value)| (name.clone(), schema(value)));
            Value::Object(fields.collect::<Map<_, _>>())
        }
        (Rendering::Items, Value::Object(_)) => {
            json!({"Schema": schema(value), "JSONSchemas": null})
        }
        (Rendering::Items, Value::Array(items)) => {
            json!({"Schema": null, "JSONSchemas": items.iter().map(schema).collect::<Vec<_>>()})
        }
        (Rendering::SchemaOrBool, Value::Bool(allows)) => json!({"Allows": allows, "Schema": null}),
        (Rendering::SchemaOrBool, Value::Object(_)) => {
            json!({"Allows": true, "Schema": schema(value)})
        }
        (Rendering::ExternalDocs, Value::Object(_)) => {
            json!({"Description": value.text("description"), "URL": value.text("url")})
        }
        (Rendering::Rules, Value::Array(rules)) => rules.iter().map(rule).collect(),
        _ => value.clone(),
    }
}

/// Converts a CEL rule to the JSON form of the internal `ValidationRule`.
pub(super) fn rule(rule: &Value) -> Value {
    json!({
        "Rule": rule.text("rule"),
        "Message": rule.text("message"),
        "MessageExpression": rule.text("messageExpression"),
        "Reason": rule.member("reason"),
        "FieldPath": rule.text("fieldPath"),
        "OptionalOldSelf": rule.member("optionalOldSelf"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_keywords_are_rendered_as_zero_values() {
        let rendered = schema(&json!({"type": "object", "allOf": [],
            "properties": {"a": {"type": "string"}}, "additionalProperties": true}));
        let text = rendered.to_string();
        assert!(text.starts_with(
            r#"{"ID":"","Schema":"","Ref":null,"Description":"","Type":"object","Nullable":false,"#
        ));
        assert!(text.contains(r#""AllOf":[],"OneOf":null,"#));
        assert!(text.contains(r#""AdditionalProperties":{"Allows":true,"Schema":null},"#));
        assert!(text.ends_with(
            r#""XListMapKeys":null,"XListType":null,"XMapType":null,"XValidations":null}"#
        ));
    }
}
