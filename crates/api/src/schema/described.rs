//! Maps Rust types to their `Shape`s, for `#[derive(Schema)]`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{List, ListType, Presence, Shape, TypeDef, TypeRef};
use crate::time::{MicroTime, Timestamp};

/// A Rust type with a wire shape.
pub trait Described {
    /// The shape of a value of this type.
    fn shape() -> Shape;

    /// How an absent field of this type is treated, unless its attributes override that.
    fn presence() -> Presence {
        Presence::Always
    }

    /// The `TypeDef` of a struct type; `None` for other types.
    fn type_def() -> Option<&'static Arc<TypeDef>> {
        None
    }
}

/// Any JSON value, kept unchanged.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Json(#[serde(deserialize_with = "crate::json::deserialize")] pub Value);

/// A `resource.Quantity`, kept as a string.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Quantity(pub String);

/// An integer or a string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum IntOrString {
    /// An integer.
    Int(i32),
    /// A string.
    String(String),
}

macro_rules! scalars {
    ($($type:ty => $shape:expr),* $(,)?) => {$(
        impl Described for $type {
            fn shape() -> Shape {
                $shape
            }
        }
    )*};
}

scalars! {
    String => Shape::String(&[]),
    bool => Shape::Bool,
    i32 => Shape::Int32,
    i64 => Shape::Int64,
    f64 => Shape::Double,
    Quantity => Shape::Quantity,
    IntOrString => Shape::IntOrString,
    Timestamp => Shape::Time,
    MicroTime => Shape::MicroTime,
    Json => Shape::Json("io.k8s.apimachinery.pkg.runtime.RawExtension"),
}

impl<T: Described> Described for Option<T> {
    fn shape() -> Shape {
        T::shape()
    }

    fn presence() -> Presence {
        Presence::Optional
    }

    fn type_def() -> Option<&'static Arc<TypeDef>> {
        T::type_def()
    }
}

impl<T: Described> Described for Vec<T> {
    fn shape() -> Shape {
        let list = List { item: T::shape(), list_type: ListType::Unset, patch_merge: None };
        Shape::List(Box::new(list))
    }

    fn presence() -> Presence {
        Presence::OmitZero
    }
}

impl<T: Described> Described for BTreeMap<String, T> {
    fn shape() -> Shape {
        Shape::Map(Box::new(T::shape()))
    }

    fn presence() -> Presence {
        Presence::OmitZero
    }
}

impl Shape {
    /// The zero value, written where a field of this shape is always present.
    #[must_use]
    pub fn zero(&self) -> Value {
        match self {
            Self::String(_) | Self::Bytes => Value::from(""),
            Self::Quantity => Value::from("0"),
            Self::Bool => Value::from(false),
            Self::Int32 | Self::Int64 | Self::Double | Self::IntOrString => Value::from(0),
            Self::Time | Self::MicroTime | Self::Json(_) | Self::List(_) | Self::Map(_) => {
                Value::Null
            }
            Self::Struct(type_def) => type_def.zero(),
        }
    }

    /// The default that OpenAPI shows for a field that is always written.
    #[must_use]
    pub fn openapi_zero(&self) -> Option<Value> {
        match self {
            Self::String(_) | Self::Bool | Self::Int32 | Self::Int64 | Self::Double => {
                Some(self.zero())
            }
            Self::Struct(_) => Some(Value::Object(serde_json::Map::new())),
            Self::Bytes
            | Self::Time
            | Self::MicroTime
            | Self::Quantity
            | Self::IntOrString
            | Self::Json(_)
            | Self::List(_)
            | Self::Map(_) => None,
        }
    }
}

impl TypeRef {
    /// A reference to the `TypeDef` of `T`; `None` if `T` is not a struct.
    #[must_use]
    pub fn of<T: Described>() -> Option<Self> {
        T::type_def().map(|type_def| Self::Owned(Arc::clone(type_def)))
    }
}
