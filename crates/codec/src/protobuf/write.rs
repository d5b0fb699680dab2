//! Encodes values as messages.

use std::sync::LazyLock;

use api::json::{Fields as _, find};
use api::schema::{Field, Shape, TypeDef};
use base64::Engine as _;
use base64::engine::general_purpose;
use serde_json::Value;

use super::layout::{Layout, Slot, is_wrapped_list, is_written_when_absent};
use super::wire::{put_bytes, put_double, put_integer, put_length, put_message};
use super::{any, scalar};

/// Decodes with vector instructions, which is several times faster for large Secrets.
#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
static BASE64: LazyLock<base64::engine::Simd> =
    LazyLock::new(|| base64::engine::Simd::standard(general_purpose::PAD));
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
static BASE64: LazyLock<general_purpose::GeneralPurpose> =
    LazyLock::new(|| general_purpose::STANDARD);

/// Writes the fields of a struct. A value that is not an object is written as the zero struct.
pub(super) fn message(out: &mut Vec<u8>, type_def: &TypeDef, value: &Value) {
    let members = value.as_object();
    put_slots(out, &Layout::of(type_def), &|out, number, field| {
        let present = members.and_then(|members| find(members, &field.name));
        match present.filter(|value| !value.is_null()) {
            Some(value) if is_wrapped_list(type_def, field) => {
                put_message(out, number, |out| put_value(out, 1, &field.shape, value));
            }
            Some(value) => put_value(out, number, &field.shape, value),
            None => put_absent(out, number, type_def, field),
        }
    });
}

/// Calls `put` with each field and its number, in the order of the field numbers.
fn put_slots(out: &mut Vec<u8>, layout: &Layout<'_>, put: &impl Fn(&mut Vec<u8>, u32, &Field)) {
    for (number, slot) in layout.slots() {
        match slot {
            Slot::Field(_, field) => put(out, *number, field),
            Slot::Message(inner) => put_message(out, *number, |out| put_slots(out, inner, put)),
        }
    }
}

/// Handles a field that the JSON lacks: writes its zero value if Go would, and otherwise nothing.
pub(super) fn put_absent(out: &mut Vec<u8>, number: u32, type_def: &TypeDef, field: &Field) {
    if is_written_when_absent(type_def, field) {
        put_value(out, number, &field.shape, &Value::Null);
    }
}

/// Writes a field; `null` stands for the zero value.
pub(super) fn put_value(out: &mut Vec<u8>, number: u32, shape: &Shape, value: &Value) {
    match shape {
        Shape::String(_) => put_bytes(out, number, value.as_text().as_bytes()),
        Shape::Bool => put_integer(out, number, i64::from(value.as_bool().unwrap_or_default())),
        Shape::Int32 | Shape::Int64 => {
            put_integer(out, number, value.as_i64().unwrap_or_default());
        }
        Shape::Double => put_double(out, number, value.as_f64().unwrap_or_default()),
        Shape::Bytes => put_base64(out, number, value.as_text().as_bytes()),
        Shape::Time => put_message(out, number, |out| scalar::put_time(out, value, false)),
        Shape::MicroTime => put_message(out, number, |out| scalar::put_time(out, value, true)),
        Shape::Quantity => put_message(out, number, |out| scalar::put_quantity(out, value)),
        Shape::IntOrString => {
            put_message(out, number, |out| scalar::put_int_or_string(out, value));
        }
        Shape::Json(name) => put_message(out, number, |out| any::put(out, name, value)),
        Shape::Struct(type_def) => put_message(out, number, |out| message(out, type_def, value)),
        Shape::List(list) => {
            for item in value.as_array().into_iter().flatten() {
                put_value(out, number, &list.item, item);
            }
        }
        Shape::Map(shape) => put_entries(out, number, shape, value),
    }
}

/// Writes the bytes that a base64 text stands for, or no bytes if the text is invalid.
pub(super) fn put_base64(out: &mut Vec<u8>, number: u32, text: &[u8]) {
    let start = out.len();
    put_length(out, number, decoded_len(text));
    if !put_decoded(out, text) {
        out.truncate(start);
        put_length(out, number, 0);
    }
}

/// The number of bytes that a valid base64 text stands for.
pub(super) fn decoded_len(text: &[u8]) -> usize {
    let padding = text.iter().rev().take(2).filter(|byte| **byte == b'=').count();
    (text.len() / 4 * 3).saturating_sub(padding)
}

/// Appends the bytes that a base64 text stands for. Returns whether the text is valid.
pub(super) fn put_decoded(out: &mut Vec<u8>, text: &[u8]) -> bool {
    BASE64.decode_vec(text, out).is_ok()
}

/// Writes a map as its entries, in the order of their keys.
fn put_entries(out: &mut Vec<u8>, number: u32, shape: &Shape, value: &Value) {
    let mut entries: Vec<(&String, &Value)> = value.as_object().into_iter().flatten().collect();
    entries.sort_unstable_by_key(|(key, _)| *key);
    for (key, value) in entries {
        put_message(out, number, |out| {
            put_bytes(out, 1, key.as_bytes());
            match shape {
                // An entry has a single value, so a list is wrapped in a message.
                Shape::List(_) => put_message(out, 2, |out| put_value(out, 1, shape, value)),
                shape => put_value(out, 2, shape, value),
            }
        });
    }
}
