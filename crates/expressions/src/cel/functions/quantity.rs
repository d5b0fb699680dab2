//! The Kubernetes quantity library, for values such as `100m` or `1Gi`.

use std::cmp::Ordering;
use std::sync::Arc;

use api::quantity::{
    Quantity, quantity_as_float, quantity_as_spelled, quantity_is_exact, quantity_of_integer,
};

use super::{Evaluated, mismatch, sign_of};
use crate::cel::eval::EvalError;
use crate::cel::quantity::HeldQuantity;
use crate::cel::value::Value;

pub(super) fn quantity<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Text(text)] = args else { return mismatch() };
    let value = quantity_as_spelled(text).map_err(|error| EvalError::message(error.to_string()))?;
    if !quantity_is_exact(value, text) {
        return Err(EvalError::TooCostly);
    }
    Ok(Value::Quantity(HeldQuantity::new(value)))
}

pub(super) fn is_quantity<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Text(text)] => Ok(Value::Bool(text.parse::<Quantity>().is_ok())),
        _ => mismatch(),
    }
}

pub(super) fn is_integer<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Quantity(quantity)] => Ok(Value::Bool(quantity.as_integer().is_some())),
        _ => mismatch(),
    }
}

pub(super) fn as_integer<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let [Value::Quantity(quantity)] = args else { return mismatch() };
    let whole = quantity.as_integer().map(Value::Int);
    whole.ok_or_else(|| EvalError::message("cannot convert value to integer"))
}

pub(super) fn as_float<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Quantity(quantity)] => Ok(Value::Double(quantity_as_float(quantity.value))),
        _ => mismatch(),
    }
}

pub(super) fn sign<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Quantity(quantity)] => Ok(sign_of(quantity.value.sign())),
        _ => mismatch(),
    }
}

/// Two quantity arguments; the second may be an integer.
fn pair<'a>(args: &'a [Value<'_>]) -> Result<(&'a HeldQuantity, Arc<HeldQuantity>), EvalError> {
    match args {
        [Value::Quantity(left), Value::Quantity(right)] => Ok((left, Arc::clone(right))),
        [Value::Quantity(left), Value::Int(right)] => {
            Ok((left, HeldQuantity::new(quantity_of_integer(*right))))
        }
        _ => Err(EvalError::NoSuchOverload),
    }
}

pub(super) fn add<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let (left, right) = pair(args)?;
    left.combine(&right, Quantity::plus).map(Value::Quantity)
}

pub(super) fn subtract<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    let (left, right) = pair(args)?;
    left.combine(&right, Quantity::minus).map(Value::Quantity)
}

fn order(args: &[Value<'_>]) -> Result<Ordering, EvalError> {
    let (left, right) = pair(args)?;
    Ok(left.compare(&right))
}

pub(super) fn is_less<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    order(args).map(|order| Value::Bool(order.is_lt()))
}

pub(super) fn is_greater<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    order(args).map(|order| Value::Bool(order.is_gt()))
}

pub(super) fn compare<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    order(args).map(sign_of)
}
