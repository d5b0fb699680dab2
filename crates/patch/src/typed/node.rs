//! A view of the schema for field ownership.

use api::schema::{ANY_SCALAR, Field, List, ListType, Shape, TypeDef};
use serde_json::{Map, Value};

/// The type of embedded objects of any kind.
const RAW_EXTENSION: &str = "io.k8s.apimachinery.pkg.runtime.RawExtension";

/// The schema of a value.
#[derive(Debug, Clone, Copy)]
pub(super) enum SchemaNode<'s> {
    Struct(&'s TypeDef),
    Map(&'s Shape),
    /// A map that is owned as a whole.
    AtomicMap(&'s Shape),
    List(&'s List),
    Scalar(Scalar),
    /// Any type; it is deduced from the value.
    Untyped,
    UntypedMap,
    UntypedList,
    /// An object of a type that is not known here, owned as a whole.
    Opaque,
}

/// The type of a scalar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scalar {
    Text,
    Number,
    Boolean,
    Any,
}

/// Whether a value is traversed as a scalar, a list or a map.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueForm {
    Scalar,
    List,
    Map,
}

impl<'s> SchemaNode<'s> {
    pub(super) fn of(shape: &'s Shape) -> Self {
        match shape {
            Shape::String(_) | Shape::Bytes => Self::Scalar(Scalar::Text),
            Shape::Bool => Self::Scalar(Scalar::Boolean),
            Shape::Int32 | Shape::Int64 | Shape::Double => Self::Scalar(Scalar::Number),
            Shape::Time | Shape::MicroTime | Shape::Quantity | Shape::IntOrString => {
                Self::Scalar(Scalar::Any)
            }
            Shape::Json(ANY_SCALAR) => Self::Scalar(Scalar::Any),
            Shape::Json(RAW_EXTENSION) => Self::Opaque,
            Shape::Json(_) => Self::Untyped,
            Shape::Struct(type_def) => Self::Struct(type_def),
            Shape::List(list) => Self::List(list),
            Shape::Map(shape) => Self::Map(shape),
        }
    }

    fn of_field(field: &'s Field) -> Self {
        match (&field.shape, field.atomic) {
            (Shape::Map(shape), true) => Self::AtomicMap(shape),
            (shape, _) => Self::of(shape),
        }
    }

    /// Deduces the type of an untyped node from `value`. `null` counts as a map.
    pub(super) fn resolved(self, value: &Value) -> Self {
        match (self, value) {
            (Self::Untyped, Value::Array(_)) => Self::UntypedList,
            (Self::Untyped, Value::Object(_) | Value::Null) => Self::UntypedMap,
            (Self::Untyped, _) => Self::Scalar(Scalar::Any),
            _ => self,
        }
    }

    pub(super) fn form(self) -> ValueForm {
        match self {
            Self::Struct(_)
            | Self::Map(_)
            | Self::AtomicMap(_)
            | Self::Untyped
            | Self::UntypedMap
            | Self::Opaque => ValueForm::Map,
            Self::List(_) | Self::UntypedList => ValueForm::List,
            Self::Scalar(_) => ValueForm::Scalar,
        }
    }

    /// Whether the value is owned as a whole.
    pub(super) fn is_atomic(self) -> bool {
        match self {
            Self::Struct(type_def) => type_def.atomic,
            Self::List(list) => matches!(list.list_type, ListType::Unset | ListType::Atomic),
            Self::AtomicMap(_) | Self::Opaque | Self::UntypedList | Self::Scalar(_) => true,
            Self::Map(_) | Self::Untyped | Self::UntypedMap => false,
        }
    }

    /// The declared field of that name; `None` if there is none or this is not a struct.
    pub(super) fn named_field(self, name: &str) -> Option<&'s Field> {
        match self {
            Self::Struct(type_def) => type_def.field(name),
            _ => None,
        }
    }

    /// The schema of the field `name`; `None` if it is not allowed.
    pub(super) fn member(self, name: &str) -> Option<Self> {
        match self {
            Self::Struct(type_def) => match type_def.field(name) {
                Some(field) => Some(Self::of_field(field)),
                None => type_def.open.then_some(Self::Untyped),
            },
            Self::Map(shape) | Self::AtomicMap(shape) => Some(Self::of(shape)),
            Self::Untyped | Self::UntypedMap | Self::Opaque => Some(Self::Untyped),
            Self::List(_) | Self::UntypedList | Self::Scalar(_) => None,
        }
    }

    /// The schema of a list's items.
    pub(super) fn item(self) -> Self {
        match self {
            Self::List(list) => Self::of(&list.item),
            _ => Self::Untyped,
        }
    }

    /// Like [`Self::member`], but unknown fields are untyped. For values that were not validated.
    pub(super) fn member_or_untyped(self, name: &str) -> Self {
        self.member(name).unwrap_or(Self::Untyped)
    }
}

/// The items of a list; empty for any other value.
pub(super) fn items(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// The fields of a non-empty object; otherwise `None`.
pub(super) fn members(value: Option<&Value>) -> Option<&Map<String, Value>> {
    value.and_then(Value::as_object).filter(|members| !members.is_empty())
}

/// Tracks where a traversal is, so that it can skip `metadata.managedFields`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TraversalScope {
    Everything,
    /// The root of an object, whose `metadata.managedFields` is skipped.
    Object,
    /// The object's metadata, whose `managedFields` is skipped.
    Metadata,
}

impl TraversalScope {
    /// The scope inside the field `name`; `None` if that is skipped.
    pub(crate) fn enter(self, name: &str) -> Option<Self> {
        match self {
            Self::Object if name == "metadata" => Some(Self::Metadata),
            Self::Metadata if name == "managedFields" => None,
            _ => Some(Self::Everything),
        }
    }
}
