//! `TypeDef`: the table of a type's fields, used for decoding, encoding, patches and OpenAPI.

mod build;
mod declaration;
mod described;
mod flatten;
mod walk;

use std::sync::Arc;

use serde_json::Value;

pub use build::{FieldParts, literal};
pub use declaration::{Declaration, IgnoredTag, Serialization};
pub use described::{Described, IntOrString, Json, Quantity};

/// The syntax of validation tags. The `validation` crate interprets and applies them.
pub mod tag {
    pub use validation_tags::{Argument, Format, Literal, Payload, Tag, info};
}

use tag::Tag;
use tuning::Tunable;

/// A struct type: its fields in encoding order, and its OpenAPI metadata.
#[derive(Debug, Clone, PartialEq)]
pub struct TypeDef {
    /// The type's short name, such as `FlowSchemaSpec`, which appears in decode errors.
    pub name: String,
    /// The name in OpenAPI documents, such as `io.k8s.api.flowcontrol.v1.FlowSchemaSpec`.
    pub openapi_name: String,
    /// The type's description, for OpenAPI and `kubectl explain`.
    pub description: String,
    /// The fields, in the order in which they are written.
    pub fields: Vec<Field>,
    /// `x-kubernetes-map-type: atomic`: owned and replaced as a whole by server-side apply.
    pub atomic: bool,
    /// Whether undeclared fields are kept (`x-kubernetes-preserve-unknown-fields`).
    pub open: bool,
    /// `x-kubernetes-unions`.
    pub unions: Vec<Union>,
    /// The validation tags of the type itself.
    pub rules: Vec<Tag>,
}

/// A discriminated union of a type's fields (`x-kubernetes-unions`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Union {
    /// The JSON name of the discriminator.
    pub discriminator: String,
    /// The JSON name of each member, and the discriminator value that selects it.
    pub members: Vec<(String, String)>,
}

/// One field of a struct.
#[derive(Debug, Clone, PartialEq)]
pub struct Field {
    /// The JSON name. It is empty for a `#[serde(flatten)]` struct, whose fields come before it.
    pub name: String,
    /// The field's description, for OpenAPI and `kubectl explain`.
    pub description: String,
    /// The field's type.
    pub shape: Shape,
    /// How an absent or zero value is treated.
    pub presence: Presence,
    /// The field number in the protobuf encoding; 0 for fields that have none.
    pub number: u32,
    /// Whether OpenAPI lists the field under `required`.
    pub required: bool,
    /// The default for an absent field. With `Presence::Always` or `Presence::OmitZero`, it also
    /// replaces the zero value.
    pub default: Option<Value>,
    /// The default that OpenAPI shows. For a field that is always written, it is usually the zero
    /// value.
    pub openapi_default: Option<Value>,
    /// Whether server-side apply treats the field as one value (`x-kubernetes-map-type: atomic`).
    pub atomic: bool,
    /// The validation tags of the field.
    pub rules: Vec<Tag>,
    /// The tags and constants declared for the named string type of the field or of its list items.
    pub value_type: Option<ValueType>,
    /// How the field is declared, if its type derives `Schema`.
    pub declaration: Option<Box<Declaration>>,
}

/// The tags and constants of a named string type, such as Go's `type Protocol string`. Validation
/// errors format its values as JSON instead of with Go's `%q`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValueType {
    /// The validation tags of the type.
    pub rules: Vec<Tag>,
    /// The type's constants, which `enum` allows.
    pub constants: Vec<String>,
}

/// How an absent or zero value is treated when an object is brought into canonical form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// Absent differs from zero, as with a Go pointer: each is kept as it is.
    Optional,
    /// Absent and zero (or empty) are the same, and are not written.
    OmitZero,
    /// Absent and zero are the same, and the zero value is written.
    Always,
    /// Absent is written as `null`.
    Nullable,
}

/// The type of a field, list item or map value.
#[derive(Debug, Clone, PartialEq)]
pub enum Shape {
    /// A string, with its documented values (OpenAPI `enum`), if it has any.
    String(&'static [&'static str]),
    /// `true` or `false`.
    Bool,
    /// A 32-bit integer.
    Int32,
    /// A 64-bit integer.
    Int64,
    /// A floating-point number.
    Double,
    /// Bytes, written as base64 text.
    Bytes,
    /// RFC 3339 with whole seconds, in UTC.
    Time,
    /// RFC 3339 with microseconds, in UTC.
    MicroTime,
    /// A `resource.Quantity` such as `100m`.
    Quantity,
    /// An integer or a string.
    IntOrString,
    /// Any JSON value, kept unchanged. Holds the type's name in OpenAPI documents.
    Json(&'static str),
    /// A struct.
    Struct(TypeRef),
    /// A list.
    List(Box<List>),
    /// A map from strings to values of one shape.
    Map(Box<Self>),
}

/// The name of the [`Shape::Json`] that takes any value but a list or a map. A custom resource has
/// it for an int-or-string, which is not limited to 32 bits there, and for a string with a format.
pub const ANY_SCALAR: &str = "scalar";

/// A list's items and how lists are merged.
#[derive(Debug, Clone, PartialEq)]
pub struct List {
    /// The type of the items.
    pub item: Shape,
    /// How server-side apply merges the list.
    pub list_type: ListType,
    /// How a strategic merge patch merges the list; `None` if it replaces the list.
    pub patch_merge: Option<PatchMerge>,
}

/// `x-kubernetes-list-type`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListType {
    /// Not declared; treated as atomic and not mentioned in OpenAPI.
    Unset,
    /// Owned and replaced as a whole.
    Atomic,
    /// Items are scalars, and each can have its own field manager.
    Set,
    /// Items are structs, identified by the fields with these JSON names.
    Map(Vec<String>),
}

/// `x-kubernetes-patch-strategy: merge`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PatchMerge {
    /// A list of scalars that is merged as a set.
    Primitives,
    /// A list of structs merged by this JSON name (`x-kubernetes-patch-merge-key`).
    ByKey(String),
}

/// A reference to a `TypeDef`. Resolving a reference lazily allows recursive types.
#[derive(Clone)]
pub enum TypeRef {
    /// A `TypeDef` that is already built.
    Owned(Arc<TypeDef>),
    /// A type that derives `Schema`, built on first use.
    Lazy(fn() -> &'static Arc<TypeDef>),
    /// A built-in type from the recorded tables in `openapi`, parsed on first use.
    Recorded(&'static dyn RecordedType),
}

/// A built-in type from the recorded tables in `openapi`, which is parsed on first use.
pub trait RecordedType: Send + Sync {
    /// The type's `TypeDef`. The first call parses it.
    fn type_def(&self) -> &Arc<TypeDef>;
}

impl std::ops::Deref for TypeRef {
    type Target = TypeDef;

    fn deref(&self) -> &TypeDef {
        match self {
            Self::Owned(type_def) => type_def,
            Self::Lazy(resolve) => resolve(),
            Self::Recorded(recorded) => recorded.type_def(),
        }
    }
}

impl std::fmt::Debug for TypeRef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("TypeRef").field(&self.openapi_name).finish()
    }
}

impl PartialEq for TypeRef {
    fn eq(&self, other: &Self) -> bool {
        self.openapi_name == other.openapi_name
    }
}

impl TypeDef {
    /// Looks up a field by its JSON name.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&Field> {
        /// Above this many fields, binary search is tried first. Only CRD types are that wide, and
        /// their fields are sorted by name, except for at most the first three.
        const LINEAR_SEARCH_FIELDS_MAX: Tunable = Tunable::new(64).at_least(3);
        if self.fields.len() > LINEAR_SEARCH_FIELDS_MAX.get()
            && let sorted = &self.fields[3..]
            && let Ok(found) = sorted.binary_search_by(|field| field.name.as_str().cmp(name))
        {
            return Some(&sorted[found]);
        }
        self.fields.iter().find(|field| field.name == name)
    }

    /// A cursor for looking up an object's fields in sequence.
    #[must_use]
    pub fn cursor(&self) -> FieldCursor<'_> {
        FieldCursor { fields: &self.fields, next: 0 }
    }
}

/// Finds fields by name, starting after the last one found. Objects are mostly in field order and
/// set few of their type's fields, so iterating over an object is much cheaper than looking up each
/// declared field in it.
#[derive(Debug)]
pub struct FieldCursor<'t> {
    fields: &'t [Field],
    next: usize,
}

impl<'t> FieldCursor<'t> {
    /// Looks up a field by its JSON name, and returns its index too.
    #[inline]
    pub fn find(&mut self, name: &str) -> Option<(usize, &'t Field)> {
        let among = |fields: &[Field]| fields.iter().position(|field| field.name == name);
        let (passed, ahead) = self.fields.split_at(self.next);
        let position = among(ahead).map(|found| self.next + found).or_else(|| among(passed))?;
        self.next = position + 1;
        Some((position, &self.fields[position]))
    }
}
