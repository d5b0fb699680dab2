//! Mimics kube-apiserver's conversion from unstructured maps to Go structs after a strategic patch
//! or an apply. It accepts some values that JSON decoding rejects, and has its own error messages.

use api::decode::{canonical_base64, declared_name, kind_of};
use api::quantity::{Quantity, QuantityError};
use api::schema::{Shape, TypeDef};
use api::time::{MicroTime, Timestamp};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Number, Value};

use crate::go_text;

/// Coerces values to their declared types. A whole float becomes an integer, an `int32` field keeps
/// only the low 32 bits of its number, and bytes may be given as a list.
///
/// # Errors
///
/// kube-apiserver's message for a value of the wrong type.
pub fn restore(type_def: &TypeDef, document: &mut Value) -> Result<(), String> {
    let Value::Object(members) = document else {
        return Err(format!("cannot restore struct from: {}", kind(document)));
    };

    let mut fields = type_def.cursor();
    let declared =
        members.iter_mut().filter_map(|(name, member)| Some((fields.find(name)?, member)));
    // Report the first error in declaration order.
    let mut declared: Vec<_> = declared.collect();
    declared.sort_by_key(|((position, _), _)| *position);
    for ((_, field), member) in declared {
        match (&field.shape, &*member) {
            // The message names the field's Go type, which can be a named string type.
            (Shape::String(_), Value::Number(number)) if number.is_i64() => {
                let text = declared_name(type_def, &field.name).unwrap_or("string");
                return Err(format!("cannot convert int64 to {text}"));
            }
            _ => coerce_value(&field.shape, member)?,
        }
    }
    Ok(())
}

fn coerce_value(shape: &Shape, value: &mut Value) -> Result<(), String> {
    if value.is_null() {
        return Ok(());
    }

    match shape {
        Shape::String(_) => match value {
            Value::String(_) => Ok(()),
            Value::Number(number) if number.is_i64() => {
                Err("cannot convert int64 to string".to_owned())
            }
            _ => Err("unrecognized type: string".to_owned()),
        },
        Shape::Bool => match value {
            Value::Bool(_) => Ok(()),
            _ => Err("unrecognized type: bool".to_owned()),
        },
        Shape::Int32 => coerce_integer(value, "int32", |number| i64::from(number as i32)),
        Shape::Int64 => coerce_integer(value, "int64", |number| number),
        Shape::Double => match value {
            Value::Number(_) => Ok(()),
            _ => Err("unrecognized type: float64".to_owned()),
        },
        Shape::Bytes => bytes(value),
        Shape::Time => time(value, |text| Timestamp::from_object(text).map(drop)),
        Shape::MicroTime => time(value, |text| MicroTime::from_object(text).map(drop)),
        Shape::Quantity => quantity(value),
        Shape::IntOrString => int_or_string(value),
        Shape::Json(_) => Ok(()),
        Shape::Struct(type_def) => restore(type_def, value),
        Shape::List(list) => match value {
            Value::Array(items) => {
                items.iter_mut().try_for_each(|item| coerce_value(&list.item, item))
            }
            other => Err(format!("cannot restore slice from {}", kind(other))),
        },
        Shape::Map(shape) => match value {
            Value::Object(members) => {
                members.values_mut().try_for_each(|member| coerce_value(shape, member))
            }
            other => Err(format!("cannot restore map from {}", kind(other))),
        },
    }
}

/// The Go kind of an unstructured value. Integers that overflow `int64` are `float64`.
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "invalid",
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_i64() => "int64",
        Value::Number(_) => "float64",
        Value::String(_) => "string",
        Value::Array(_) => "slice",
        Value::Object(_) => "map",
    }
}

fn coerce_integer(value: &mut Value, name: &str, cut: impl Fn(i64) -> i64) -> Result<(), String> {
    let Value::Number(number) = &*value else { return Err(format!("unrecognized type: {name}")) };
    let number = match (number.as_i64(), number.as_f64()) {
        (Some(number), _) => number,
        (None, Some(float)) if float.trunc() == float => float_to_i64(float),
        _ => return Err(format!("cannot convert float64 to {name}")),
    };
    *value = Value::from(cut(number));
    Ok(())
}

/// Converts a float as Go does on x86-64: a value out of range becomes `i64::MIN`.
fn float_to_i64(float: f64) -> i64 {
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    if (-LIMIT..LIMIT).contains(&float) { float as i64 } else { i64::MIN }
}

fn bytes(value: &mut Value) -> Result<(), String> {
    match value {
        Value::String(text) => canonical_base64(text).map(drop).map_err(|at| {
            format!("error decoding from json: illegal base64 data at input byte {at}")
        }),
        Value::Array(items) => {
            let octet = |item: &Value| match item {
                Value::Null => Ok(0),
                Value::Number(number) => match (number.as_i64(), number.as_f64()) {
                    (Some(number), _) => Ok(number as u8),
                    (None, Some(float)) if float.trunc() == float => Ok(float_to_i64(float) as u8),
                    _ => Err("cannot convert float64 to uint8".to_owned()),
                },
                _ => Err("unrecognized type: uint8".to_owned()),
            };
            let octets: Vec<u8> = items.iter().map(octet).collect::<Result<_, _>>()?;
            *value = Value::from(STANDARD.encode(octets));
            Ok(())
        }
        other => Err(format!("cannot restore slice from {}", kind(other))),
    }
}

fn time(value: &Value, read: impl Fn(&str) -> Result<(), String>) -> Result<(), String> {
    match value {
        Value::String(text) => read(text),
        other => {
            let found = kind_of(other);
            Err(format!("json: cannot unmarshal {found} into Go value of type string"))
        }
    }
}

fn quantity(value: &Value) -> Result<(), String> {
    match value {
        Value::String(text) => text
            .trim()
            .parse::<Quantity>()
            .map(drop)
            .map_err(|error: QuantityError| error.to_string()),
        Value::Number(_) => Ok(()),
        _ => Err(QuantityError::Format.to_string()),
    }
}

fn int_or_string(value: &mut Value) -> Result<(), String> {
    let wrong =
        |what: &str| Err(format!("json: cannot unmarshal {what} into Go value of type int32"));
    let number: &Number = match &*value {
        Value::String(_) => return Ok(()),
        Value::Number(number) => number,
        other => return wrong(kind_of(other)),
    };

    if let Some(whole) = number.as_i64() {
        return match i32::try_from(whole) {
            Ok(_) => Ok(()),
            Err(_) => wrong(&format!("number {whole}")),
        };
    }

    let float = number.as_f64().unwrap_or_default();
    if float.trunc() == float && (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&float) {
        *value = Value::from(float_to_i64(float));
        return Ok(());
    }
    wrong(&format!("number {}", go_text::json_number(number)))
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::FlowSchema;
    use api::schema::Described as _;
    use serde_json::json;

    use super::*;

    fn result_text(shape: &Shape, mut value: Value) -> String {
        match coerce_value(shape, &mut value) {
            Ok(()) => value.to_string(),
            Err(why) => why,
        }
    }

    /// The expected values are from kube-apiserver's responses to strategic patches.
    #[test]
    fn values_are_taken_and_refused_as_kube_apiserver_does() {
        const FORMAT: &str = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'";
        let string = Shape::String(&[]);
        let map = Shape::Map(Box::new(Shape::String(&[])));

        for (shape, value, expected) in [
            (&string, json!("x"), "\"x\""),
            (&string, json!(1), "cannot convert int64 to string"),
            (&string, json!(1.5), "unrecognized type: string"),
            (&string, json!(12_345_678_901_234_567_890_u64), "unrecognized type: string"),
            (&string, json!([]), "unrecognized type: string"),
            (&Shape::Bool, json!(1), "unrecognized type: bool"),
            (&Shape::Int32, json!(1.0), "1"),
            (&Shape::Int32, json!(1.5), "cannot convert float64 to int32"),
            (&Shape::Int32, json!(99_999_999_999_i64), "1215752191"),
            (&Shape::Int32, json!(1e30), "0"),
            (&Shape::Int32, json!("5"), "unrecognized type: int32"),
            (&Shape::Int64, json!(1e30), "-9223372036854775808"),
            (&Shape::Int64, json!(true), "unrecognized type: int64"),
            (&map, json!("x"), "cannot restore map from string"),
            (&map, json!([1]), "cannot restore map from slice"),
            (&map, json!({"a": 1}), "cannot convert int64 to string"),
            (
                &Shape::Bytes,
                json!("x"),
                "error decoding from json: illegal base64 data at input byte 0",
            ),
            (&Shape::Bytes, json!([1]), "\"AQ==\""),
            (&Shape::Bytes, json!(["a"]), "unrecognized type: uint8"),
            (&Shape::Bytes, json!(1.5), "cannot restore slice from float64"),
            (&Shape::Quantity, json!(true), FORMAT),
            (&Shape::Quantity, json!("x"), FORMAT),
            (&Shape::Quantity, json!(1.5), "1.5"),
            (&Shape::IntOrString, json!(1.0), "1"),
            (
                &Shape::IntOrString,
                json!(1.5),
                "json: cannot unmarshal number 1.5 into Go value of type int32",
            ),
            (
                &Shape::IntOrString,
                json!(1e30),
                "json: cannot unmarshal number 1e+30 into Go value of type int32",
            ),
            (
                &Shape::IntOrString,
                json!(12_345_678_901_234_567_890_u64),
                "json: cannot unmarshal number 12345678901234567000 into Go value of type int32",
            ),
            (
                &Shape::IntOrString,
                json!({}),
                "json: cannot unmarshal object into Go value of type int32",
            ),
            (&Shape::Time, json!(1), "json: cannot unmarshal number into Go value of type string"),
        ] {
            assert_eq!(result_text(shape, value.clone()), expected, "{value}");
        }
    }

    fn restored(mut document: Value) -> Result<Value, String> {
        restore(FlowSchema::type_def().unwrap(), &mut document)?;
        Ok(document)
    }

    #[test]
    fn type_errors_have_no_field_path() {
        for (document, expected) in [
            (json!({"kind": 0}), "cannot convert int64 to string"),
            (json!({"kind": 1.5}), "unrecognized type: string"),
            (
                json!({"spec": {"distinguisherMethod": {"type": 5}}}),
                "cannot convert int64 to v1.FlowDistinguisherMethodType",
            ),
            (json!({"kind": []}), "unrecognized type: string"),
            (json!({"metadata": ""}), "cannot restore struct from: string"),
            (json!({"metadata": [1]}), "cannot restore struct from: slice"),
            (json!({"metadata": {"labels": 1}}), "cannot restore map from int64"),
            (json!({"metadata": {"finalizers": {}}}), "cannot restore slice from map"),
            (json!({"metadata": {"finalizers": [1.5]}}), "unrecognized type: string"),
            (json!({"spec": {"matchingPrecedence": "1"}}), "unrecognized type: int32"),
            (json!({"spec": {"matchingPrecedence": 1.5}}), "cannot convert float64 to int32"),
            (
                json!({"metadata": {"creationTimestamp": 5}}),
                "json: cannot unmarshal number into Go value of type string",
            ),
        ] {
            assert_eq!(restored(document.clone()).unwrap_err(), expected, "{document}");
        }
    }

    #[test]
    fn numbers_are_made_to_fit() {
        for (number, expected) in [
            (json!(2.0), 2),
            (json!(2_147_483_648_i64), -2_147_483_648),
            (json!(8_589_934_593_i64), 1),
            (json!(1e30), 0),
        ] {
            let document = json!({"spec": {"matchingPrecedence": number}});
            let document = restored(document).unwrap();
            assert_eq!(document["spec"]["matchingPrecedence"], expected, "{number}");
        }
    }

    #[test]
    fn structs_are_restored_from_maps_in_the_order_of_their_fields() {
        let type_def = FlowSchema::type_def().unwrap();
        let result_text = |mut document: Value| restore(type_def, &mut document).unwrap_err();
        assert_eq!(result_text(json!([])), "cannot restore struct from: slice");
        assert_eq!(result_text(json!({"spec": 5, "kind": 1})), "cannot convert int64 to string");
        assert_eq!(result_text(json!({"spec": {"rules": {}}})), "cannot restore slice from map");
        assert_eq!(
            result_text(json!({"spec": {"rules": ["x"]}})),
            "cannot restore struct from: string"
        );
    }
}
