//! How the JSON of a Rust type differs from what its `Model` describes.

use std::collections::{BTreeMap, BTreeSet};

use validation_tags::model::{Type, TypeId};

use super::UnenforceableTag;

/// What the Rust declarations say about the types of a `Model`.
#[derive(Debug, Default)]
pub(super) struct JsonLayout {
    /// The flattened structs, whose fields are in the object of their parent. Each flattened field
    /// has a type of its own.
    pub(super) embedded: BTreeSet<TypeId>,
    /// The structs whose JSON may hold more than their fields describe. They are compared as JSON.
    pub(super) converted: BTreeSet<TypeId>,
    /// `ObjectMeta` and the like. Their tags are Kubernetes' own, which the user cannot change.
    pub(super) metadata: BTreeSet<TypeId>,
    /// The `apf:` tags of each flow control type and its fields, which the model leaves out.
    pub(super) apf_tags: BTreeMap<TypeId, Vec<UnenforceableTag>>,
    /// By struct and index of the field.
    pub(super) fields: BTreeMap<(TypeId, usize), FieldLayout>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct FieldLayout {
    /// Whether this repeats a field of a flattened struct, so that tags can name it.
    pub(super) is_promoted: bool,
    /// Why tags may not see the field's value.
    pub(super) hidden_by: Option<String>,
    /// The discriminator value that the Rust name suggests, if the JSON name gives another.
    pub(super) suggested_member_name: Option<&'static str>,
    pub(super) replaced_type: Option<ReplacedType>,
}

/// The Rust type of a field that `openapi = …` turns into any JSON value.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ReplacedType {
    pub(super) value_type: Type,
    /// Why the tags inside that type do not run.
    pub(super) hidden_by: String,
}

impl JsonLayout {
    pub(super) fn field(&self, owner: TypeId, index: usize) -> &FieldLayout {
        static PLAIN: FieldLayout = FieldLayout {
            is_promoted: false,
            hidden_by: None,
            suggested_member_name: None,
            replaced_type: None,
        };
        self.fields.get(&(owner, index)).unwrap_or(&PLAIN)
    }

    pub(super) fn is_embedded(&self, field_type: &Type) -> bool {
        match field_type {
            Type::Named(id) => self.embedded.contains(id),
            Type::Pointer(target) => self.is_embedded(target),
            _ => false,
        }
    }

    pub(super) fn is_converted(&self, value_type: &Type) -> bool {
        matches!(value_type, Type::Named(id) if self.converted.contains(id))
    }
}
