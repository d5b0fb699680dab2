//! Encodes JSON text as a message in one pass, without building its value.
//!
//! It writes the same bytes as [`super::write`], but copies `fieldsV1` as it is stored. It fails if
//! a string, struct, list or map field has a value of another type, or if a map is not sorted; the
//! caller must then use `write`.

use std::fmt;
use std::ops::Range;

use api::schema::{Json, Shape, TypeDef};
use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;

use super::layout::{FIELDS_V1, Layout, is_wrapped_list};
use super::wire::{put_bytes, put_message};
use super::write::{put_absent, put_slots, put_value};
use crate::json::Name;

/// Encodes an object's stored JSON as a message. On `None`, the caller must parse the JSON and use
/// [`super::message`].
#[must_use]
pub fn message_of_text(type_def: &TypeDef, json: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(2 * json.len());
    let mut json = serde_json::Deserializer::from_str(str::from_utf8(json).ok()?);
    json.deserialize_map(StructWriter { out: &mut out, type_def }).ok()?;
    Some(out)
}

/// Writes a JSON value as the field `number`. For `null` it writes nothing and returns `false`.
struct FieldWriter<'a> {
    out: &'a mut Vec<u8>,
    number: u32,
    shape: &'a Shape,
}

impl<'de> DeserializeSeed<'de> for FieldWriter<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<bool, D::Error> {
        let value = match self.shape {
            Shape::String(_) | Shape::Struct(_) | Shape::List(_) | Shape::Map(_) => {
                return json.deserialize_any(self);
            }
            Shape::Json(name) if *name == FIELDS_V1 => {
                let text = <&RawValue>::deserialize(json)?.get();
                // The stored text escapes `<`, `>` and `&`, and the message does not.
                if text != "null" && !text.contains("\\u") {
                    put_message(self.out, self.number, |out| put_bytes(out, 1, text.as_bytes()));
                    return Ok(true);
                }
                api::json::parse(text.as_bytes()).ok_or_else(unsupported)?
            }
            _ => Json::deserialize(json)?.0,
        };
        if !value.is_null() {
            put_value(self.out, self.number, self.shape, &value);
        }
        Ok(!value.is_null())
    }
}

impl<'de> Visitor<'de> for FieldWriter<'_> {
    type Value = bool;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a value of the field's type")
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<bool, E> {
        let Shape::String(_) = self.shape else { return Err(unsupported()) };
        put_bytes(self.out, self.number, text.as_bytes());
        Ok(true)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<bool, A::Error> {
        let Self { out, number, shape: Shape::List(list) } = self else {
            return Err(unsupported());
        };
        let shape = &list.item;
        while let Some(is_written) = items.next_element_seed(FieldWriter { out, number, shape })? {
            if !is_written {
                put_value(out, number, shape, &Value::Null);
            }
        }
        Ok(true)
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<bool, A::Error> {
        let Self { out, number, shape } = self;
        match shape {
            Shape::Struct(type_def) => {
                try_message(out, number, |out| StructWriter { out, type_def }.visit_map(fields))?;
            }
            Shape::Map(shape) => put_entries(out, number, shape, fields)?,
            _ => return Err(unsupported()),
        }
        Ok(true)
    }
}

/// Writes the fields of a struct.
struct StructWriter<'a> {
    out: &'a mut Vec<u8>,
    type_def: &'a TypeDef,
}

impl<'de> Visitor<'de> for StructWriter<'_> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an object")
    }

    /// Encodes the fields in the order of the JSON, then rearranges the bytes by field number.
    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let Self { out, type_def } = self;
        let start = out.len();
        let layout = Layout::of(type_def);
        let mut fields = type_def.cursor();
        let mut written: Vec<Option<Range<usize>>> = vec![None; type_def.fields.len()];

        while let Some(Name(name)) = members.next_key()? {
            let found = fields.find(&name);
            let found =
                found.and_then(|(index, field)| Some((index, field, layout.number_of(index)?)));
            let Some((index, field, number)) = found else {
                members.next_value::<IgnoredAny>()?;
                continue;
            };

            // Only discovery documents have a wrapped list, and they are never stored.
            if is_wrapped_list(type_def, field) {
                return Err(unsupported());
            }

            let from = out.len();
            let is_written =
                members.next_value_seed(FieldWriter { out, number, shape: &field.shape })?;
            written[index] = is_written.then_some(from..out.len());
        }

        let unordered = start..out.len();
        put_slots(out, &layout, &|out, number, index, field| match written[index].clone() {
            Some(bytes) => out.extend_from_within(bytes),
            None => put_absent(out, number, type_def, field),
        });
        out.drain(unordered);
        Ok(())
    }
}

/// Writes a map, whose keys must be in order.
fn put_entries<'de, A: MapAccess<'de>>(
    out: &mut Vec<u8>,
    number: u32,
    shape: &Shape,
    mut entries: A,
) -> Result<(), A::Error> {
    let mut previous = None;
    while let Some(Name(key)) = entries.next_key()? {
        if previous.is_some_and(|previous| previous >= key) {
            return Err(unsupported());
        }

        let mut put = |out: &mut Vec<u8>, number| {
            if !entries.next_value_seed(FieldWriter { out, number, shape })? {
                put_value(out, number, shape, &Value::Null);
            }
            Ok(())
        };

        try_message(out, number, |out| {
            put_bytes(out, 1, key.as_bytes());
            match shape {
                Shape::List(_) => try_message(out, 2, |out| put(out, 1)),
                _ => put(out, 2),
            }
        })?;

        previous = Some(key);
    }
    Ok(())
}

fn try_message<E>(
    out: &mut Vec<u8>,
    number: u32,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    let mut result = Ok(());
    put_message(out, number, |out| result = write(out));
    result
}

fn unsupported<E: de::Error>() -> E {
    E::custom("this text cannot be encoded in one pass")
}
