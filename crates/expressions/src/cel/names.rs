//! Type names as identifiers: `int`, `google.protobuf.Duration`.

use std::sync::Arc;

use super::cost::UNKNOWN;
use super::expr::{Checked, Expr};
use super::types::{self, Type};
use super::value::Value;

/// The type of that name, as an expression.
pub(super) fn of_type(name: &str) -> Option<Checked> {
    let (name, named) = TYPES.iter().find(|(known, _)| *known == name)?;
    let expr = Expr::Constant(Value::Type(name));
    Some(Checked { expr, ty: Type::Type(Some(named().into())), cost: 1 })
}

/// A type name, and the constructor of the type.
type Named = (&'static str, fn() -> Type);

const TYPES: &[Named] = &[
    ("bool", || Type::Bool),
    ("int", || Type::Int),
    ("uint", || Type::Uint),
    ("double", || Type::Double),
    ("string", || Type::Text(UNKNOWN)),
    ("bytes", || Type::Bytes(UNKNOWN)),
    ("list", || Type::list(Type::anything(), UNKNOWN)),
    ("map", || Type::map(Type::anything(), Type::anything(), UNKNOWN)),
    ("null_type", || Type::Null),
    ("type", || Type::Type(None)),
    ("optional_type", || Type::Optional(Arc::new(Type::anything()))),
    ("google.protobuf.Duration", || Type::Duration),
    ("google.protobuf.Timestamp", || Type::Timestamp),
    (types::IP, || Type::Opaque(types::IP)),
    (types::CIDR, || Type::Opaque(types::CIDR)),
];
