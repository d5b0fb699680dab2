//! Reads stored objects, which are valid and compact JSON. That lets this reader do much less than
//! `serde_json`, and it can skip `fieldsV1` without parsing it.

use std::borrow::Cow;

use jiff::civil::DateTime;
use jiff::tz::Offset;
use serde::de::DeserializeOwned;

/// The size of the blocks in which a long text is searched or copied.
const BLOCK_BYTES: usize = 32;

/// The bytes of a string, which are copied only if the JSON has escapes.
pub(crate) type Text<'a> = Cow<'a, [u8]>;

/// A cursor in JSON text. The methods that read a value return `None` if it is not of the expected
/// type and form.
#[derive(Clone, Copy)]
pub(crate) struct JsonReader<'a> {
    rest: &'a [u8],
}

impl<'a> JsonReader<'a> {
    pub(crate) fn new(json: &'a [u8]) -> Self {
        Self { rest: json }
    }

    /// The unread text.
    #[inline]
    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Skips bytes that the caller has seen in [`Self::rest`].
    #[inline]
    pub(crate) fn advance(&mut self, bytes: usize) {
        self.rest = &self.rest[bytes..];
    }

    /// Calls `read`, and moves the cursor only if it succeeds.
    #[inline]
    pub(crate) fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut ahead = *self;
        read(&mut ahead).inspect(|_| *self = ahead)
    }

    /// Reads a value with `serde_json`.
    pub(crate) fn value<T: DeserializeOwned>(&mut self) -> Option<T> {
        let mut values = serde_json::Deserializer::from_slice(self.rest).into_iter();
        let value = values.next()?.ok()?;
        self.rest = &self.rest[values.byte_offset()..];
        Some(value)
    }

    /// Reads a value of any type, and returns its text. It only counts brackets outside strings.
    pub(crate) fn value_text(&mut self) -> Option<&'a [u8]> {
        if let Some(length) = flat_list_len(self.rest) {
            return self.rest.split_off(..length);
        }

        let text = self.rest;
        let mut depth = 0_usize;
        let mut at = 0;
        while let Some(byte) = text.get(at) {
            match byte {
                b'"' => at += 1 + find_closing_quote(&text[at + 1..])?,
                b'{' | b'[' => depth += 1,
                b'}' | b']' | b',' if depth == 0 => break,
                b'}' | b']' => depth -= 1,
                _ => {}
            }
            at += 1;
        }
        self.advance(at);
        (at > 0 && depth == 0).then(|| &text[..at])
    }

    /// Skips a member of an object, and the comma after it.
    pub(crate) fn skip_member(&mut self) -> Option<()> {
        // A name with escapes could be another spelling of a name that the caller looks for.
        let Cow::Borrowed(_) = self.string()? else { return None };
        self.skip(b':')?;
        self.value_text()?;
        self.skip(b',');
        Some(())
    }

    /// Reads an integer that is not negative, and has at most 18 digits.
    #[inline]
    pub(crate) fn digits(&mut self) -> Option<i64> {
        let length = self.rest.iter().position(|byte| !byte.is_ascii_digit())?;
        let (digits, rest @ [b',' | b'}' | b']', ..]) = self.rest.split_at(length) else {
            return None;
        };
        self.rest = rest;
        let add = |number, digit: &u8| number * 10 + i64::from(digit - b'0');
        (1..=18).contains(&length).then(|| digits.iter().fold(0, add))
    }

    /// Skips `null`, and returns whether that was the next value.
    #[inline]
    pub(crate) fn skip_null(&mut self) -> bool {
        self.rest.strip_prefix(b"null").map(|rest| self.rest = rest).is_some()
    }

    #[inline(always)]
    pub(crate) fn string(&mut self) -> Option<Text<'a>> {
        let content = self.rest.strip_prefix(b"\"")?;
        let end = find_quote_or_backslash(content)?;
        if content[end] == b'\\' {
            return self.string_with_escapes().map(Cow::Owned);
        }
        self.rest = &content[end + 1..];
        Some(content[..end].into())
    }

    /// `serde_json` is slow on the many escapes of an annotation that contains JSON, such as
    /// kubectl's last applied configuration. So the common escapes are decoded here.
    #[inline(never)]
    fn string_with_escapes(&mut self) -> Option<Vec<u8>> {
        let mut text = Vec::new();
        let mut bytes = self.rest[1..].iter();
        loop {
            // Filling a block is faster than pushing each byte.
            let mut block = [0; BLOCK_BYTES];
            for length in 0..BLOCK_BYTES {
                block[length] = match *bytes.next()? {
                    b'"' => {
                        text.extend_from_slice(&block[..length]);
                        self.rest = bytes.as_slice();
                        return Some(text);
                    }
                    b'\\' => match *bytes.next()? {
                        byte @ (b'"' | b'\\') => byte,
                        b'n' => b'\n',
                        _ => return self.value().map(String::into_bytes),
                    },
                    byte => byte,
                };
            }
            text.extend_from_slice(&block);
        }
    }

    /// Reads a time in the form in which it is stored: `"2006-01-02T15:04:05Z"`.
    pub(crate) fn unix_seconds(&mut self) -> Option<i64> {
        self.skip(b'"')?;
        let year = i16::from(self.two_digits()?) * 100 + i16::from(self.two_digits()?);

        let mut parts = [0; 5];
        for (part, separator) in parts.iter_mut().zip(*b"--T::") {
            self.skip(separator)?;
            *part = self.two_digits()?;
        }
        self.rest = self.rest.strip_prefix(b"Z\"")?;

        // Go's zero time, in the year 1, is an empty message. Leave that to the general encoder.
        if year == 1 {
            return None;
        }

        let [month, day, hour, minute, second] = parts;
        let time = DateTime::new(year, month, day, hour, minute, second, 0).ok()?;
        Some(Offset::UTC.to_timestamp(time).ok()?.as_second())
    }

    fn two_digits(&mut self) -> Option<i8> {
        let [tens @ b'0'..=b'9', ones @ b'0'..=b'9', rest @ ..] = self.rest else { return None };
        self.rest = rest;
        Some(((tens - b'0') * 10 + (ones - b'0')).cast_signed())
    }

    /// Reads an object. `read_value` is given the name of each field, and must read its value.
    #[inline]
    pub(crate) fn object(
        &mut self,
        mut read_value: impl FnMut(&mut Self, Text<'a>) -> Option<()>,
    ) -> Option<()> {
        self.sequence(b'{', b'}', |reader| {
            let name = reader.string()?;
            reader.skip(b':')?;
            read_value(reader, name)
        })
    }

    pub(crate) fn array<T>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        self.sequence(b'[', b']', |reader| read(reader).map(|item| items.push(item)))?;
        Some(items)
    }

    /// Reads a map of strings whose keys are in ascending order.
    pub(crate) fn sorted_map(&mut self) -> Option<Vec<(Text<'a>, Text<'a>)>> {
        let mut entries = Vec::new();
        self.object(|reader, key| reader.string().map(|value| entries.push((key, value))))?;
        entries.is_sorted_by(|left, right| left.0 < right.0).then_some(entries)
    }

    /// Skips the `fieldsV1` of a managedFields entry, and returns its text.
    ///
    /// An ordinary `fieldsV1` has no [boundary](is_boundary), so the next boundary directly follows
    /// the entry. The entry's other fields are strings, so `fieldsV1` ends with the last `}` inside
    /// the entry.
    ///
    /// With unusual text, that `}` can be in a string or can close a nested object. The text is
    /// then wrong, but what follows it cannot be read as the rest of the entry and of the metadata.
    /// So the text may be used only after the whole JSON has been read.
    pub(crate) fn skip_fields_v1(&mut self) -> Option<&'a [u8]> {
        if !self.rest.starts_with(b"{") {
            return None;
        }

        let (_, inside_entry) = self.rest[..find_boundary(self.rest)?].split_last()?;
        let length = inside_entry.iter().rposition(|byte| *byte == b'}')? + 1;
        self.rest.split_off(..length)
    }

    /// Reads comma-separated items between two brackets.
    #[inline]
    pub(crate) fn sequence(
        &mut self,
        open: u8,
        close: u8,
        mut read_item: impl FnMut(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.skip(open)?;
        if self.skip(close).is_some() {
            return Some(());
        }
        loop {
            read_item(self)?;
            if self.skip(b',').is_none() {
                return self.skip(close);
            }
        }
    }

    /// Skips `byte`; `None` if another is next.
    #[inline]
    pub(crate) fn skip(&mut self, byte: u8) -> Option<()> {
        self.rest = self.rest.strip_prefix(&[byte])?;
        Some(())
    }
}

/// The length of the list that `text` starts with, if it has no square bracket or escape in it.
/// Such lists, like `env`, are most of a pod, and vector instructions can find their end.
#[inline]
fn flat_list_len(text: &[u8]) -> Option<usize> {
    let inside = text.strip_prefix(b"[")?;
    let end = memchr::memchr3(b'[', b']', b'\\', inside)?;
    let is_in_string = || inside[..end].iter().fold(false, |odd, byte| odd ^ (*byte == b'"'));
    (inside[end] == b']' && !is_in_string()).then_some(end + 2)
}

/// The offset of the quote that ends a string, in the text after its opening quote.
#[inline]
fn find_closing_quote(text: &[u8]) -> Option<usize> {
    let mut at = find_quote_or_backslash(text)?;
    while text[at] == b'\\' {
        at += 2 + find_quote_or_backslash(text.get(at + 2..)?)?;
    }
    Some(at)
}

/// Searches the first block eight bytes at a time, because most strings are too short for vector
/// instructions to pay.
#[inline(always)]
fn find_quote_or_backslash(text: &[u8]) -> Option<usize> {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // The lowest bit that is set in the result lies in the first byte of `word` that equals `byte`.
    let marks = |word: u64, byte: u8| {
        let difference = word ^ (ONES * u64::from(byte));
        difference.wrapping_sub(ONES) & !difference & (ONES << 7)
    };

    let Some(start) = text.first_chunk::<BLOCK_BYTES>() else {
        return memchr::memchr2(b'"', b'\\', text);
    };
    for (index, word) in start.as_chunks().0.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = marks(word, b'"') | marks(word, b'\\');
        if found != 0 {
            return Some(8 * index + found.trailing_zeros() as usize / 8);
        }
    }
    Some(BLOCK_BYTES + memchr::memchr2(b'"', b'\\', &text[BLOCK_BYTES..])?)
}

/// Whether the search for the end of `fieldsV1` stops at `byte`. It stops at whatever can delimit
/// the items of an array: a square bracket, or a comma that no key follows. It also stops at `\u`,
/// because stored JSON escapes characters such as `<` while protobuf does not, so such text cannot
/// be copied.
#[inline]
fn is_boundary(byte: u8, next: u8) -> bool {
    let is_bracket = (byte == b'[') | (byte == b']');
    // A key such as `k:{"port":80,"protocol":"TCP"}` has commas before escaped quotes.
    let separates_items = (byte == b',') & (next != b'"') & (next != b'\\');
    is_bracket | separates_items | ((byte == b'\\') & (next == b'u'))
}

fn find_boundary(text: &[u8]) -> Option<usize> {
    let mut rest = text;
    // A block is tested without branches, so that the compiler can use vector instructions.
    while let Some(block) = rest.first_chunk::<{ BLOCK_BYTES + 1 }>()
        && !(0..BLOCK_BYTES).fold(false, |found, at| found | is_boundary(block[at], block[at + 1]))
    {
        rest = &rest[BLOCK_BYTES..];
    }
    let offset = rest.windows(2).position(|pair| is_boundary(pair[0], pair[1]))?;
    Some(text.len() - rest.len() + offset)
}
