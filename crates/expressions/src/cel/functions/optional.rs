//! Optional values.

use super::{Evaluated, mismatch};
use crate::cel::eval::EvalError;
use crate::cel::token::Level;
use crate::cel::value::Value;

pub(super) fn of<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    args.first().cloned().map(Value::some).ok_or(EvalError::NoSuchOverload)
}

pub(super) fn none<'v>(_: &[Value<'v>]) -> Evaluated<'v> {
    Ok(Value::none())
}

fn is_zero(value: &Value<'_>) -> bool {
    match value {
        // In kube-apiserver, lists and maps inside `claims` or `user` are never zero, even if
        // empty.
        Value::TokenList(_) | Value::TokenMap(_, Level::Inside) => false,
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Int(number) => *number == 0,
        Value::Uint(number) => *number == 0,
        Value::Double(number) => *number == 0.0,
        Value::Duration(nanos) => *nanos == 0,
        Value::Optional(inner) => inner.is_none(),
        Value::Text(_)
        | Value::Bytes(_)
        | Value::List(_)
        | Value::JsonList(..)
        | Value::Map(_)
        | Value::JsonMap(..)
        | Value::TokenMap(_, Level::Variable)
        | Value::Object(..)
        | Value::ObjectLiteral(_) => value.size() == 0,
        _ => false,
    }
}

pub(super) fn of_non_zero<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [value] if is_zero(value) => Ok(Value::none()),
        _ => of(args),
    }
}

pub(super) fn has_value<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Optional(inner)] => Ok(Value::Bool(inner.is_some())),
        _ => mismatch(),
    }
}

pub(super) fn value<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Optional(Some(inner))] => Ok((**inner).clone()),
        [Value::Optional(None)] => Err(EvalError::message("optional.none() dereference")),
        _ => mismatch(),
    }
}

pub(super) fn or_value<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Optional(Some(inner)), _] => Ok((**inner).clone()),
        [Value::Optional(None), otherwise] => Ok(otherwise.clone()),
        _ => mismatch(),
    }
}

pub(super) fn or<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [some @ Value::Optional(Some(_)), _] => Ok(some.clone()),
        [Value::Optional(None), other @ Value::Optional(_)] => Ok(other.clone()),
        _ => mismatch(),
    }
}

/// [`or`] as before Kubernetes 1.37: a receiver that is not an optional is returned unchanged.
pub(in crate::cel) fn lenient_or<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    not_optional(args).map_or_else(|| or(args), Ok)
}

/// [`or_value`] as before Kubernetes 1.37: a receiver that is not an optional is returned
/// unchanged.
pub(in crate::cel) fn lenient_or_value<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    not_optional(args).map_or_else(|| or_value(args), Ok)
}

fn not_optional<'v>(args: &[Value<'v>]) -> Option<Value<'v>> {
    args.first().filter(|receiver| !matches!(receiver, Value::Optional(_))).cloned()
}

/// The values of the non-empty optionals in a list.
pub(super) fn unwrap<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [list] = args else { return mismatch() };
    let mut values = Vec::new();
    for item in list.elements()? {
        let Value::Optional(value) = item else { return mismatch() };
        values.extend(value.map(|value| (*value).clone()));
    }
    Ok(Value::list(values))
}
