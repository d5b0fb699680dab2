//! Schema lookups for strategic merge patches.

use api::schema::{PatchMerge, Shape, TypeDef};
use openapi::marks::{PatchStrategy, patch_strategy};

use crate::PatchError;

/// The type of a map that is being merged.
#[derive(Debug, Clone, Copy)]
pub(super) enum SchemaLookup<'s> {
    Struct(&'s TypeDef),
    /// Raw JSON. Looking up a field inside it fails, as it does in kube-apiserver's `RawExtension`.
    Raw,
    /// Any other type, with its name for error messages.
    Other(&'static str),
}

/// How a list is merged.
#[derive(Debug, Clone, Copy)]
pub(super) struct ListLookup<'s> {
    /// The type of the items.
    pub(super) item: SchemaLookup<'s>,
    /// The merge strategy; `None` if a patch replaces the list.
    pub(super) merge: Option<&'s PatchMerge>,
}

impl ListLookup<'_> {
    /// The merge key's JSON name; `None` for lists of scalars and for lists that a patch replaces.
    pub(super) fn merge_key(&self) -> Option<&str> {
        match self.merge {
            Some(PatchMerge::ByKey(key)) => Some(key),
            Some(PatchMerge::Primitives) | None => None,
        }
    }
}

impl<'s> SchemaLookup<'s> {
    /// The type of the map field `name`.
    pub(super) fn map_member(self, name: &str) -> Result<Self, PatchError> {
        self.shape(name).map(Self::of)
    }

    /// Whether a patch replaces the map field `name` instead of being merged into it.
    pub(super) fn replaces(self, name: &str) -> bool {
        let Self::Struct(type_def) = self else { return false };
        match patch_strategy(&type_def.openapi_name, name) {
            Some(PatchStrategy::Replace) => true,
            // These strategies only tell clients to send `$retainKeys`, which works in any map.
            Some(PatchStrategy::RetainKeys | PatchStrategy::MergeRetainKeys) | None => false,
        }
    }

    /// The item type and patch strategy of the list field `name`.
    pub(super) fn list_member(self, name: &str) -> Result<ListLookup<'s>, PatchError> {
        let Shape::List(list) = self.shape(name)? else {
            return Err(PatchError::Internal(format!(
                "expected slice or array type, but got: {}",
                self.kind()
            )));
        };
        Ok(ListLookup { item: Self::of(&list.item), merge: list.patch_merge.as_ref() })
    }

    fn shape(self, name: &str) -> Result<&'s Shape, PatchError> {
        let no_field = |owner: &str| {
            PatchError::Internal(format!(
                "unable to find api field in struct {owner} for the json field \"{name}\""
            ))
        };

        if matches!(self, Self::Raw) {
            return Err(no_field("RawExtension"));
        }
        let Self::Struct(type_def) = self else {
            return Err(PatchError::Internal(format!(
                "merging an object in json but data type is not struct, instead is: {}",
                self.kind()
            )));
        };
        type_def.field(name).map(|field| &field.shape).ok_or_else(|| no_field(&type_def.name))
    }

    fn of(shape: &'s Shape) -> Self {
        match shape {
            Shape::Struct(type_def) => Self::Struct(type_def),
            Shape::Json("io.k8s.apimachinery.pkg.runtime.RawExtension") => Self::Raw,
            Shape::Map(_) => Self::Other("map"),
            Shape::List(_) => Self::Other("slice"),
            _ => Self::Other("string"),
        }
    }

    /// The kind of Go type, for error messages.
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::Struct(_) | Self::Raw => "struct",
            Self::Other(kind) => kind,
        }
    }
}
