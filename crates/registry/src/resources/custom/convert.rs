//! CRD conversion with strategy `None`.

use serde_json::{Value, json};

use super::review::VersionSchema;
use crate::resources::Convert;

/// Converts between the storage version and another version of a CRD. It changes `apiVersion`, and
/// prunes the fields that are not in the target version's schema.
pub(super) struct PruningConversion {
    pub(super) served: VersionSchema,
    pub(super) stored: VersionSchema,
}

impl Convert for PruningConversion {
    fn to_stored(&self, object: Value) -> Value {
        to_version(object, &self.stored)
    }

    /// This version's defaults are not applied here, because a read applies only the defaults of
    /// the version that the object is stored in.
    fn to_served(&self, object: Value) -> Value {
        to_version(object, &self.served)
    }
}

fn to_version(mut object: Value, version: &VersionSchema) -> Value {
    set_api_version(&mut object, &version.api_version);
    version.schema.coerce(&mut object);
    object
}

pub(super) fn set_api_version(object: &mut Value, api_version: &str) {
    if let Value::Object(fields) = object {
        fields.insert("apiVersion".to_owned(), json!(api_version));
    }
}
