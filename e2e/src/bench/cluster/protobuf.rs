//! A minimal protobuf writer and reader, so that the benchmark does not depend on the codec that it
//! measures.

use std::io::{self, Read};

const MAGIC: &[u8] = b"k8s\0";

const VARINT: u64 = 0;
const LENGTH_DELIMITED: u64 = 2;

#[derive(Debug, Default)]
pub(crate) struct Message(Vec<u8>);

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Message {
    /// A message with one string or message field.
    pub(crate) fn of(field: u64, value: impl AsRef<[u8]>) -> Self {
        Self::default().with(field, value)
    }

    /// Adds a string or a message.
    pub(crate) fn with(mut self, field: u64, value: impl AsRef<[u8]>) -> Self {
        let value = value.as_ref();
        self.varint(field << 3 | LENGTH_DELIMITED);
        self.varint(value.len() as u64);
        self.0.extend_from_slice(value);
        self
    }

    /// Adds an integer or a boolean.
    pub(super) fn number(mut self, field: u64, value: impl Into<u64>) -> Self {
        self.varint(field << 3 | VARINT);
        self.varint(value.into());
        self
    }

    /// The request body for this object: the magic number and a `runtime.Unknown`.
    pub(crate) fn into_body(self, api_version: &str, kind: &str) -> Vec<u8> {
        let unknown = Self::of(1, Self::of(1, api_version).with(2, kind)).with(2, self);
        [MAGIC, unknown.as_ref()].concat()
    }

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value.to_le_bytes()[0] | 0x80);
            value >>= 7;
        }
        self.0.push(value.to_le_bytes()[0]);
    }
}

/// Extracts the object from a body in the format of [`Message::into_body`].
pub(crate) fn object_of(body: &[u8]) -> Option<&[u8]> {
    field(body.strip_prefix(MAGIC)?, &[2])
}

/// Appends the next event of a watch to `event`, and returns its length.
pub(crate) fn read_frame(body: &mut impl Read, event: &mut Vec<u8>) -> io::Result<usize> {
    let mut length = [0; 4];
    body.read_exact(&mut length)?;
    let length = u64::from(u32::from_be_bytes(length));
    let read = body.take(length).read_to_end(event)?;
    if (read as u64) < length { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(read) }
}

/// The string or message at a path of field numbers.
pub(crate) fn field<'a>(message: &'a [u8], path: &[u64]) -> Option<&'a [u8]> {
    path.iter().try_fold(message, |message, &number| repeated(message, number).next())
}

/// The strings or messages with this field number, up to the first malformed field.
pub(crate) fn repeated(message: &[u8], wanted: u64) -> impl Iterator<Item = &[u8]> {
    let wanted = wanted << 3 | LENGTH_DELIMITED;
    fields(message).filter_map(move |(key, _, bytes)| (key == wanted).then_some(bytes))
}

/// The integer with this field number.
pub(crate) fn integer(message: &[u8], wanted: u64) -> Option<u64> {
    fields(message).find_map(|(key, number, _)| (key == wanted << 3 | VARINT).then_some(number))
}

/// For each field, its key, its integer or length, and its bytes.
fn fields(mut message: &[u8]) -> impl Iterator<Item = (u64, u64, &[u8])> {
    std::iter::from_fn(move || {
        let key = take_varint(&mut message)?;
        let number = take_varint(&mut message)?;
        let length = match key & 7 {
            VARINT => 0,
            LENGTH_DELIMITED => usize::try_from(number).ok()?,
            _ => return None,
        };
        Some((key, number, message.split_off(..length)?))
    })
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let (digits, rest) = bytes.split_at(bytes.iter().position(|&byte| byte < 0x80)? + 1);
    *bytes = rest;
    Some(digits.iter().rev().fold(0_u64, |value, &byte| value << 7 | u64::from(byte & 0x7f)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_is_wrapped_with_its_type() {
        let body = Message::of(19, "a").number(3, 300_u16).into_body("v1", "Pod");
        assert_eq!(body, b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x07\x9a\x01\x01a\x18\xac\x02");
    }

    #[test]
    fn a_frame_that_is_cut_off_is_an_error() {
        let mut body = b"\0\0\0\x02ab\0\0\0\x02c".as_slice();
        let mut event = Vec::new();
        assert_eq!(read_frame(&mut body, &mut event).unwrap(), 2);
        assert_eq!(event, b"ab");
        let error = read_frame(&mut body, &mut event).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn a_nested_field_is_found_behind_others() {
        let inner = Message::of(1, [b'x'; 200]).number(7, 300_u16).with(19, "a");
        let body = Message::of(1, inner).into_body("v1", "Pod");
        let object = object_of(&body).unwrap();
        assert_eq!(field(object, &[1, 19]), Some(b"a".as_slice()));
        assert_eq!(field(object, &[1, 9]), None);
        assert_eq!(integer(field(object, &[1]).unwrap(), 7), Some(300));
        assert_eq!(field(&object[..100], &[1]), None);
    }
}
