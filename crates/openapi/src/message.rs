//! Writes members of JSON documents as fields of protobuf messages.

use serde_json::{Map, Value};

/// How a field's value is framed.
#[derive(Clone, Copy)]
enum WireType {
    Varint = 0,
    Double = 1,
    Bytes = 2,
}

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
            self.key(number, WireType::Varint);
            self.varint(value.into());
        }
    }

    pub(crate) fn integer(&mut self, number: u32, value: Option<&Value>) {
        if let Some(value) = value.and_then(Value::as_i64) {
            self.key(number, WireType::Varint);
            self.varint(value.cast_unsigned());
        }
    }

    pub(crate) fn double(&mut self, number: u32, value: Option<&Value>) {
        if let Some(value) = value.and_then(Value::as_f64) {
            self.key(number, WireType::Double);
            self.0.extend(value.to_le_bytes());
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
        self.key(number, WireType::Bytes);
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    fn key(&mut self, number: u32, wire_type: WireType) {
        self.varint(u64::from(number) * 8 + wire_type as u64);
    }

    fn varint(&mut self, mut number: u64) {
        while number > 0x7f {
            self.0.push((number % 0x80) as u8 | 0x80);
            number /= 0x80;
        }
        self.0.push(number as u8);
    }
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flat_map(Map::iter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_take_as_many_bytes_as_they_need() {
        let mut message = Message::default();
        message.varint(0);
        message.varint(127);
        message.varint(300);
        assert_eq!(message.0, [0, 127, 0xac, 2]);
    }
}
