//! Conversion between a served version and the storage version.

use std::sync::Arc;

use api::decode::decode_value;
use api::meta::GroupVersionKind;
use api::schema::TypeDef;
use kinds::convert::Conversion;
use serde_json::Value;

use codec::body::set_type_meta;

/// Converts objects to the storage version and back.
pub trait Convert: Send + Sync {
    /// Converts from this version to the storage version.
    fn to_stored(&self, object: Value) -> Value;

    /// Converts from the storage version to this one.
    fn to_served(&self, object: Value) -> Value;
}

/// The conversion of a built-in kind.
pub(super) struct BuiltInConversion {
    pub(super) conversion: Conversion,
    pub(super) kind: GroupVersionKind,
    pub(super) type_def: Arc<TypeDef>,
}

impl Convert for BuiltInConversion {
    fn to_stored(&self, mut object: Value) -> Value {
        (self.conversion.to_hub)(&mut object);
        let Conversion { group, version, .. } = self.conversion;
        set_type_meta(&mut object, &GroupVersionKind::new(group, version, &self.kind.kind));
        object
    }

    fn to_served(&self, mut object: Value) -> Value {
        (self.conversion.from_hub)(&mut object);
        // Versions differ in which zero values they omit.
        if let Ok(canonical) = decode_value(&self.type_def, object.clone()) {
            object = canonical;
        }
        set_type_meta(&mut object, &self.kind);
        object
    }
}
