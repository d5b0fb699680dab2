//! Parses JSON into values.
//!
//! This replaces `Value`'s own `Deserialize`, which grows each map incrementally, and misreads an
//! object whose first key is one of `serde_json`'s private keys, such as
//! `$serde_json::private::RawValue`. A custom resource may contain such a key.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// Parses JSON; `None` if it is invalid.
#[must_use]
pub fn parse(text: &[u8]) -> Option<Value> {
    try_parse(std::str::from_utf8(text).ok()?).ok()
}

/// Parses JSON.
///
/// # Errors
///
/// The text is not valid JSON.
pub fn try_parse(text: &str) -> serde_json::Result<Value> {
    let mut parser = serde_json::Deserializer::from_str(text);
    let value = deserialize(&mut parser)?;
    parser.end().map(|()| value)
}

/// Deserializes a `Value`. Also used with `#[serde(deserialize_with)]` for fields of typed objects.
///
/// # Errors
///
/// Those of the deserializer.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    (&mut ValueBuilder::default()).deserialize(deserializer)
}

/// Collects the fields and items of the objects and lists that are still being parsed, so that each
/// is allocated once, at its final size.
#[derive(Default)]
struct ValueBuilder {
    fields: Vec<(String, Value)>,
    items: Vec<Value>,
}

impl<'de> DeserializeSeed<'de> for &mut ValueBuilder {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut ValueBuilder {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let start = self.items.len();
        while let Some(item) = items.next_element_seed(&mut *self)? {
            self.items.push(item);
        }
        Ok(Value::Array(self.items.drain(start..).collect()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let start = self.fields.len();
        while let Some(name) = fields.next_key()? {
            let value = fields.next_value_seed(&mut *self)?;
            self.fields.push((name, value));
        }
        Ok(Value::Object(self.fields.drain(start..).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_round_trips_unchanged() {
        for text in [
            r#"{"b":[1,-2,[0.5,{}],null],"a":{"c":true,"d":"\né"},"e":18446744073709551615}"#,
            r#"{"$serde_json::private::RawValue":"[1]"}"#,
        ] {
            assert_eq!(parse(text.as_bytes()).unwrap().to_string(), text);
            let field: crate::schema::Json = serde_json::from_str(text).unwrap();
            assert_eq!(field.0.to_string(), text);
        }
        for text in [&b"{"[..], b"1 2", b"\"\xff\""] {
            assert_eq!(parse(text), None);
        }
    }
}
