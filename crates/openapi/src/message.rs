//! Writes members of JSON documents as fields of protobuf messages.

use api::protobuf::{put_bytes, put_double, put_integer};
use serde_json::{Map, Value};

/// A message being written. Members that are not there are not written.
#[derive(Default)]
pub(crate) struct Message(pub(crate) Vec<u8>);

impl Message {
    pub(crate) fn text(&mut self, number: u32, value: Option<&Value>) {
        if let Some(Value::String(text)) = value {
            self.bytes(number, text.as_bytes());
        }
    }

    pub(crate) fn texts(&mut self, number: u32, value: Option<&Value>) {
        for text in value.and_then(Value::as_array).into_iter().flatten() {
            self.text(number, Some(text));
        }
    }

    pub(crate) fn flag(&mut self, number: u32, value: Option<&Value>) {
        self.boolean(number, value.filter(|value| **value == true));
    }

    /// Written also where it is false, as one of several choices has to be.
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

    /// The members of an object as pairs of name and value.
    pub(crate) fn named(&mut self, number: u32, value: &Value, write: impl Fn(&mut Self, &Value)) {
        for (name, member) in members(value) {
            let mut pair = Self::default();
            pair.bytes(1, name.as_bytes());
            pair.message(2, Some(member), &write);
            self.bytes(number, &pair.0);
        }
    }

    /// The members whose names begin with `x-`.
    pub(crate) fn extensions(&mut self, number: u32, value: &Value) {
        for (name, member) in members(value).filter(|(name, _)| name.starts_with("x-")) {
            let mut pair = Self::default();
            pair.bytes(1, name.as_bytes());
            pair.any(2, member);
            self.bytes(number, &pair.0);
        }
    }

    /// Any value as YAML text, of which JSON is a part.
    pub(crate) fn any(&mut self, number: u32, value: &Value) {
        let mut any = Self::default();
        any.bytes(2, value.to_string().as_bytes());
        self.bytes(number, &any.0);
    }

    fn bytes(&mut self, number: u32, bytes: &[u8]) {
        put_bytes(&mut self.0, number, bytes);
    }
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}
