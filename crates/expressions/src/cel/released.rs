//! The public `Value`, to which no variant can be added without breaking the released API. The
//! evaluator has its own `Value`, and the two public functions that take or return values convert
//! between the two here.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use api::quantity::Quantity;
use serde_json::{Map, Value as Json};

use super::functions::Semver;
use super::made::Made;
use super::quantity::HeldQuantity;
use super::value::{CompiledPattern, Url, Value as Inner};
use super::{EvalError, ListType, MapType, Moment, ObjectType, Program, Question, Type};

/// A value.
#[derive(Debug, Clone)]
pub enum Value<'v> {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A signed integer.
    Int(i64),
    /// An unsigned integer.
    Uint(u64),
    /// A floating-point number.
    Double(f64),
    /// A string.
    Text(Arc<str>),
    /// Bytes.
    Bytes(Arc<[u8]>),
    /// A duration in nanoseconds.
    Duration(i64),
    /// A timestamp.
    Timestamp(Moment),
    /// A type, by its name.
    Type(&'static str),
    /// A list that was computed.
    List(Arc<Vec<Self>>),
    /// A list in a document.
    JsonList(&'v [Json], &'v ListType),
    /// A map that was computed.
    Map(Arc<Vec<(Self, Self)>>),
    /// A map in a document.
    JsonMap(&'v Map<String, Json>, &'v MapType),
    /// An object in a document.
    Object(&'v Map<String, Json>, &'v ObjectType),
    /// An optional.
    Optional(Option<Arc<Self>>),
    /// A quantity.
    Quantity(Quantity),
    /// A semantic version.
    Semver(Arc<Semver>),
    /// A URL.
    Url(Arc<Url>),
    /// An IP address.
    Ip(IpAddr),
    /// A CIDR: address and prefix length.
    Cidr(IpAddr, u8),
    /// A named string format.
    Format(&'static str),
    /// The value of an object literal.
    Made(Arc<Made<'v>>),
    /// The authorizer, or a step of an authorization check.
    Question(Question<'v>),
    /// The `variables` of an admission policy.
    Computed(Arc<Computed<'v>>),
    /// A regex literal, compiled with the expression.
    Pattern(CompiledPattern),
}

/// The evaluated variables of a policy by name, each a value or an error message.
pub(super) type Computed<'v> = BTreeMap<String, Result<Value<'v>, String>>;

impl<'v> Value<'v> {
    /// Converts JSON to a value of the declared type.
    ///
    /// # Errors
    ///
    /// [`EvalError`] if the JSON does not match the type.
    pub fn of_json(json: &'v Json, value_type: &'v Type) -> Result<Self, EvalError> {
        Inner::of_json(json, value_type).map(|value| to_released(&value))
    }
}

impl Program {
    /// Evaluates the expression, and returns the result with its cost: the actual CEL cost, or the
    /// real work in the same units if that is larger. `variables` are in declaration order.
    ///
    /// # Errors
    ///
    /// [`EvalError`] if evaluation fails or exceeds `cost_max`.
    pub fn evaluate<'v>(
        &'v self,
        variables: Vec<Value<'v>>,
        cost_max: u64,
    ) -> (Result<Value<'v>, EvalError>, u64) {
        let variables = variables.into_iter().map(|value| to_inner(&value)).collect();
        let (result, cost) = self.run(variables, cost_max);
        (result.map(|value| to_released(&value)), cost)
    }
}

/// A `match` that converts the variants which both types share, followed by the given arms.
macro_rules! convert {
    ($value:ident: $from:ident => $to:ident, $nested:ident, { $($others:tt)* }) => {
        match $value.clone() {
            $from::Null => $to::Null,
            $from::Bool(flag) => $to::Bool(flag),
            $from::Int(number) => $to::Int(number),
            $from::Uint(number) => $to::Uint(number),
            $from::Double(number) => $to::Double(number),
            $from::Text(text) => $to::Text(text),
            $from::Bytes(bytes) => $to::Bytes(bytes),
            $from::Duration(nanos) => $to::Duration(nanos),
            $from::Timestamp(moment) => $to::Timestamp(moment),
            $from::Type(name) => $to::Type(name),
            $from::JsonList(items, declared) => $to::JsonList(items, declared),
            $from::JsonMap(members, declared) => $to::JsonMap(members, declared),
            $from::Object(members, declared) => $to::Object(members, declared),
            $from::Semver(version) => $to::Semver(version),
            $from::Url(url) => $to::Url(url),
            $from::Ip(address) => $to::Ip(address),
            $from::Cidr(address, prefix) => $to::Cidr(address, prefix),
            $from::Format(name) => $to::Format(name),
            $from::Made(made) => $to::Made(made),
            $from::Question(question) => $to::Question(question),
            $from::Pattern(pattern) => $to::Pattern(pattern),
            $from::List(items) => $to::List(Arc::new(items.iter().map($nested).collect())),
            $from::Optional(inner) => $to::Optional(inner.as_deref().map($nested).map(Arc::new)),
            $from::Map(entries) => {
                let entries = entries.iter().map(|(key, value)| ($nested(key), $nested(value)));
                $to::Map(Arc::new(entries.collect()))
            }
            $from::Computed(variables) => {
                let variables = variables.iter().map(|(name, result)| {
                    (name.clone(), result.as_ref().map($nested).map_err(String::clone))
                });
                $to::Computed(Arc::new(variables.collect()))
            }
            $($others)*
        }
    };
}

fn to_inner<'v>(value: &Value<'v>) -> Inner<'v> {
    convert!(value: Value => Inner, to_inner, {
        Value::Quantity(quantity) => Inner::Quantity(HeldQuantity::new(quantity)),
    })
}

fn to_released<'v>(value: &Inner<'v>) -> Value<'v> {
    convert!(value: Inner => Value, to_released, {
        Inner::Quantity(held) => Value::Quantity(held.value),
        // These variants occur only in JWT authenticators, whose values never reach the public API.
        Inner::TokenList(_) | Inner::TokenMap(..) => Value::Null,
    })
}
