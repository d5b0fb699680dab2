//! Reads DER elements. Every function that reads a structure fails if there is trailing data.

use der::asn1::{AnyRef, BitStringRef, UintRef};
use der::{Decode as _, Reader as _, SliceReader, Tag};

use super::Malformed;

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// The tag of a primitive context-specific element, to which its number is added.
pub(super) const PRIMITIVE: u8 = 0x80;
/// The tag of a constructed context-specific element, to which its number is added.
pub(super) const CONSTRUCTED: u8 = 0xa0;
/// The DER encoding of NULL.
pub(super) const NULL: &[u8] = &[5, 0];

/// A tag, a length and a value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) value: &'a [u8],
    /// The whole encoding, with tag and length.
    pub(super) der: &'a [u8],
}

impl<'a> Element<'a> {
    /// Parses `der` as exactly one element with this tag.
    pub(super) fn only(der: &'a [u8], tag: u8) -> Option<Self> {
        let mut elements = Fields(der);
        elements.next(tag).filter(|_| elements.is_empty())
    }

    pub(super) fn tagged(self, tag: u8) -> Option<Self> {
        (self.tag == tag).then_some(self)
    }

    /// Reads the fields of a structure with `read`. Fails if `read` leaves any field unread.
    pub(super) fn fields<T>(self, read: impl FnOnce(&mut Fields<'a>) -> Option<T>) -> Option<T> {
        let mut fields = Fields(self.value);
        read(&mut fields).filter(|_| fields.is_empty())
    }

    /// Like `fields`, for a `read` that returns an error.
    pub(super) fn try_fields<T>(
        self,
        read: impl FnOnce(&mut Fields<'a>) -> Result<T, Malformed>,
    ) -> Result<T, Malformed> {
        let mut fields = Fields(self.value);
        let read = read(&mut fields)?;
        if fields.is_empty() { Ok(read) } else { Err(Malformed::Unreadable("trailing data")) }
    }

    /// Reads all items of a list.
    pub(super) fn items<T>(self, mut read: impl FnMut(Self) -> Option<T>) -> Option<Vec<T>> {
        let mut rest = Fields(self.value);
        let mut items = Vec::new();
        while !rest.is_empty() {
            items.push(read(rest.any()?)?);
        }
        Some(items)
    }

    /// Decodes the value as a non-negative INTEGER, whatever the element's tag is.
    pub(super) fn number(self) -> Option<u64> {
        let number: i64 = AnyRef::new(Tag::Integer, self.value).ok()?.decode_as().ok()?;
        number.try_into().ok()
    }

    /// Decodes a non-negative INTEGER of any size into big-endian bytes without a leading zero.
    pub(super) fn magnitude(self) -> Option<&'a [u8]> {
        UintRef::from_der(self.der).ok().map(|number| number.as_bytes())
    }

    /// The bytes of a BIT STRING, and the number of unused bits at their end.
    pub(super) fn bits(self) -> Option<(&'a [u8], u8)> {
        let bits = BitStringRef::from_der(self.der).ok()?;
        let bytes = bits.raw_bytes();
        let unused = bits.unused_bits();
        let is_padded = bytes.last().is_none_or(|last| last.trailing_zeros() >= unused.into());
        is_padded.then_some((bytes, unused))
    }

    /// A BIT STRING of whole bytes.
    pub(super) fn bytes(self) -> Option<&'a [u8]> {
        self.bits().filter(|(_, unused)| *unused == 0).map(|(bytes, _)| bytes)
    }

    /// Returns the bytes of an OBJECT IDENTIFIER, with arcs of any size. Only the canonical
    /// encoding is accepted, so OIDs can be compared as bytes.
    pub(super) fn long_oid(self) -> Option<&'a [u8]> {
        let is_whole = self.tag == OID && *self.value.last()? < 0x80;
        (is_whole && arcs(self.value).all(|arc| arc[0] != 0x80)).then_some(self.value)
    }

    /// Like `long_oid`, but each arc may have at most 31 bits. Go requires this of all OIDs except
    /// those of certificate policies.
    pub(super) fn oid(self) -> Option<&'a [u8]> {
        let fits = |arc: &[u8]| arc.len() < 5 || arc.len() == 5 && arc[0] < 0x88;
        self.long_oid().filter(|oid| arcs(oid).all(fits))
    }
}

/// Splits an OID into its arcs (the numbers between the dots), which stay encoded. The first two
/// arcs are encoded as one number, and so form one item.
pub(super) fn arcs(oid: &[u8]) -> impl Iterator<Item = &[u8]> {
    oid.split_inclusive(|byte| *byte < 0x80)
}

/// The fields of a structure that are not yet read.
pub(super) struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn any(&mut self) -> Option<Element<'a>> {
        // Nothing in X.509 has a tag of several bytes.
        let tag = self.0.first().copied().filter(|tag| tag & 0x1f != 0x1f)?;
        let mut reader = SliceReader::new(self.0).ok()?;
        let value = AnyRef::decode(&mut reader).ok()?.value();
        let (der, rest) = self.0.split_at_checked(reader.position().try_into().ok()?)?;
        self.0 = rest;
        Some(Element { tag, value, der })
    }

    /// Reads the next field if it has this tag. A malformed field stays unread, so reading the
    /// enclosing structure fails even if the field is optional.
    pub(super) fn next(&mut self, tag: u8) -> Option<Element<'a>> {
        if self.0.first() == Some(&tag) { self.any() } else { None }
    }

    /// Reads an optional field. Returns `Some(None)` if it is absent, and `None` if `read` fails.
    pub(super) fn optional<T>(
        &mut self,
        tag: u8,
        read: impl FnOnce(Element<'a>) -> Option<T>,
    ) -> Option<Option<T>> {
        self.next(tag).map_or(Some(None), |field| read(field).map(Some))
    }

    /// Reads an optional BOOLEAN, which is false if absent.
    pub(super) fn flag(&mut self) -> Option<bool> {
        self.optional(BOOLEAN, |flag| bool::from_der(flag.der).ok()).map(Option::unwrap_or_default)
    }

    pub(super) fn oid(&mut self) -> Option<&'a [u8]> {
        self.any()?.oid()
    }

    /// An `AlgorithmIdentifier`: its OID, and its parameters if it has any.
    pub(super) fn algorithm(&mut self) -> Option<(&'a [u8], Option<Element<'a>>)> {
        self.next(SEQUENCE)?.fields(|fields| Some((fields.oid()?, fields.any())))
    }
}
