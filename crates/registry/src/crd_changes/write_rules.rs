//! Decides whether a change to a CRD can affect writes of its custom resources.
//!
//! The singular name, short names, categories, printer columns, selectable fields, deprecation and
//! a schema's documentation affect no write.

use std::sync::{Arc, OnceLock};

use api::json::{Fields as _, Order, push_object, push_value};
use bytes::Bytes;
use kinds::definition::{accepted_names, awaits_ca_bundle};
use openapi::digest::sha512_hex;
use serde_json::{Value, json};

use crate::objects::metadata;
use crate::work;

/// The parts of a CRD that decide whether and how an object is stored. Only fields that are known
/// to be harmless are left out, so a field that Kubernetes adds later is covered.
#[derive(Debug, Clone)]
pub(crate) struct WriteRules {
    digest_without_versions: String,
    versions: Bytes,
    /// Computed only to compare different texts, because that takes a parse of all schemas.
    versions_digest: Arc<OnceLock<String>>,
}

impl WriteRules {
    /// `versions` is the JSON of `spec.versions`, which is not read from `crd`.
    pub(crate) fn of(crd: &Value, versions: Bytes) -> Self {
        let mut spec = String::new();
        push_without(&mut spec, &crd["spec"], &["versions"], push_spec_field);

        let names = accepted_names(crd);
        let uid = metadata::text(crd, "uid");
        let others = json!([uid, names["kind"], names["listKind"], awaits_ca_bundle(crd)]);
        let digest_without_versions = sha512_hex(format!("{spec}{others}").as_bytes());
        Self { digest_without_versions, versions, versions_digest: Arc::default() }
    }

    fn versions_digest(&self) -> &str {
        let omitted =
            ["additionalPrinterColumns", "selectableFields", "deprecated", "deprecationWarning"];
        let digest = || {
            let mut kept = String::new();
            for version in api::json::parse(&self.versions).unwrap_or_default().as_items() {
                push_without(&mut kept, version, &omitted, push_version_field);
            }
            sha512_hex(kept.as_bytes())
        };
        match self.versions_digest.get() {
            Some(known) => known,
            None => {
                work::parse_stored(self.versions.len(), || self.versions_digest.get_or_init(digest))
            }
        }
    }
}

impl PartialEq for WriteRules {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.versions_digest, &other.versions_digest)
            || (self.digest_without_versions == other.digest_without_versions
                && (self.versions == other.versions
                    || self.versions_digest() == other.versions_digest()))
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
    match name {
        "names" => push_without(out, value, &["singular", "shortNames", "categories"], push_whole),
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
            let rules = |crd: &Value| WriteRules::of(crd, crds::definition::versions_json(crd));
            let is_same = rules(&changed) == rules(&definition());
            assert_eq!(is_same, is_harmless, "{parent}/{member}");
        }
    }
}
