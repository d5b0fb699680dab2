//! Go's conversion of floats to integers.

use serde_json::Value;

/// Truncates like Go's `int64(number)` on amd64, where a number out of range becomes `i64::MIN`.
pub(crate) fn truncate(number: f64) -> i64 {
    if number.abs() < i64::MAX as f64 { number as i64 } else { i64::MIN }
}

/// Converts whole floats such as `3.0` and `1e3` to integers, at any depth. Go writes them without
/// a fraction, so kube-apiserver reads them back from storage as integers.
pub fn whole_floats_to_integers(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(whole_floats_to_integers),
        Value::Array(items) => items.iter_mut().for_each(whole_floats_to_integers),
        Value::Number(number) if number.is_f64() => {
            let float = number.as_f64().filter(|float| float.fract() == 0.0);
            if let Some(whole) = float.and_then(|float| float.to_string().parse::<i64>().ok()) {
                *number = whole.into();
            }
        }
        _ => {}
    }
}

/// Copies a value from a schema, in the form in which kube-apiserver reads it from the stored CRD.
pub(crate) fn as_stored(value: &Value) -> Value {
    let mut value = value.clone();
    whole_floats_to_integers(&mut value);
    value
}
