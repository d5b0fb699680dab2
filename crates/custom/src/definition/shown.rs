//! Schemas as kube-apiserver's messages show them: by its own names, with all that is not said.

use api::json::Fields;
use serde_json::{Map, Value, json};

/// The members of a schema: the name in messages, the name in schemas, and how it is shown.
const MEMBERS: [(&str, &str, Form); 44] = [
    ("ID", "id", Form::Text),
    ("Schema", "$schema", Form::Text),
    ("Ref", "$ref", Form::Plain),
    ("Description", "description", Form::Text),
    ("Type", "type", Form::Text),
    ("Nullable", "nullable", Form::Flag),
    ("Format", "format", Form::Text),
    ("Title", "title", Form::Text),
    ("Default", "default", Form::Plain),
    ("Maximum", "maximum", Form::Plain),
    ("ExclusiveMaximum", "exclusiveMaximum", Form::Flag),
    ("Minimum", "minimum", Form::Plain),
    ("ExclusiveMinimum", "exclusiveMinimum", Form::Flag),
    ("MaxLength", "maxLength", Form::Plain),
    ("MinLength", "minLength", Form::Plain),
    ("Pattern", "pattern", Form::Text),
    ("MaxItems", "maxItems", Form::Plain),
    ("MinItems", "minItems", Form::Plain),
    ("UniqueItems", "uniqueItems", Form::Flag),
    ("MultipleOf", "multipleOf", Form::Plain),
    ("Enum", "enum", Form::Plain),
    ("MaxProperties", "maxProperties", Form::Plain),
    ("MinProperties", "minProperties", Form::Plain),
    ("Required", "required", Form::Plain),
    ("Items", "items", Form::Items),
    ("AllOf", "allOf", Form::Schemas),
    ("OneOf", "oneOf", Form::Schemas),
    ("AnyOf", "anyOf", Form::Schemas),
    ("Not", "not", Form::Schema),
    ("Properties", "properties", Form::Named),
    ("AdditionalProperties", "additionalProperties", Form::Allowed),
    ("PatternProperties", "patternProperties", Form::Named),
    ("Dependencies", "dependencies", Form::Plain),
    ("AdditionalItems", "additionalItems", Form::Allowed),
    ("Definitions", "definitions", Form::Named),
    ("ExternalDocs", "externalDocs", Form::Documents),
    ("Example", "example", Form::Plain),
    ("XPreserveUnknownFields", "x-kubernetes-preserve-unknown-fields", Form::Plain),
    ("XEmbeddedResource", "x-kubernetes-embedded-resource", Form::Flag),
    ("XIntOrString", "x-kubernetes-int-or-string", Form::Flag),
    ("XListMapKeys", "x-kubernetes-list-map-keys", Form::Plain),
    ("XListType", "x-kubernetes-list-type", Form::Plain),
    ("XMapType", "x-kubernetes-map-type", Form::Plain),
    ("XValidations", "x-kubernetes-validations", Form::Rules),
];

#[derive(Clone, Copy)]
enum Form {
    /// As it is; `null` where it is absent.
    Plain,
    /// Empty where it is absent.
    Text,
    /// `false` where it is absent.
    Flag,
    Schema,
    Schemas,
    /// Schemas by names.
    Named,
    /// One schema, or one for each item.
    Items,
    /// Yes, no, or a schema.
    Allowed,
    Documents,
    Rules,
}

/// A schema as messages show it.
pub(super) fn schema(value: &Value) -> Value {
    let members = MEMBERS.iter().map(|(shown, name, form)| {
        ((*shown).to_owned(), member(value.get(*name).unwrap_or(&Value::Null), *form))
    });
    Value::Object(members.collect())
}

fn member(value: &Value, form: Form) -> Value {
    match (form, value) {
        (Form::Text, Value::Null) => "".into(),
        (Form::Flag, Value::Null) => false.into(),
        (Form::Schema, Value::Object(_)) => schema(value),
        (Form::Schemas, Value::Array(items)) => items.iter().map(schema).collect(),
        (Form::Named, Value::Object(members)) => {
            let members = members.iter().map(|(name, value)| (name.clone(), schema(value)));
            Value::Object(members.collect::<Map<_, _>>())
        }
        (Form::Items, Value::Object(_)) => json!({"Schema": schema(value), "JSONSchemas": null}),
        (Form::Items, Value::Array(items)) => {
            json!({"Schema": null, "JSONSchemas": items.iter().map(schema).collect::<Vec<_>>()})
        }
        (Form::Allowed, Value::Bool(allows)) => json!({"Allows": allows, "Schema": null}),
        (Form::Allowed, Value::Object(_)) => json!({"Allows": true, "Schema": schema(value)}),
        (Form::Documents, Value::Object(_)) => {
            json!({"Description": value.text("description"), "URL": value.text("url")})
        }
        (Form::Rules, Value::Array(rules)) => rules.iter().map(rule).collect(),
        _ => value.clone(),
    }
}

fn rule(rule: &Value) -> Value {
    let or_null = |name: &str| rule.get(name).cloned().unwrap_or_default();
    json!({
        "Rule": rule.text("rule"),
        "Message": rule.text("message"),
        "MessageExpression": rule.text("messageExpression"),
        "Reason": or_null("reason"),
        "FieldPath": rule.text("fieldPath"),
        "OptionalOldSelf": or_null("optionalOldSelf"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_that_is_not_said_is_shown_as_nothing() {
        let shown = schema(&json!({"type": "object", "allOf": [],
            "properties": {"a": {"type": "string"}}, "additionalProperties": true}));
        let text = shown.to_string();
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
