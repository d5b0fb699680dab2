//! Decides whether a change to a CRD can affect writes of its custom resources.
//!
//! The singular name, short names, categories, printer columns, selectable fields, deprecation and
//! a schema's documentation affect no write.

use api::json::{Order, push_object, push_value};
use kinds::definition::{accepted_names, awaits_ca_bundle};
use openapi::digest::sha512_hex;
use serde_json::{Value, json};

use crate::objects::metadata;

/// A digest of the parts of a CRD that decide whether and how an object is stored. Only fields that
/// are known to be harmless are left out, so a field that Kubernetes adds later is covered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WriteRules(String);

impl WriteRules {
    pub(crate) fn of(crd: &Value) -> Self {
        let mut spec = String::new();
        push_without(&mut spec, &crd["spec"], &[], push_spec_field);

        let names = accepted_names(crd);
        let uid = metadata::text(crd, "uid");
        let others = json!([uid, names["kind"], names["listKind"], awaits_ca_bundle(crd)]);
        Self(sha512_hex(format!("{spec}{others}").as_bytes()))
    }
}

/// Appends the value of a field, given its name.
type PushField = fn(&mut String, &str, &Value);

/// Appends an object without some of its fields. The CRD is too large to copy for that.
fn push_without(out: &mut String, object: &Value, omitted: &[&str], push_field: PushField) {
    let Value::Object(fields) = object else { return push_whole(out, "", object) };
    let kept = fields.iter().filter(|(name, _)| !omitted.contains(&name.as_str()));
    push_object(out, kept, Order::Kept, push_field);
}

fn push_whole(out: &mut String, _name: &str, value: &Value) {
    push_value(out, value, Order::Kept);
}

fn push_spec_field(out: &mut String, name: &str, value: &Value) {
    match (name, value) {
        ("names", _) => {
            push_without(out, value, &["singular", "shortNames", "categories"], push_whole);
        }
        ("versions", Value::Array(versions)) => {
            let omitted = [
                "additionalPrinterColumns",
                "selectableFields",
                "deprecated",
                "deprecationWarning",
            ];
            for version in versions {
                push_without(out, version, &omitted, push_version_field);
            }
        }
        _ => push_whole(out, name, value),
    }
}

fn push_version_field(out: &mut String, name: &str, value: &Value) {
    match name {
        "schema" => push_without(out, value, &[], push_schema),
        _ => push_whole(out, name, value),
    }
}

/// Appends a schema without its documentation. This follows the schema's structure, because a
/// property or a member of a default can be named like a keyword.
fn push_schema(out: &mut String, _name: &str, schema: &Value) {
    let documentation = ["description", "title", "example", "externalDocs"];
    push_without(out, schema, &documentation, |out, keyword, value| match keyword {
        "items" | "additionalProperties" => push_schema(out, keyword, value),
        "properties" => push_without(out, value, &[], push_schema),
        _ => push_whole(out, keyword, value),
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::custom::testing::definition;

    #[test]
    fn the_digest_omits_only_fields_that_cannot_affect_an_object() {
        let spec = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
        let properties = format!("{spec}/properties");
        for (parent, member, is_harmless) in [
            ("/spec/names", "shortNames", true),
            ("/status/acceptedNames", "categories", true),
            ("/spec/versions/1", "additionalPrinterColumns", true),
            (spec, "description", true),
            (&properties, "description", false),
            (spec, "default", false),
            (spec, "x-kubernetes-validations", false),
            ("/spec/versions/1", "storage", false),
            ("/spec/versions/0", "served", false),
            ("/spec/versions/0", "subresources", false),
            ("/spec", "conversion", false),
            ("/metadata", "uid", false),
        ] {
            let mut changed = definition();
            changed.pointer_mut(parent).unwrap()[member] = json!("other");
            let is_same = WriteRules::of(&changed) == WriteRules::of(&definition());
            assert_eq!(is_same, is_harmless, "{parent}/{member}");
        }
    }
}
