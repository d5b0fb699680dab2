//! The checked expression tree.

use std::sync::Arc;

use ::cel::common::ast::LiteralValue;

use super::cost::{CostModel, UNKNOWN};
use super::signature::Native;
use super::types::Type;
use super::value::Value;

/// A node of the tree. Variables are referred to by stack index.
#[derive(Debug)]
pub(super) enum Expr {
    Constant(Value<'static>),
    Variable(usize),
    Field(Box<Self>, Value<'static>, Access),
    Call(Native, Vec<Self>, CostModel),
    /// `or` and `orValue`: the second argument is evaluated only if the first is an empty optional.
    Otherwise(Native, Box<[Self; 2]>),
    And(Box<(Self, Self)>),
    Or(Box<(Self, Self)>),
    Conditional(Box<(Self, Self, Self)>),
    /// A list literal; the flag marks optional items.
    List(Vec<(Self, bool)>),
    Map(Vec<(Self, Self, bool)>),
    /// `all`, `exists` and `exists_one`.
    Quantify(Quantifier, Box<Fold>),
    /// `map`, `filter` and `transformList`, with an optional filter.
    Gather(Box<Fold>, Option<Box<Self>>),
    /// `transformMap`, or `transformMapEntry` if the flag is set, with an optional filter.
    GatherMap(Box<Fold>, Option<Box<Self>>, bool),
    /// `sortBy`.
    Sort(Box<Fold>),
    /// An object literal: the type name and the fields; the flag marks optional fields.
    ObjectLiteral(Arc<str>, Vec<(Arc<str>, Self, bool)>),
    /// `optMap`, or `optFlatMap` if the flag is set.
    IfPresent(Box<(Self, Self)>, bool),
    /// `cel.bind`: a value, and the expression that has it as a variable.
    Bind(Box<(Self, Self)>),
}

/// The kind of field selection: `a.b`, `has(a.b)` or `a.?b`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Get,
    Has,
    Optional,
}

/// A comprehension over a list or a map.
#[derive(Debug)]
pub(super) struct Fold {
    pub(super) range: Expr,
    /// Whether two variables are bound (index and item, or key and value) rather than one.
    pub(super) two: bool,
    pub(super) body: Expr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quantifier {
    All,
    Exists,
    One,
}

impl Quantifier {
    /// The cost per item in addition to that of the body, and the cost of the result.
    pub(super) fn costs(self) -> (u64, u64) {
        match self {
            Self::All => (3, 1),
            Self::Exists => (4, 1),
            Self::One => (2, 2),
        }
    }
}

/// A type-checked expression.
pub(super) struct Checked {
    pub(super) expr: Expr,
    pub(super) ty: Type,
    pub(super) cost: u64,
}

impl Checked {
    /// The placeholder for an expression with an error.
    pub(super) fn error() -> Self {
        Self { expr: Expr::Constant(Value::Null), ty: Type::Error, cost: 0 }
    }
}

pub(super) fn both(args: Vec<Checked>, make: fn(Box<(Expr, Expr)>) -> Expr) -> Checked {
    let cost = args.iter().fold(0_u64, |sum, arg| sum.saturating_add(arg.cost));
    let mut args = args.into_iter().map(|arg| arg.expr);
    let nothing = || Expr::Constant(Value::Null);
    let pair = (args.next().unwrap_or_else(nothing), args.next().unwrap_or_else(nothing));
    Checked { expr: make(Box::new(pair)), ty: Type::Bool, cost }
}

pub(super) fn conditional(args: Vec<Checked>, ty: Type) -> Option<Checked> {
    let [condition, then, otherwise] = <[Checked; 3]>::try_from(args).ok()?;
    let cost = condition.cost.saturating_add(then.cost.max(otherwise.cost));
    let expr = Expr::Conditional(Box::new((condition.expr, then.expr, otherwise.expr)));
    Some(Checked { expr, ty, cost })
}

pub(super) fn constant(literal: &LiteralValue) -> Checked {
    let size = |length: usize| u64::try_from(length).unwrap_or(UNKNOWN);
    let (value, ty) = match literal {
        LiteralValue::Boolean(flag) => (Value::Bool(*flag.inner()), Type::Bool),
        LiteralValue::Int(number) => (Value::Int(*number.inner()), Type::Int),
        LiteralValue::UInt(number) => (Value::Uint(*number.inner()), Type::Uint),
        LiteralValue::Double(number) => (Value::Double(*number.inner()), Type::Double),
        LiteralValue::String(text) => {
            (Value::text(text.inner()), Type::Text(size(text.inner().chars().count())))
        }
        LiteralValue::Bytes(bytes) => {
            (Value::Bytes(bytes.inner().into()), Type::Bytes(size(bytes.inner().len())))
        }
        LiteralValue::Null => (Value::Null, Type::Null),
    };
    Checked { expr: Expr::Constant(value), ty, cost: 0 }
}
