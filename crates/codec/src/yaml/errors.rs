//! YAML errors, with the go-yaml messages that clients know.

use api::byte_set;
use api::byte_set::ByteSet;

use super::limits;

/// A YAML error and its line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// The line number, starting at 0.
    pub line: usize,
    pub problem: Problem,
}

/// The cause of a YAML error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("yaml: {0}")]
    Encoding(&'static str),
    #[error("yaml: {0}")]
    Scanner(&'static str),
    #[error("yaml: {0}")]
    Parser(&'static str),
    #[error("yaml: unknown anchor '{0}' referenced")]
    UnknownAnchor(String),
    #[error("yaml: anchor '{0}' value contains itself")]
    Recursive(String),
    #[error("yaml: cannot decode !!{found} `{text}` as a !!{wanted}")]
    WrongTag { found: &'static str, text: String, wanted: String },
    #[error("yaml: !!binary value contains invalid base64 data")]
    Binary,
    #[error("yaml: map merge requires map or sequence of maps as the value")]
    Merge,
    #[error("yaml: invalid map key: {0}")]
    CollectionAsKey(String),
    #[error("unsupported map key of type: {go_type}, key: {key}, value: {value}")]
    UnsupportedKey { go_type: &'static str, key: String, value: String },
    #[error("json: unsupported value: {0}")]
    NotFinite(&'static str),
    #[error("yaml: exceeded max depth of {}", limits::DEPTH_MAX)]
    TooDeep,
    #[error("yaml: document contains excessive aliasing")]
    ExcessiveAliasing,
    #[error(
        "yaml: document contains excessive aliasing: aliases expand to more than {} MiB",
        limits::ALIASED_BYTES_MAX >> 20
    )]
    AliasesTooLarge,
    #[error("yaml: text follows the end of the document, and would be lost: put --- before it")]
    TrailingText,
}

impl Problem {
    /// The message in a form that quotes nothing from the document.
    pub(super) fn without_quotes(&self) -> String {
        let message = match self {
            Self::UnknownAnchor(_) => {
                "unknown anchor referenced (a string that begins with * needs quotes)"
            }
            Self::Recursive(_) => "an anchor's value contains itself",
            Self::WrongTag { found, wanted, .. } => {
                &format!("cannot decode a !!{found} as a !!{wanted}")
            }
            Self::CollectionAsKey(_) => {
                "invalid map key: a map or a list, such as an unrendered {{ template }}"
            }
            Self::UnsupportedKey { .. } => "unsupported map key: null, or too large a number",
            Self::Encoding(_)
            | Self::Scanner(_)
            | Self::Parser(_)
            | Self::Binary
            | Self::Merge
            | Self::NotFinite(_)
            | Self::TooDeep
            | Self::ExcessiveAliasing
            | Self::AliasesTooLarge
            | Self::TrailingText => return self.to_string(),
        };
        format!("yaml: {message}")
    }

    pub(super) fn at(self, line: usize) -> Error {
        Error { line, problem: self }
    }
}

impl Error {
    /// Formats the error as go-yaml does. Only scanner and parser errors have a line number, and
    /// none for the first line. Scanner errors count lines from 1, and parser errors from 0.
    pub(super) fn go_message(&self) -> String {
        match (&self.problem, self.line) {
            (Problem::Scanner(problem), line @ 1..) => {
                format!("yaml: line {}: {problem}", line + 1)
            }
            (Problem::Parser(problem), line @ 1..) => format!("yaml: line {line}: {problem}"),
            (problem, _) => problem.to_string(),
        }
    }
}

/// The error for invalid UTF-8.
pub(super) fn invalid_utf8(bytes: &[u8], error: &std::str::Utf8Error) -> Error {
    let at = error.valid_up_to();
    let first = bytes.get(at).copied().unwrap_or_default();
    let what = match (first, error.error_len()) {
        (0x80..=0xbf | 0xf8.., _) => "invalid leading UTF-8 octet",
        (0xed, Some(_)) if matches!(bytes.get(at + 1), Some(0xa0..=0xbf)) => {
            "invalid Unicode character"
        }
        (_, None) => "incomplete UTF-8 octet sequence",
        _ => "invalid trailing UTF-8 octet",
    };
    Problem::Encoding(what).at(0)
}

/// Rejects a text with a character that YAML does not allow.
pub(super) fn check_characters(text: &str) -> Result<(), Error> {
    // The bytes that can begin such a character.
    static SUSPECTS: ByteSet = byte_set!(0x00..=0x09 | 0x0b..=0x1f | 0x7f | 0xc2 | 0xef);

    let is_control = |character| !matches!(character, '\t' | '\n' | '\r' | ' '..='~' | '\u{85}' | '\u{a0}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'..);
    let mut suspects = SUSPECTS.find_all(text.as_bytes());
    let Some(at) = suspects.find(|&at| text[at..].starts_with(is_control)) else { return Ok(()) };
    let line = text[..at].matches('\n').count();
    Err(Problem::Encoding("control characters are not allowed").at(line))
}

#[cfg(test)]
mod tests {
    use super::super::parse;

    #[test]
    fn invalid_characters_are_rejected_first() {
        for (bytes, expected) in [
            (&b"a: [\xa1"[..], "invalid leading UTF-8 octet"),
            (b"a: \xc3", "incomplete UTF-8 octet sequence"),
            (b"a: \xc3(", "invalid trailing UTF-8 octet"),
            (b"a: \xed\xa0\x80", "invalid Unicode character"),
            (b"a: \xc2\xb5\t\xc2\x9f", "control characters are not allowed"),
            (b"a: \xef\xbf\xbd\xef\xbf\xbe", "control characters are not allowed"),
            (b"a: [\x01", "control characters are not allowed"),
        ] {
            assert_eq!(parse(bytes).unwrap_err(), format!("yaml: {expected}"));
        }
    }

    #[test]
    fn messages_and_lines_match_go_yaml() {
        for (text, expected) in [
            ("a: [", "line 1: did not find expected node content"),
            ("a: [1,", "line 1: did not find expected node content"),
            ("a: [1", "line 1: did not find expected ',' or ']'"),
            ("x: y\n\n\na: [1\n", "line 4: did not find expected ',' or ']'"),
            ("a: {", "line 1: did not find expected node content"),
            ("a: {b: 1", "line 1: did not find expected ',' or '}'"),
            ("a: 'x", "found unexpected end of stream"),
            ("b: c\na: \"x\n", "line 3: found unexpected end of stream"),
            ("a: b: c", "mapping values are not allowed in this context"),
            ("a: 1\n b: 2", "line 2: mapping values are not allowed in this context"),
            ("a:\n  - b\n c: d\n", "line 2: did not find expected key"),
            ("- a\nb: c", "line 1: did not find expected '-' indicator"),
            ("a:\n\t- b", "line 2: found character that cannot start any token"),
            ("a: @x", "found character that cannot start any token"),
            ("a: *x", "unknown anchor 'x' referenced"),
            ("a: &", "did not find expected alphabetic or numeric character"),
            ("key: value\nother", "line 3: could not find expected ':'"),
            ("a: \"\\q\"", "found unknown escape character"),
            ("a: \"\\u12\"", "did not find expected hexdecimal number"),
            ("a: \"\\ud800\"", "found invalid Unicode character escape code"),
            ("'a': 'b' c", "did not find expected key"),
        ] {
            let error = parse(text.as_bytes()).unwrap_err();
            assert_eq!(error, format!("yaml: {expected}"), "{text:?}");
        }
    }
}
