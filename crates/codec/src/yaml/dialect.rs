//! Preprocesses YAML text so that libyaml accepts what go-yaml accepts.
//!
//! go-yaml, which Kubernetes uses, is a port of an older libyaml. Current libyaml rejects some text
//! that go-yaml accepts, and its Rust port panics on some. In these places a marker is inserted to
//! separate two characters. After parsing, the markers are removed from every scalar.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::{Match, Regex};

/// Appended to a text without a final line break, because the Rust port of libyaml panics if a
/// block scalar lacks one. YAML counts U+2028 as a line break but does not normalize it to `\n`, so
/// it can be recognized and removed afterwards.
const LINE_SEPARATOR: char = '\u{2028}';

/// Matches the places that may need a marker, which goes after the first character:
/// - `\'`, an escape that only go-yaml has. The marker turns it into `\/`, which libyaml accepts.
/// - A colon before a flow indicator, if it ends a word, as in `[redis:, b]`.
/// - A tag directly before a comma, on which the Rust port panics. With the marker it is an error.
///
/// Each alternative begins with a literal, so that the search can skip all other text.
static MAY_NEED_MARKER: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(r"\\'|:[,?\[\]{}]|!(?:<[^<>\s]*>|[0-9A-Za-z_;/?:@&=+$.%~*'()-]*),").ok()
});

/// The text that is passed to libyaml, and what is needed to undo the changes to it.
pub(super) struct PreparedText<'t> {
    pub(super) text: Cow<'t, str>,
    marker: Option<String>,
    is_padded: bool,
}

impl<'t> PreparedText<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        let matches = MAY_NEED_MARKER.iter().flat_map(|regex| regex.find_iter(text));
        let places = Vec::from_iter(
            matches.filter(|it| !it.as_str().starts_with(':') || ends_word(&text[..it.start()])),
        );
        let marker = (!places.is_empty()).then(|| marker(text));
        let mut text = match &marker {
            Some(marker) => Cow::Owned(with_markers(text, &places, marker)),
            None => Cow::Borrowed(text),
        };

        let is_padded = !text.ends_with(['\n', '\r', '\u{85}', LINE_SEPARATOR, '\u{2029}']);
        if is_padded {
            text.to_mut().push(LINE_SEPARATOR);
        }
        Self { text, marker, is_padded }
    }

    /// Whether a byte offset is just after the appended `LINE_SEPARATOR`.
    pub(super) fn is_in_padding(&self, offset: u64) -> bool {
        self.is_padded && offset == self.text.len() as u64
    }

    /// Removes the markers and the appended line break from a scalar that ends at the offset `end`.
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

/// Whether the text ends with a part of a plain scalar, and then possibly with blanks.
fn ends_word(text: &str) -> bool {
    let last = text.trim_end_matches([' ', '\t']).chars().next_back();
    last.is_some_and(|last| !last.is_whitespace() && !"\"'[]{},".contains(last))
}

fn with_markers(text: &str, places: &[Match<'_>], marker: &str) -> String {
    let mut marked = String::with_capacity(text.len() + (2 * places.len() + 1) * marker.len());
    let mut copied = 0;
    for place in places {
        let (before, rest) = text[copied..place.end()].split_at(place.start() + 1 - copied);
        // In `!a:,` the colon is part of the match, and needs its own marker.
        marked.extend([before, marker, &rest.replace(":,", &format!(":{marker},"))]);
        copied = place.end();
    }
    marked + &text[copied..]
}

/// Builds the marker: a slash and two private-use characters. The characters are derived from the
/// text's hash, so that the text is very unlikely to contain them, even as escapes.
fn marker(text: &str) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    let (pairs, _) = hash.as_ref().as_chunks::<2>();
    let private = pairs.iter().map(|pair| 0xf_0000 + u32::from(u16::from_be_bytes(*pair)) % 0xfffe);
    std::iter::once('/').chain(private.filter_map(char::from_u32).take(2)).collect()
}
