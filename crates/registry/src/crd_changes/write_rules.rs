//! Decides whether a change to a CRD can affect writes of its custom resources.
//!
//! The singular name, short names, categories, printer columns, selectable fields, deprecation and
//! a schema's documentation affect no write.

use kinds::definition::{accepted_names, awaits_ca_bundle};
use openapi::digest::sha512_hex;
use serde_json::Value;

use crate::objects::metadata;

/// A digest of the parts of a CRD that decide whether and how an object is stored. Only fields that
/// are known to be harmless are left out, so a field that Kubernetes adds later is covered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WriteRules(String);

impl WriteRules {
    pub(crate) fn of(crd: &Value) -> Self {
        let mut spec = crd["spec"].clone();
        if let Some(names) = spec.get_mut("names") {
            remove_fields(names, &["singular", "shortNames", "categories"]);
        }

        for version in spec.get_mut("versions").and_then(Value::as_array_mut).into_iter().flatten()
        {
            remove_fields(
                version,
                &[
                    "additionalPrinterColumns",
                    "selectableFields",
                    "deprecated",
                    "deprecationWarning",
                ],
            );
            if let Some(schema) = version.pointer_mut("/schema/openAPIV3Schema") {
                remove_documentation(schema);
            }
        }

        let names = accepted_names(crd);
        let uid = metadata::text(crd, "uid");
        let inputs = (uid, spec, &names["kind"], &names["listKind"], awaits_ca_bundle(crd));
        Self(sha512_hex(&serde_json::to_vec(&inputs).unwrap_or_default()))
    }
}

/// Removes the documentation from a schema. This follows the schema's structure, because a property
/// or a member of a default can be named like a keyword.
fn remove_documentation(schema: &mut Value) {
    remove_fields(schema, &["description", "title", "example", "externalDocs"]);
    for nested in ["items", "additionalProperties"] {
        schema.get_mut(nested).into_iter().for_each(remove_documentation);
    }
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        properties.values_mut().for_each(remove_documentation);
    }
}

fn remove_fields(object: &mut Value, names: &[&str]) {
    if let Value::Object(members) = object {
        members.retain(|name, _| !names.contains(&name.as_str()));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
