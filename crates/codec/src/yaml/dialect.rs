//! Makes libyaml read what go-yaml reads.
//!
//! go-yaml, which Kubernetes uses, is a port of an older libyaml. Where today's libyaml rejects
//! what go-yaml takes, or its Rust port panics, a marker is put into the text that keeps two
//! characters apart. The markers are taken out of every scalar again.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Captures, Regex};

/// Ends a text that has no last line break: the port panics in a block scalar that lacks one.
/// YAML counts it as a line break, and keeps it as it is, so it can be told from a real one.
const LINE_SEPARATOR: char = '\u{2028}';

/// The marker goes after the first group that matches:
/// - `\'`, an escape that only go-yaml has. `\/` is one in both.
/// - A colon that ends a word in a flow collection, as in `[redis:, b]`.
/// - A tag that runs into a comma, on which the port panics. With the marker it is an error.
static TROUBLE: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let colon = r#"([^\s"'\[\]{},][ \t]*:)[,?\[\]{}]"#;
    let tag = r"(!)(?:<[^<>\s]*>|[0-9A-Za-z_;/?:@&=+$.%~*'()-]*),";
    Regex::new(&format!(r"(\\)'|{colon}|{tag}")).ok()
});

/// A text as libyaml gets it.
pub(super) struct Prepared<'t> {
    pub(super) text: Cow<'t, str>,
    marker: Option<String>,
    is_padded: bool,
}

impl<'t> Prepared<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        let trouble = TROUBLE.as_ref().filter(|trouble| trouble.is_match(text));
        let marker = trouble.map(|_| marker(text));
        let mut text = match trouble.zip(marker.as_ref()) {
            Some((trouble, marker)) => trouble.replace_all(text, |found: &Captures<'_>| {
                let split = found.iter().skip(1).flatten().next().map_or(0, |first| first.len());
                let (front, back) = found[0].split_at(split);
                // In `!a:,` the colon is part of the match, and needs its own marker.
                [front, marker, &back.replace(":,", &format!(":{marker},"))].concat()
            }),
            None => text.into(),
        };

        let is_padded = !text.ends_with(['\n', '\r', '\u{85}', LINE_SEPARATOR, '\u{2029}']);
        if is_padded {
            text.to_mut().push(LINE_SEPARATOR);
        }
        Self { text, marker, is_padded }
    }

    /// Whether a byte offset lies past the original text.
    pub(super) fn is_in_padding(&self, offset: u64) -> bool {
        self.is_padded && offset == self.text.len() as u64
    }

    /// A scalar that ends at that offset, as it stood in the original text.
    pub(super) fn restore(&self, mut scalar: String, end: u64) -> String {
        if self.is_in_padding(end) && scalar.ends_with(LINE_SEPARATOR) {
            scalar.pop();
        }
        match &self.marker {
            Some(marker) if scalar.contains(marker) => scalar.replace(marker, ""),
            _ => scalar,
        }
    }
}

/// A slash and two private-use characters. They are made from the hash of the text, so that it does
/// not contain them, not even as escapes.
fn marker(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    let (pairs, _) = hash.as_ref().as_chunks::<2>();
    let private = pairs.iter().map(|pair| 0xf_0000 + u32::from(u16::from_be_bytes(*pair)) % 0xfffe);
    std::iter::once('/').chain(private.filter_map(char::from_u32).take(2)).collect()
}
