//! Splits JSON text into the texts of its members and items, and checks its syntax on the way.
//!
//! This replaces `serde_json`'s `RawValue`, which refuses an object whose first key is
//! `$serde_json::private::RawValue`. A custom resource may contain such a key.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::{Error as _, IgnoredAny};
use serde_json::{Deserializer, Error, Result};

/// A cursor in JSON text. A method fails if the next value is invalid or of another type.
#[derive(Debug)]
pub struct Splitter<'a> {
    rest: &'a str,
}

impl<'a> Splitter<'a> {
    /// A cursor at the start of `text`.
    #[must_use]
    pub fn new(text: &'a str) -> Self {
        Self { rest: text }
    }

    /// Calls `read` at the start of `text`.
    ///
    /// # Errors
    ///
    /// `read` fails, or leaves more than whitespace unread.
    pub fn read_all<T>(text: &'a str, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let mut splitter = Self::new(text);
        let found = read(&mut splitter)?;
        if splitter.rest().is_empty() { Ok(found) } else { Err(expected("the end of the text")) }
    }

    /// Skips whitespace, and returns the unread text.
    #[inline]
    pub fn rest(&mut self) -> &'a str {
        while let [b' ' | b'\t' | b'\n' | b'\r', ..] = self.rest.as_bytes() {
            self.rest = &self.rest[1..];
        }
        self.rest
    }

    /// Reads a value of any type and depth, and returns its text.
    ///
    /// # Errors
    ///
    /// No valid value is next.
    pub fn value(&mut self) -> Result<&'a str> {
        let start = self.rest();
        self.deserialize::<IgnoredAny>()?;
        Ok(self.read_since(start))
    }

    /// The text that has been read since [`Self::rest`] returned `start`.
    pub(super) fn read_since(&self, start: &'a str) -> &'a str {
        &start[..start.len() - self.rest.len()]
    }

    /// Reads an object. `read_value` is given the name of each member, and must read its value.
    ///
    /// # Errors
    ///
    /// No valid object is next, or `read_value` fails.
    pub fn object(
        &mut self,
        mut read_value: impl FnMut(&mut Self, Cow<'a, str>) -> Result<()>,
    ) -> Result<()> {
        self.sequence(b'{', b'}', "an object", |splitter| {
            let name = splitter.name()?;
            read_value(splitter, name)
        })
    }

    /// Reads an array. `read_item` must read one item.
    ///
    /// # Errors
    ///
    /// No valid array is next, or `read_item` fails.
    pub fn array(&mut self, read_item: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.sequence(b'[', b']', "an array", read_item)
    }

    fn sequence(
        &mut self,
        open: u8,
        close: u8,
        what: &str,
        mut read_item: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        if !self.skip(open) {
            return Err(expected(what));
        }
        if self.skip(close) {
            return Ok(());
        }
        loop {
            read_item(self)?;
            if !self.skip(b',') {
                return if self.skip(close) { Ok(()) } else { Err(expected("a comma")) };
            }
        }
    }

    /// Reads a member's name and the colon after it. The name is copied only if it has escapes.
    fn name(&mut self) -> Result<Cow<'a, str>> {
        let content = self.rest().strip_prefix('"').ok_or_else(|| expected("a name"))?;
        let name = match content.bytes().position(|byte| matches!(byte, b'"' | b'\\' | ..b' ')) {
            Some(end) if content.as_bytes()[end] == b'"' => {
                self.rest = &content[end + 1..];
                Cow::Borrowed(&content[..end])
            }
            _ => Cow::Owned(self.deserialize()?),
        };
        if self.skip(b':') { Ok(name) } else { Err(expected("a colon")) }
    }

    fn deserialize<T: Deserialize<'a>>(&mut self) -> Result<T> {
        let mut values = Deserializer::from_str(self.rest).into_iter();
        let value = values.next().ok_or_else(|| expected("a value"))??;
        self.rest = &self.rest[values.byte_offset()..];
        Ok(value)
    }

    /// Skips an ASCII character, and returns whether it was next.
    #[inline]
    fn skip(&mut self, character: u8) -> bool {
        let is_next = self.rest().as_bytes().first() == Some(&character);
        if is_next {
            self.rest = &self.rest[1..];
        }
        is_next
    }
}

#[cold]
fn expected(what: &str) -> Error {
    Error::custom(format_args!("expected {what}"))
}

/// Whether the text is one JSON value. Depth and the range of numbers are not checked.
#[must_use]
pub fn is_valid(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Reads each item of an array with `read`; `None` if that fails, or the text is not an array.
pub fn items<'a, T>(
    text: &'a str,
    mut read: impl FnMut(&mut Splitter<'a>) -> Result<T>,
) -> Option<Vec<T>> {
    let mut items = Vec::new();
    let push = |splitter: &mut Splitter<'a>| read(splitter).map(|item| items.push(item));
    Splitter::read_all(text, |splitter| splitter.array(push)).ok()?;
    Some(items)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Members;

    #[test]
    fn items_keep_their_text_without_the_whitespace_around_them() {
        let reserved = r#"{"$serde_json::private::RawValue": 1}"#;
        let text = format!(" [1e999,\t\"é]\" ,\r\n[ 1, [] ],null , {reserved}] ");
        let expected = ["1e999", "\"é]\"", "[ 1, [] ]", "null", reserved];
        assert_eq!(items(&text, Splitter::value).unwrap(), expected);
        assert_eq!(items("[ ]", Splitter::value), Some(Vec::new()));
    }

    #[test]
    fn a_text_is_split_exactly_if_serde_json_accepts_it() {
        let insertions =
            ["", " ", "\u{c}", "\n", "\"", "\\", ",", ":", "[", "]", "{", "}", "1", "é"];
        for text in [r#"{"a":1,"b\n":{"c":[]},"é":"d","":true}"#, r#"[-1.5,{"a":null},"b",[2]]"#] {
            for (at, character) in text.char_indices() {
                for removed in [0, character.len_utf8()] {
                    for inserted in insertions {
                        let text = [&text[..at], inserted, &text[at + removed..]].concat();
                        let is_split = Members::parse(&text).is_some()
                            || items(&text, Splitter::value).is_some();
                        assert_eq!(is_split, is_valid(&text), "{text}");
                        let is_split = Members::parse_with_inner(&text, "b\n").is_some();
                        assert!(!is_split || is_valid(&text), "{text}");
                    }
                }
            }
        }
    }
}
