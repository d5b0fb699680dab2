//! `Value` and `Program` with the API that release 0.1.0 published in `custom::cel`. Timestamps are
//! `jiff::Timestamp`s there, which have no UTC offset and do not reach the end of the year 9999.

use std::net::IpAddr;
use std::sync::Arc;

use api::quantity::Quantity;
use api::time::UtcTime;
use serde_json::{Map, Value as Json};

use super::functions::Semver;
use super::made::Made;
use super::released::{Computed, Value as Current};
use super::value::{CompiledPattern, Url};
use super::{CompileError, Dialect, EvalError, Question, Variable};
use super::{ListType, MapType, ObjectType, Type};

/// Declares `Value` and both conversions, given the variants that are the same in both types.
macro_rules! value {
    ($($variant:ident($($field:ident: $type:ty),+)),+ $(,)?) => {
        /// See [`super::Value`].
        #[derive(Debug, Clone)]
        pub enum Value<'v> {
            Null,
            Timestamp(jiff::Timestamp),
            List(Arc<Vec<Self>>),
            Map(Arc<Vec<(Self, Self)>>),
            Optional(Option<Arc<Self>>),
            $($variant($($type),+)),+
        }

        fn to_current<'v>(value: &Value<'v>) -> Result<Current<'v>, EvalError> {
            Ok(match value {
                Value::Null => Current::Null,
                Value::Timestamp(time) => Current::Timestamp(
                    UtcTime::from_unix(time.as_duration()).ok_or_else(overflow)?.into(),
                ),
                Value::List(items) => Current::List(each(items, to_current)?),
                Value::Map(entries) => Current::Map(each(entries, |entry| both(entry, to_current))?),
                Value::Optional(inner) => {
                    Current::Optional(inner.as_deref().map(to_current).transpose()?.map(Arc::new))
                }
                $(Value::$variant($($field),+) => Current::$variant($(Clone::clone($field)),+)),+
            })
        }

        fn to_released<'v>(value: &Current<'v>) -> Result<Value<'v>, EvalError> {
            Ok(match value {
                Current::Null => Value::Null,
                Current::Timestamp(moment) => Value::Timestamp(
                    jiff::tz::Offset::UTC.to_timestamp(moment.utc.civil()).map_err(|_| overflow())?,
                ),
                Current::List(items) => Value::List(each(items, to_released)?),
                Current::Map(entries) => Value::Map(each(entries, |entry| both(entry, to_released))?),
                Current::Optional(inner) => {
                    Value::Optional(inner.as_deref().map(to_released).transpose()?.map(Arc::new))
                }
                $(Current::$variant($($field),+) => Value::$variant($(Clone::clone($field)),+)),+
            })
        }
    };
}

value! {
    Bool(flag: bool),
    Int(number: i64),
    Uint(number: u64),
    Double(number: f64),
    Text(text: Arc<str>),
    Bytes(bytes: Arc<[u8]>),
    Duration(nanos: i64),
    Type(name: &'static str),
    JsonList(items: &'v [Json], declared: &'v ListType),
    JsonMap(members: &'v Map<String, Json>, declared: &'v MapType),
    Object(members: &'v Map<String, Json>, declared: &'v ObjectType),
    Quantity(quantity: Quantity),
    Semver(version: Arc<Semver>),
    Url(url: Arc<Url>),
    Ip(address: IpAddr),
    Cidr(address: IpAddr, prefix: u8),
    Format(name: &'static str),
    Made(made: Arc<Made<'v>>),
    Question(question: Question<'v>),
    Computed(variables: Arc<Computed<'v>>),
    Pattern(pattern: CompiledPattern),
}

fn overflow() -> EvalError {
    EvalError::message("timestamp overflow")
}

fn each<A, B>(
    items: &[A],
    convert: impl Fn(&A) -> Result<B, EvalError>,
) -> Result<Arc<Vec<B>>, EvalError> {
    items.iter().map(convert).collect::<Result<_, _>>().map(Arc::new)
}

fn both<A, B>(
    (key, value): &(A, A),
    convert: impl Fn(&A) -> Result<B, EvalError>,
) -> Result<(B, B), EvalError> {
    Ok((convert(key)?, convert(value)?))
}

impl<'v> Value<'v> {
    /// See [`super::Value::of_json`].
    pub fn of_json(json: &'v Json, value_type: &'v Type) -> Result<Self, EvalError> {
        to_released(&Current::of_json(json, value_type)?)
    }
}

/// See [`super::Program`].
#[derive(Debug)]
pub struct Program {
    /// The type of the result.
    pub result_type: Type,
    /// The estimated worst-case cost.
    pub cost_max: u64,
    current: super::Program,
}

impl Program {
    /// See [`super::Program::compile`].
    pub fn compile(text: &str, variables: &[Variable]) -> Result<Self, CompileError> {
        Self::compile_in(text, variables, Dialect::Plain)
    }

    /// See [`super::Program::compile_in`].
    pub fn compile_in(
        text: &str,
        variables: &[Variable],
        dialect: Dialect,
    ) -> Result<Self, CompileError> {
        let current = super::Program::compile_in(text, variables, dialect)?;
        Ok(Self { result_type: current.result_type.clone(), cost_max: current.cost_max, current })
    }

    /// See [`super::Program::uses`].
    #[must_use]
    pub fn uses(&self, variable: usize) -> bool {
        self.current.uses(variable)
    }

    /// See [`super::Program::uses_member`].
    #[must_use]
    pub fn uses_member(&self, variable: usize, member: &str) -> bool {
        self.current.uses_member(variable, member)
    }

    /// See [`super::Program::evaluate`].
    pub fn evaluate<'v>(
        &'v self,
        variables: Vec<Value<'v>>,
        cost_max: u64,
    ) -> (Result<Value<'v>, EvalError>, u64) {
        let variables = variables.into_iter().map(|value| to_current(&value)).collect();
        let (result, cost) = match variables {
            Ok(variables) => self.current.evaluate(variables, cost_max),
            Err(error) => (Err(error), 0),
        };
        (result.and_then(|value| to_released(&value)), cost)
    }
}
