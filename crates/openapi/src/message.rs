//! Writes the JSON values of an OpenAPI document as protobuf fields.

use api::protobuf::{put_bytes, put_double, put_integer};
use serde_json::{Map, Value};

/// A protobuf message being encoded. Its methods take a field number, and write nothing for `None`.
#[derive(Default)]
pub(crate) struct Message(pub(crate) Vec<u8>);

impl Message {
    pub(crate) fn string(&mut self, number: u32, value: Option<&Value>) {
        if let Some(Value::String(text)) = value {
            self.bytes(number, text.as_bytes());
        }
    }

    pub(crate) fn strings(&mut self, number: u32, value: Option<&Value>) {
        for text in value.and_then(Value::as_array).into_iter().flatten() {
            self.string(number, Some(text));
        }
    }

    /// Writes a boolean only if it is `true`, because protobuf omits default values.
    pub(crate) fn flag(&mut self, number: u32, value: Option<&Value>) {
        self.boolean(number, value.filter(|value| **value == true));
    }

    /// Writes a boolean even if it is `false`, as a `oneof` field requires.
    pub(crate) fn boolean(&mut self, number: u32, value: Option<&Value>) {
        if let Some(&Value::Bool(value)) = value {
            put_integer(&mut self.0, number, value.into());
        }
    }

    pub(crate) fn integer(&mut self, number: u32, value: Option<&Value>) {
        if let Some(value) = value.and_then(Value::as_i64) {
            put_integer(&mut self.0, number, value);
        }
    }

    pub(crate) fn double(&mut self, number: u32, value: Option<&Value>) {
        if let Some(value) = value.and_then(Value::as_f64) {
            put_double(&mut self.0, number, value);
        }
    }

    pub(crate) fn message(
        &mut self,
        number: u32,
        value: Option<&Value>,
        write: impl Fn(&mut Self, &Value),
    ) {
        if let Some(value) = value {
            let mut inner = Self::default();
            write(&mut inner, value);
            self.bytes(number, &inner.0);
        }
    }

    pub(crate) fn messages(
        &mut self,
        number: u32,
        value: Option<&Value>,
        write: impl Fn(&mut Self, &Value),
    ) {
        for item in value.and_then(Value::as_array).into_iter().flatten() {
            self.message(number, Some(item), &write);
        }
    }

    /// Writes each field of a JSON object as a repeated name-value message.
    pub(crate) fn named(&mut self, number: u32, value: &Value, write: impl Fn(&mut Self, &Value)) {
        for (name, child) in fields(value) {
            let mut pair = Self::default();
            pair.bytes(1, name.as_bytes());
            pair.message(2, Some(child), &write);
            self.bytes(number, &pair.0);
        }
    }

    /// Writes the vendor extensions of a JSON object: the fields whose names start with `x-`.
    pub(crate) fn extensions(&mut self, number: u32, value: &Value) {
        for (name, child) in fields(value).filter(|(name, _)| name.starts_with("x-")) {
            let mut pair = Self::default();
            pair.bytes(1, name.as_bytes());
            pair.any(2, child);
            self.bytes(number, &pair.0);
        }
    }

    /// Writes a value as an `Any` message. Its text field holds YAML, and JSON is valid YAML.
    pub(crate) fn any(&mut self, number: u32, value: &Value) {
        let mut any = Self::default();
        any.bytes(2, value.to_string().as_bytes());
        self.bytes(number, &any.0);
    }

    fn bytes(&mut self, number: u32, bytes: &[u8]) {
        put_bytes(&mut self.0, number, bytes);
    }
}

fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}
