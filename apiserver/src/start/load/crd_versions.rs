//! Holds the `spec.versions` of a CRD's manifest as JSON text.
//!
//! The schemas are nearly all of a CRD's size, and the loader only passes them on. As `Value`s they
//! would take six times the memory, for all CRDs at once.

use api::json::{Order, push_object, push_value};
use controllers::crd::VERSIONS;
use serde_json::{Map, Value};

/// The JSON of a CRD's `spec.versions`.
#[derive(Debug, Clone)]
pub(super) struct CrdVersions(String);

impl CrdVersions {
    /// Takes the versions out of a CRD, and leaves `null` in their place.
    pub(super) fn take_from(crd: &mut Value) -> Option<Self> {
        let versions = crd.get_mut("spec")?.get_mut(VERSIONS)?;
        let json = serde_json::to_string(versions).ok()?;
        *versions = Value::Null;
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
