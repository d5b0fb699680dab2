//! The protobuf wire format: varints, tags and lengths. Most functions for writing it are
//! re-exported from [`api::protobuf`].

use std::fmt::Display;

use api::protobuf::FIXED64;
pub(super) use api::protobuf::{BYTES, VARINT, put_bytes, put_double, put_integer, put_length};

const GROUP: u8 = 3;
const END_OF_GROUP: u8 = 4;
const FIXED32: u8 = 5;

/// A wire format error, with kube-apiserver's message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The bytes end inside a value.
    #[error("unexpected EOF")]
    UnexpectedEnd,
    /// A varint of more than ten bytes.
    #[error("proto: integer overflow")]
    Overflow,
    /// A length that overflows kube-apiserver's signed integer.
    #[error("proto: negative length found during unmarshaling")]
    NegativeLength,
    /// An unmatched end-group tag inside an unknown field.
    #[error("proto: unexpected end of group")]
    UnexpectedEndOfGroup,
    /// An unmatched end-group tag.
    #[error("proto: {0}: wiretype end group for non-group")]
    EndOfGroup(String),
    /// A wire type that does not exist.
    #[error("proto: illegal wireType {0}")]
    IllegalWireType(u8),
    /// An invalid field number.
    #[error("proto: {message}: illegal tag {number} (wire type {wire})")]
    IllegalTag {
        /// The message that was read.
        message: String,
        /// The field number, signed as kube-apiserver prints it.
        number: i32,
        /// The whole tag; kube-apiserver shows it as the wire type.
        wire: u64,
    },
    /// A field with the wrong wire type.
    #[error("proto: wrong wireType = {wire_type} for field {field}")]
    WrongWireType {
        /// The wire type that was found.
        wire_type: u8,
        /// The field's name in Go.
        field: String,
    },
}

/// A field number and wire type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tag {
    pub(super) number: u32,
    pub(super) wire_type: u8,
}

impl Tag {
    /// Fails unless the wire type is `wanted`.
    pub(super) fn expect(self, wanted: u8, field: impl Display) -> Result<(), WireError> {
        if self.wire_type == wanted {
            return Ok(());
        }
        Err(WireError::WrongWireType { wire_type: self.wire_type, field: field.to_string() })
    }
}

/// The value of a known field.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Payload<'b> {
    Varint(u64),
    Double(f64),
    Bytes(&'b [u8]),
}

/// Reads wire format values from the front of a byte slice.
#[derive(Debug, Clone)]
pub(super) struct Cursor<'b> {
    rest: &'b [u8],
}

impl<'b> Cursor<'b> {
    pub(super) fn new(bytes: &'b [u8]) -> Self {
        Self { rest: bytes }
    }

    /// The unread bytes.
    pub(super) fn rest(&self) -> &'b [u8] {
        self.rest
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads the next tag; `None` at the end. `message` names the message in errors.
    pub(super) fn tag(&mut self, message: impl Display) -> Result<Option<Tag>, WireError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let wire = self.varint()?;
        let wire_type = wire_type_of_tag(wire);
        if wire_type == END_OF_GROUP {
            return Err(WireError::EndOfGroup(message.to_string()));
        }
        // kube-apiserver keeps the low 32 bits as a signed number.
        let number = (wire >> 3) as u32;
        if number == 0 || number.cast_signed() < 0 {
            let number = number.cast_signed();
            return Err(WireError::IllegalTag { message: message.to_string(), number, wire });
        }
        Ok(Some(Tag { number, wire_type }))
    }

    pub(super) fn varint(&mut self) -> Result<u64, WireError> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let (&byte, rest) = self.rest.split_first().ok_or(WireError::UnexpectedEnd)?;
            self.rest = rest;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(WireError::Overflow)
    }

    pub(super) fn double(&mut self) -> Result<f64, WireError> {
        let (bytes, rest) = self.rest.split_first_chunk().ok_or(WireError::UnexpectedEnd)?;
        self.rest = rest;
        Ok(f64::from_le_bytes(*bytes))
    }

    pub(super) fn bytes(&mut self) -> Result<&'b [u8], WireError> {
        let length = self.varint()?;
        if length.cast_signed() < 0 {
            return Err(WireError::NegativeLength);
        }
        self.take(usize::try_from(length).map_err(|_| WireError::UnexpectedEnd)?)
    }

    /// Reads a field's value, which must have the wire type `wanted`.
    pub(super) fn payload(
        &mut self,
        tag: Tag,
        wanted: u8,
        field: impl Display,
    ) -> Result<Payload<'b>, WireError> {
        tag.expect(wanted, field)?;
        self.value(wanted)
    }

    /// Reads an untagged value of that wire type.
    pub(super) fn value(&mut self, wire_type: u8) -> Result<Payload<'b>, WireError> {
        match wire_type {
            VARINT => self.varint().map(Payload::Varint),
            FIXED64 => self.double().map(Payload::Double),
            _ => self.bytes().map(Payload::Bytes),
        }
    }

    /// Skips the value of an unknown field.
    pub(super) fn skip(&mut self, tag: Tag) -> Result<(), WireError> {
        let mut wire_type = tag.wire_type;
        let mut groups = 0_usize;
        loop {
            match wire_type {
                VARINT => drop(self.varint()?),
                FIXED64 => drop(self.take(8)?),
                BYTES => drop(self.bytes()?),
                GROUP => groups += 1,
                END_OF_GROUP => {
                    groups = groups.checked_sub(1).ok_or(WireError::UnexpectedEndOfGroup)?;
                }
                FIXED32 => drop(self.take(4)?),
                other => return Err(WireError::IllegalWireType(other)),
            }
            if groups == 0 {
                return Ok(());
            }
            wire_type = wire_type_of_tag(self.varint()?);
        }
    }

    fn take(&mut self, length: usize) -> Result<&'b [u8], WireError> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(WireError::UnexpectedEnd)?;
        self.rest = rest;
        Ok(taken)
    }
}

/// Appends a message field whose content is written by `append`.
pub(super) fn put_message(out: &mut Vec<u8>, number: u32, append: impl FnOnce(&mut Vec<u8>)) {
    let start = begin_message(out, number);
    append(out);
    set_length(out, start, out.len() - start);
}

/// Appends the start of a message field, and returns the offset that [`set_length`] needs.
#[inline]
pub(super) fn begin_message(out: &mut Vec<u8>, number: u32) -> usize {
    put_length(out, number, 0);
    out.len()
}

/// Replaces the placeholder length 0 of the message whose content begins at `start`.
#[inline]
pub(super) fn set_length(out: &mut Vec<u8>, start: usize, mut length: usize) {
    let mut at = start - 1;
    while length >= 0x80 {
        out.insert(at, (length & 0x7f) as u8 | 0x80);
        (at, length) = (at + 1, length >> 7);
    }
    out[at] = length as u8;
}

fn wire_type_of_tag(wire: u64) -> u8 {
    (wire & 7) as u8
}

/// The wire type of a double.
pub(super) const DOUBLE: u8 = FIXED64;

/// The encoded length of a field that has `length` bytes and a number below 16.
pub(super) fn bytes_field_len(length: usize) -> usize {
    // One byte for the tag, and one for every seven bits of the length.
    let length_bytes = length.max(1).ilog2() as usize / 7 + 1;
    1 + length_bytes + length
}
