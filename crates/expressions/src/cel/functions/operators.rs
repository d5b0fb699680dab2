//! Operators.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{Evaluated, mismatch};
use crate::cel::eval::{EvalError, bounded};
use crate::cel::list;
use crate::cel::moment::Moment;
use crate::cel::value::Value;

/// A placeholder for short-circuiting operators; see `Expr::And`, `Expr::Or` and
/// `Expr::Conditional`.
pub(super) fn not_called<'v>(_: &[Value<'v>]) -> Evaluated<'v> {
    mismatch()
}

pub(super) fn equal<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        // In kube-apiserver `claims == {}` fails, although `claims != {}` is true.
        [left, right] if left.is_token() && !right.is_token() && !matches!(right, Value::Null) => {
            mismatch()
        }
        [left, right] => Ok(Value::Bool(left.equals(right))),
        _ => mismatch(),
    }
}

pub(super) fn not_equal<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [left, right] => Ok(Value::Bool(!left.equals(right))),
        _ => mismatch(),
    }
}

/// The error for operands of the wrong type. The message names the operator only if it is not
/// defined for the type of `operand`; `knows` says that it is defined. For strings, durations and
/// timestamps the message never names it.
fn operand_error<'v>(operator: &'static str, operand: &Value<'_>, knows: bool) -> Evaluated<'v> {
    let calls = matches!(operand, Value::Text(_) | Value::Duration(_) | Value::Timestamp(_));
    if knows || calls { mismatch() } else { Err(EvalError::NotApplicable(operator)) }
}

fn is_number(value: &Value<'_>) -> bool {
    matches!(value, Value::Int(_) | Value::Uint(_) | Value::Double(_))
}

fn ordered<'v>(
    args: &[Value<'v>],
    operator: &'static str,
    holds: fn(Ordering) -> bool,
) -> Evaluated<'v> {
    let [left, right] = args else { return mismatch() };
    match left.order(right) {
        Some(order) => Ok(Value::Bool(holds(order))),
        None if left.is_nan() || (is_number(left) && right.is_nan()) => {
            Err(EvalError::message("NaN values cannot be ordered"))
        }
        None => {
            let knows = is_number(left) || matches!(left, Value::Bool(_) | Value::Bytes(_));
            operand_error(operator, left, knows)
        }
    }
}

pub(super) fn less<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    ordered(args, "_<_", Ordering::is_lt)
}

pub(super) fn less_or_equal<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    ordered(args, "_<=_", Ordering::is_le)
}

pub(super) fn greater<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    ordered(args, "_>_", Ordering::is_gt)
}

pub(super) fn greater_or_equal<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    ordered(args, "_>=_", Ordering::is_ge)
}

pub(super) fn not<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Bool(flag)] => Ok(Value::Bool(!flag)),
        _ => mismatch(),
    }
}

fn overflow() -> EvalError {
    EvalError::message("integer overflow")
}

pub(super) fn negate<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Int(number)] => number.checked_neg().map(Value::Int).ok_or_else(overflow),
        [Value::Double(number)] => Ok(Value::Double(-number)),
        [other] => operand_error("-_", other, matches!(other, Value::Bool(_))),
        _ => mismatch(),
    }
}

fn moved<'v>(moment: Moment, nanos: i64) -> Evaluated<'v> {
    let utc = moment.utc.checked_add(jiff::SignedDuration::from_nanos(nanos));
    let utc = utc.ok_or_else(|| EvalError::message("timestamp overflow"))?;
    Ok(Value::Timestamp(Moment { utc, ..moment }))
}

pub(super) fn add<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [left, right] = args else { return mismatch() };
    match (left, right) {
        (Value::Int(left), Value::Int(right)) => {
            left.checked_add(*right).map(Value::Int).ok_or_else(overflow)
        }
        (Value::Uint(left), Value::Uint(right)) => {
            left.checked_add(*right).map(Value::Uint).ok_or_else(overflow)
        }
        (Value::Double(left), Value::Double(right)) => Ok(Value::Double(left + right)),
        (Value::Text(left), Value::Text(right)) => {
            bounded(left.len().saturating_add(right.len()))?;
            Ok(Value::Text([&**left, &**right].concat().into()))
        }
        (Value::Bytes(left), Value::Bytes(right)) => {
            bounded(left.len().saturating_add(right.len()))?;
            Ok(Value::Bytes([&**left, &**right].concat().into()))
        }
        (
            Value::List(_) | Value::JsonList(..) | Value::TokenList(_),
            Value::List(_) | Value::JsonList(..) | Value::TokenList(_),
        ) => list::concatenated(left, right),
        (Value::Timestamp(moment), Value::Duration(nanos))
        | (Value::Duration(nanos), Value::Timestamp(moment)) => moved(*moment, *nanos),
        (Value::Duration(left), Value::Duration(right)) => {
            left.checked_add(*right).map(Value::Duration).ok_or_else(overflow)
        }
        _ => {
            let joins = matches!(
                left,
                Value::Bytes(_) | Value::List(_) | Value::JsonList(..) | Value::TokenList(_)
            );
            operand_error("_+_", left, joins || is_number(left))
        }
    }
}

pub(super) fn subtract<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [left, right] = args else { return mismatch() };
    match (left, right) {
        (Value::Int(left), Value::Int(right)) => {
            left.checked_sub(*right).map(Value::Int).ok_or_else(overflow)
        }
        (Value::Uint(left), Value::Uint(right)) => {
            left.checked_sub(*right).map(Value::Uint).ok_or_else(overflow)
        }
        (Value::Double(left), Value::Double(right)) => Ok(Value::Double(left - right)),
        (Value::Timestamp(left), Value::Timestamp(right)) => {
            let nanos = left.utc.duration_since(right.utc).as_nanos();
            i64::try_from(nanos).map(Value::Duration).map_err(|_| overflow())
        }
        (Value::Timestamp(moment), Value::Duration(nanos)) => {
            moved(*moment, nanos.checked_neg().ok_or_else(overflow)?)
        }
        (Value::Duration(left), Value::Duration(right)) => {
            left.checked_sub(*right).map(Value::Duration).ok_or_else(overflow)
        }
        _ => operand_error("_-_", left, is_number(left)),
    }
}

pub(super) fn multiply<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Int(left), Value::Int(right)] => {
            left.checked_mul(*right).map(Value::Int).ok_or_else(overflow)
        }
        [Value::Uint(left), Value::Uint(right)] => {
            left.checked_mul(*right).map(Value::Uint).ok_or_else(overflow)
        }
        [Value::Double(left), Value::Double(right)] => Ok(Value::Double(left * right)),
        [left, _] => operand_error("_*_", left, is_number(left)),
        _ => mismatch(),
    }
}

pub(super) fn divide<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Int(_), Value::Int(0)] | [Value::Uint(_), Value::Uint(0)] => {
            Err(EvalError::message("division by zero"))
        }
        [Value::Int(left), Value::Int(right)] => {
            left.checked_div(*right).map(Value::Int).ok_or_else(overflow)
        }
        [Value::Uint(left), Value::Uint(right)] => Ok(Value::Uint(left / right)),
        [Value::Double(left), Value::Double(right)] => Ok(Value::Double(left / right)),
        [left, _] => operand_error("_/_", left, is_number(left)),
        _ => mismatch(),
    }
}

pub(super) fn modulo<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Int(_), Value::Int(0)] | [Value::Uint(_), Value::Uint(0)] => {
            Err(EvalError::message("modulus by zero"))
        }
        [Value::Int(left), Value::Int(right)] => {
            left.checked_rem(*right).map(Value::Int).ok_or_else(overflow)
        }
        [Value::Uint(left), Value::Uint(right)] => Ok(Value::Uint(left % right)),
        [left, _] => operand_error("_%_", left, matches!(left, Value::Int(_) | Value::Uint(_))),
        _ => mismatch(),
    }
}

pub(super) fn among<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [item, range] = args else { return mismatch() };
    match range {
        _ if range.is_token() => mismatch(),
        Value::Map(_) | Value::JsonMap(..) | Value::TokenMap(..) => {
            Ok(Value::Bool(range.entry(item)?.is_some()))
        }
        _ => Ok(Value::Bool(range.elements()?.iter().any(|each| each.equals(item)))),
    }
}

/// A list index, which may be given as another numeric type.
fn position(index: &Value<'_>) -> Option<i64> {
    match index {
        Value::Int(index) => Some(*index),
        Value::Uint(index) => i64::try_from(*index).ok(),
        Value::Double(index) if index.fract() == 0.0 => Some(*index as i64),
        _ => None,
    }
}

fn found<'v>(range: &Value<'v>, index: &Value<'v>) -> Result<Option<Value<'v>>, EvalError> {
    // A document's list with a declared type does not accept a `uint` or a `double` as an index.
    // Other lists, such as those declared as `dyn` or those that the expression builds, do.
    if let (Value::JsonList(..), Value::Uint(_) | Value::Double(_), Some(at)) =
        (range, index, position(index))
    {
        return Err(EvalError::message(format!("unsupported index: {at}")));
    }
    match range {
        Value::List(_) | Value::JsonList(..) | Value::TokenList(_) => {
            list::item(range, position(index).ok_or(EvalError::NoSuchOverload)?)
        }
        _ => range.selected(index),
    }
}

pub(super) fn index<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [range, index] = args else { return mismatch() };
    if matches!(range, Value::Optional(_)) {
        return optional_index(args);
    }
    if let Some(value) = found(range, index)? {
        return Ok(value);
    }
    Err(EvalError::message(match (range, index) {
        (Value::List(_) | Value::JsonList(..) | Value::TokenList(_), index) => {
            format!("index out of bounds: {}", position(index).unwrap_or(-1))
        }
        (_, Value::Text(key)) => format!("no such key: {key}"),
        (_, Value::Int(key)) => format!("no such key: {key}"),
        _ => "no such key".to_owned(),
    }))
}

pub(super) fn optional_index<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [range, index] = args else { return mismatch() };
    match range {
        Value::Optional(None) => Ok(Value::none()),
        Value::Optional(Some(range)) => Ok(Value::Optional(found(range, index)?.map(Arc::new))),
        range => Ok(Value::Optional(found(range, index)?.map(Arc::new))),
    }
}

pub(super) fn size<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [value] = args else { return mismatch() };
    let size = match value {
        _ if value.is_token() => return operand_error("size", value, false),
        Value::Text(text) => u64::try_from(text.chars().count()).unwrap_or(u64::MAX),
        Value::Bytes(_)
        | Value::List(_)
        | Value::JsonList(..)
        | Value::TokenList(_)
        | Value::Map(_)
        | Value::JsonMap(..)
        | Value::TokenMap(..) => value.size(),
        _ => return operand_error("size", value, false),
    };
    Ok(Value::Int(i64::try_from(size).unwrap_or(i64::MAX)))
}
