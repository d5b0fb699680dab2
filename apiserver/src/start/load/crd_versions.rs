//! Holds the `spec.versions` of a CRD's manifest as JSON text.
//!
//! The schemas are nearly all of a CRD's size, and the loader only passes them on. As `Value`s they
//! would take six times the memory, for all CRDs at once.

use api::decode::Tree;
use api::json::{Order, push_object, push_value};
use controllers::crd::VERSIONS;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

/// The JSON of a CRD's `spec.versions`.
#[derive(Debug, Clone)]
pub(super) struct CrdVersions(String);

impl CrdVersions {
    /// Takes the versions out of a CRD, and leaves `null` in their place.
    pub(super) fn take_from(crd: &mut Tree) -> Option<Self> {
        let versions = field_mut(field_mut(crd, "spec")?, VERSIONS)?;
        let json = serde_json::to_string(&AsValue(versions)).ok()?;
        *versions = Tree::Null;
        Some(Self(json))
    }

    /// The JSON of the CRD, with the versions back in their place.
    pub(super) fn inserted_into(&self, crd: &Map<String, Value>) -> String {
        let push_spec_field = |out: &mut String, name: &str, value: &Value| match name {
            VERSIONS => out.push_str(&self.0),
            _ => push_value(out, value, Order::Kept),
        };

        let mut json = String::with_capacity(self.0.len() + self.0.len() / 8);
        push_object(&mut json, crd.iter(), Order::Kept, |out, name, value| match (name, value) {
            ("spec", Value::Object(spec)) => {
                push_object(out, spec.iter(), Order::Kept, push_spec_field);
            }
            _ => push_value(out, value, Order::Kept),
        });
        json
    }
}

/// The last field with this name, which is the one that counts.
fn field_mut<'t>(object: &'t mut Tree, name: &str) -> Option<&'t mut Tree> {
    let Tree::Object(fields) = object else { return None };
    fields.iter_mut().rfind(|(field, _)| field == name).map(|(_, value)| value)
}

/// Serializes a tree as its `Value`. That is built only for an object whose fields are not sorted
/// and so may repeat, as they can in a JSON file.
struct AsValue<'t>(&'t Tree);

impl Serialize for AsValue<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Tree::String(text) => serializer.serialize_str(text),
            Tree::List(items) => serializer.collect_seq(items.iter().map(AsValue)),
            Tree::Object(fields) if fields.is_sorted_by(|left, right| left.0 < right.0) => {
                serializer.collect_map(fields.iter().map(|(name, field)| (name, AsValue(field))))
            }
            other => other.clone().into_value().serialize(serializer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crd_is_sent_as_it_was_read_and_the_last_of_repeated_fields_counts() {
        let text = r#"{"spec":{"versions":1,"group":"ü","versions":[{"a":[1.5,null],"b":{"c":1,"c":"é"}}]}}"#;
        let mut crd = api::decode::parse_json(text.as_bytes()).unwrap();
        let versions = CrdVersions::take_from(&mut crd).unwrap();
        let crd = crd.into_value();
        assert_eq!(crd["spec"]["versions"], Value::Null);

        let sent = r#"{"spec":{"versions":[{"a":[1.5,null],"b":{"c":"é"}}],"group":"ü"}}"#;
        assert_eq!(versions.inserted_into(crd.as_object().unwrap()), sent);
    }
}
