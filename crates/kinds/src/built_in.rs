//! [`BuiltInKind`]: one API version of a built-in kind, for a Kubernetes release and its feature
//! gates.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use api::schema::TypeDef;
use features::{Features, Gate};
use serde_json::Value;
use validation::rules::Validator;

use crate::gated::GatedFields;
use crate::groups;
use crate::kind::Kind;

/// Defaults, prepares and validates the objects of one kind. Its methods are in the modules
/// `defaults`, `rules` and `warnings`.
pub struct BuiltInKind {
    pub(crate) row: &'static Kind,
    pub(crate) features: Features,
    pub(crate) type_def: Arc<TypeDef>,
    /// The compiled validation tags, and the values of the feature gates that the tags refer to.
    pub(crate) tags: OnceLock<(Validator, BTreeMap<String, bool>)>,
    gated: OnceLock<GatedFields>,
}

impl BuiltInKind {
    /// Creates a kind from `type_def`, which must be its type in the release of `features`. The
    /// validation tags and the gated fields are compiled on first use.
    #[must_use]
    pub fn new(group: &str, type_def: Arc<TypeDef>, features: Features) -> Self {
        static UNLISTED: Kind = Kind::new("unlisted", "", "").lenient_generate_name();
        Self {
            row: groups::find(group, &type_def.name).unwrap_or(&UNLISTED),
            features,
            type_def,
            tags: OnceLock::new(),
            gated: OnceLock::new(),
        }
    }

    pub(crate) fn gated(&self) -> &GatedFields {
        self.gated.get_or_init(|| GatedFields::new(&self.type_def, &self.features))
    }

    /// The paths of the fields that a create would drop because a feature gate is off, each with
    /// that gate.
    #[must_use]
    pub fn dropped_fields(&self, object: &Value) -> Vec<(String, Gate)> {
        self.gated().paths(object)
    }
}
