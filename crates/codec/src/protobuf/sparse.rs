//! Messages that leave their long texts in the stored JSON.
//!
//! managedFields and the data of Secrets are most of a large list. Copying them into a cached
//! message would double their memory, and the page faults would cost more than the encoding.
//! Only base64 that is sent more than once is kept in decoded form.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use super::wire::{BYTES, Cursor, put_length};
use super::write::{decoded_len, put_decoded};

/// An encoded message, without its envelope.
#[derive(Debug, Clone)]
pub struct Message<'a> {
    /// The bytes outside the gaps.
    encoded: Cow<'a, [u8]>,
    /// In the order of their offsets.
    gaps: Cow<'a, [Gap]>,
    /// The length with the gaps filled.
    len: usize,
}

/// The content of a field that is filled in whenever the message is written.
#[derive(Debug, Clone)]
pub(super) struct Gap {
    /// Where the content belongs among the encoded bytes: after its field's tag and length.
    offset: usize,
    /// A part of the stored JSON.
    text: Bytes,
    /// Set if the content is not `text` itself, but the bytes for which it is valid base64.
    decoded: Option<Arc<DecodedText>>,
}

/// The bytes of a base64 text. They are kept once they are needed a second time, so that a single
/// list keeps no decoded copy, and further lists and watches do not decode them again.
#[derive(Debug, Default)]
struct DecodedText {
    was_written: AtomicBool,
    bytes: OnceLock<Vec<u8>>,
}

impl Gap {
    fn len(&self) -> usize {
        if self.decoded.is_some() { decoded_len(&self.text) } else { self.text.len() }
    }

    fn push(&self, out: &mut Vec<u8>) {
        let Some(decoded) = &self.decoded else { return out.extend_from_slice(&self.text) };
        if !decoded.was_written.swap(true, Ordering::Relaxed) {
            put_decoded(out, &self.text);
            return;
        }
        out.extend_from_slice(decoded.bytes.get_or_init(|| {
            let mut bytes = Vec::new();
            put_decoded(&mut bytes, &self.text);
            bytes
        }));
    }
}

impl<'a> From<Cow<'a, [u8]>> for Message<'a> {
    fn from(encoded: Cow<'a, [u8]>) -> Self {
        Self { len: encoded.len(), encoded, gaps: Cow::default() }
    }
}

impl From<Vec<u8>> for Message<'_> {
    fn from(encoded: Vec<u8>) -> Self {
        Cow::from(encoded).into()
    }
}

impl Message<'_> {
    /// The number of bytes that [`Self::push`] appends.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        self.len
    }

    /// Appends the whole message.
    pub fn push(&self, out: &mut Vec<u8>) {
        let mut written = 0;
        for gap in &*self.gaps {
            out.extend_from_slice(&self.encoded[written..gap.offset]);
            gap.push(out);
            written = gap.offset;
        }
        out.extend_from_slice(&self.encoded[written..]);
    }

    /// The whole message.
    #[must_use]
    pub fn to_vec(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.len);
        self.push(&mut out);
        out
    }

    /// The same message, without copying it.
    #[must_use]
    pub fn borrowed(&self) -> Message<'_> {
        Message { encoded: (*self.encoded).into(), gaps: (*self.gaps).into(), len: self.len }
    }

    /// The message, unless it borrows its bytes. Also returns its size in memory before its first use.
    #[must_use]
    pub fn into_owned_with_size(self) -> Option<(Message<'static>, usize)> {
        let Cow::Owned(encoded) = self.encoded else { return None };
        let gaps = self.gaps.into_owned();
        let heap_bytes = encoded.capacity() + size_of_val(&*gaps);
        Some((Message { encoded: encoded.into(), gaps: gaps.into(), len: self.len }, heap_bytes))
    }

    /// The leading metadata field of an object's message, which is also a complete
    /// `PartialObjectMetadata` message.
    #[must_use]
    pub fn leading_metadata(&self) -> Option<Message<'_>> {
        let mut cursor = Cursor::new(&self.encoded);
        let tag = cursor.tag("").ok()??;
        tag.expect(BYTES, "").ok().filter(|()| tag.number == 1)?;
        let content_len = usize::try_from(cursor.varint().ok()?).ok()?;
        let len = self.encoded.len() - cursor.rest().len() + content_len;

        let mut end = len;
        let mut gaps = 0;
        while let Some(gap) = self.gaps.get(gaps).filter(|gap| gap.offset < end) {
            end -= gap.len();
            gaps += 1;
        }
        let encoded = self.encoded.get(..end)?.into();
        Some(Message { encoded, gaps: self.gaps[..gaps].into(), len })
    }
}

/// A message that is being encoded.
#[derive(Default)]
pub(super) struct MessageBuilder {
    pub(super) encoded: Vec<u8>,
    pub(super) gaps: Vec<Gap>,
}

impl MessageBuilder {
    /// Appends a field whose content stays in the stored JSON. `text` must not be empty.
    pub(super) fn put_gap(&mut self, number: u32, text: Bytes, is_base64: bool) {
        let gap = Gap { offset: 0, text, decoded: is_base64.then(Arc::default) };
        put_length(&mut self.encoded, number, gap.len());
        self.gaps.push(Gap { offset: self.encoded.len(), ..gap });
    }

    /// Appends the start of a message field, and returns the offset that [`Self::end`] needs.
    #[inline]
    pub(super) fn begin(&mut self, number: u32) -> usize {
        super::wire::begin_message(&mut self.encoded, number)
    }

    /// Makes all that follows `start` the content of the message field that begins there.
    #[inline(always)]
    pub(super) fn end(&mut self, start: usize) {
        let length = self.encoded.len() - start;
        if length < 128 && self.gaps.last().is_none_or(|gap| gap.offset <= start) {
            self.encoded[start - 1] = length as u8;
        } else {
            self.end_long(start);
        }
    }

    fn end_long(&mut self, start: usize) {
        let before = self.encoded.len();
        let first_gap = self.first_gap_after(start);
        let gaps = &mut self.gaps[first_gap..];
        let length = before - start + gaps.iter().map(Gap::len).sum::<usize>();
        super::wire::set_length(&mut self.encoded, start, length);
        for gap in gaps {
            gap.offset += self.encoded.len() - before;
        }
    }

    /// Moves the fields that follow `from` to the front, where they replace the bytes at `place`.
    pub(super) fn move_fields(&mut self, from: usize, place: Range<usize>) {
        let moved_bytes = self.encoded.len() - from;
        self.encoded[place.end..].rotate_right(moved_bytes);
        self.encoded.drain(place.clone());

        let first_passed = self.first_gap_after(place.start);
        let first_moved = self.first_gap_after(from);
        for gap in &mut self.gaps[first_passed..first_moved] {
            gap.offset = gap.offset + moved_bytes - place.len();
        }
        for gap in &mut self.gaps[first_moved..] {
            gap.offset -= from - place.start;
        }
        self.gaps[first_passed..].rotate_left(first_moved - first_passed);
    }

    #[inline]
    fn first_gap_after(&self, offset: usize) -> usize {
        self.gaps.iter().rposition(|gap| gap.offset <= offset).map_or(0, |last| last + 1)
    }

    pub(super) fn finish(self) -> Message<'static> {
        let len = self.encoded.len() + self.gaps.iter().map(Gap::len).sum::<usize>();
        Message { encoded: self.encoded.into(), gaps: self.gaps.into(), len }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_is_kept_in_decoded_form_from_its_second_use() {
        let mut builder = MessageBuilder::default();
        builder.put_gap(1, Bytes::from_static(b"YWI="), true);
        let message = builder.finish();
        let decoded = message.gaps[0].decoded.as_ref().unwrap();
        for is_kept in [false, true, true] {
            assert_eq!(message.borrowed().to_vec(), b"\x0a\x02ab");
            assert_eq!(decoded.bytes.get().is_some(), is_kept);
        }
    }
}
