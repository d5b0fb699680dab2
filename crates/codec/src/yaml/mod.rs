//! YAML, read and written as Kubernetes does it.
//!
//! `dialect` preprocesses the text, and `node` parses it with libyaml. `expand` and `resolve` then
//! interpret the nodes as go-yaml does, and build the same `Tree` that JSON is parsed into.

mod dialect;
mod errors;
mod expand;
pub(crate) mod hints;
mod limits;
mod node;
mod outline;
mod plain_json;
mod resolve;
mod scalar;
mod write;

use std::borrow::Cow;

use api::decode::Tree;
use api::text::EncodingError;

use errors::{Error, Problem};
use expand::RepeatedKey;
pub use hints::{describe_yaml_error, parse_yaml_file};
pub use outline::Outline;
pub use write::to_vec;

/// A parsed document, and its strict-mode errors.
#[derive(Debug, Clone, PartialEq)]
pub struct Document {
    /// The content. Fields are sorted by name and unique, as in kube-apiserver's conversion of YAML
    /// to JSON.
    pub tree: Tree,
    /// The duplicate keys in the source.
    pub repeated_keys: RepeatedKeys,
}

/// The duplicate keys of a document.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RepeatedKeys {
    /// One message per duplicate key, such as `line 8: key "type" already set in map`.
    pub lines: Vec<String>,
}

impl RepeatedKeys {
    /// The duplicate keys as one error in kube-apiserver's format; `None` if there are none.
    #[must_use]
    pub fn message(&self) -> Option<String> {
        let lines = self.lines.join("\n  ");
        (!lines.is_empty()).then(|| format!("yaml: unmarshal errors:\n  {lines}"))
    }
}

/// Reads the first document of a request's body. Scalars have the types of YAML 1.1: `yes`, `no`,
/// `on` and `off` are booleans, and a leading zero makes a number octal.
///
/// # Errors
///
/// The message of kube-apiserver's parser.
pub fn read(text: &[u8]) -> Result<Document, String> {
    if let Some(tree) = plain_json::read(text) {
        return Ok(Document { tree, repeated_keys: RepeatedKeys { lines: Vec::new() } });
    }

    let (tree, repeated) = first_document(text).map_err(|error| error.go_message())?;
    let message =
        |RepeatedKey { line, key, .. }| format!("line {}: key {key} already set in map", line + 1);
    Ok(Document {
        tree,
        repeated_keys: RepeatedKeys { lines: repeated.into_iter().map(message).collect() },
    })
}

fn first_document(text: &[u8]) -> Result<(Tree, Vec<RepeatedKey>), Error> {
    decode(text).and_then(|text| expand::expand(&node::parse(&text)?.all))
}

/// The line at which a text goes on after the document that [`read`] returns, unless only comments
/// and empty documents follow.
pub fn line_after_first_document(text: &[u8]) -> Option<usize> {
    let text = decode(text).ok()?;
    let line = node::parse(&text).ok()?.trailing_line?;
    let has_content = |line: &str| {
        let rest = line.trim_start_matches(['-', '.']).trim_start();
        !rest.is_empty() && !rest.starts_with('#')
    };
    text.lines().skip(line).any(has_content).then_some(line + 1)
}

/// Whether a YAML body is rejected for a limit that is lower than go-yaml's.
pub fn exceeds_yaml_limit(text: &[u8]) -> bool {
    first_document(text)
        .is_err_and(|error| matches!(error.problem, Problem::TooDeep | Problem::AliasesTooLarge))
}

/// Like [`exceeds_yaml_limit`], for a document that is decoded strictly into a shallow type. Deep
/// nesting usually does not count, because Go would reject such a value too.
pub fn exceeds_strict_yaml_limit(text: &[u8]) -> bool {
    first_document(text).is_err_and(|error| match error.problem {
        // Only with merge keys can deeply nested text result in a shallow value.
        Problem::TooDeep => api::text::decode_lossy(text).is_ok_and(|it| it.contains("<<")),
        Problem::AliasesTooLarge => true,
        _ => false,
    })
}

/// Decodes a body, with the errors of go-yaml.
fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    api::text::decode_body(bytes).map_err(|error| match (error, std::str::from_utf8(bytes)) {
        // go-yaml stops at the first zero byte.
        (EncodingError::Unsupported(_), _) => {
            Problem::Encoding("control characters are not allowed").at(0)
        }
        (EncodingError::Invalid { encoding: "UTF-8", .. }, Err(error)) => {
            errors::invalid_utf8(bytes, &error)
        }
        _ => Problem::Encoding("incomplete UTF-16 character").at(0),
    })
}

/// Reads one document of a manifest file. Text after the document is an error, whereas it is
/// ignored in a request body.
pub fn read_manifest(text: &str) -> Result<(Tree, Vec<RepeatedKey>), Error> {
    let nodes = node::parse(text)?;
    match nodes.trailing_line {
        Some(line) => Err(Problem::TrailingText.at(line)),
        None => expand::expand(&nodes.all),
    }
}

/// Parses a document, ignoring duplicate keys.
///
/// # Errors
///
/// The parser's message.
pub fn parse(text: &[u8]) -> Result<Tree, String> {
    read(text).map(|document| document.tree)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::protobuf::generate::RandomSource;

    use super::*;

    #[test]
    fn plain_scalars_have_the_types_they_look_like() {
        let tree = parse(b"a: yes\nb: \"yes\"\nc: 5\nd: 1.5\ne: ~\nf: [x, 'y']\n").unwrap();
        assert_eq!(
            tree.into_value(),
            json!({"a": true, "b": "yes", "c": 5, "d": 1.5, "e": null, "f": ["x", "y"]})
        );
    }

    /// Recorded output of kube-apiserver's parser.
    #[derive(serde::Deserialize)]
    struct Recorded {
        text: String,
        /// The resulting JSON; empty if parsing fails.
        json: String,
        error: Option<String>,
        /// The error in strict mode.
        strict: Option<String>,
    }

    #[test]
    fn documents_are_read_as_kube_apiserver_reads_them() {
        for line in include_str!("recorded.jsonl").lines() {
            let Recorded { text, json, error, strict } = serde_json::from_str(line).unwrap();
            match read(text.as_bytes()) {
                Ok(Document { tree, repeated_keys }) => {
                    let expected: serde_json::Value = serde_json::from_str(&json).unwrap();
                    assert_eq!(tree.into_value(), expected, "{text:?}");
                    assert_eq!(repeated_keys.message(), strict, "{text:?}");
                }
                Err(found) => assert_eq!(Some(found), error, "{text:?}"),
            }
        }
    }

    #[test]
    fn values_are_written_as_kube_apiserver_writes_them() {
        #[derive(serde::Deserialize)]
        struct Written {
            json: String,
            yaml: String,
        }
        for line in include_str!("written.jsonl").lines() {
            let Written { json, yaml } = serde_json::from_str(line).unwrap();
            let value = serde_json::from_str(&json).unwrap();
            assert_eq!(String::from_utf8(to_vec(&value)).unwrap(), yaml, "{json}");
        }
    }

    #[test]
    fn fields_are_sorted_by_name() {
        let tree = parse(b"b: 1\na: 2\n10: 3\n9: 4\n").unwrap();
        assert_eq!(tree.into_value().to_string(), r#"{"10":3,"9":4,"a":2,"b":1}"#);
    }

    #[test]
    fn strings_round_trip() {
        let mut source = RandomSource::new(1);
        for _ in 0..1_000 {
            let text = source.text();
            for value in [
                json!(text),
                json!({ "a": { &text: &text, "b": { "c": text } } }),
                json!([[{ &text: [text] }]]),
            ] {
                let written = to_vec(&value);
                let shown = String::from_utf8_lossy(&written);
                assert_eq!(parse(&written).map(Tree::into_value), Ok(value), "{shown}");
            }
        }
    }

    #[test]
    #[ignore = "slow: counts instructions under Valgrind"]
    fn many_keys_are_read_in_time() {
        crate::growth::assert_about_linear(20_000, |size| {
            let text: String = (0..size).map(|number| format!("k{number}: 1\n")).collect();
            assert!(read(text.as_bytes()).unwrap().repeated_keys.lines.is_empty());
        });
    }

    #[test]
    fn content_after_the_document_is_ignored() {
        for text in ["{\"a\": 1} x", "\n[é] {} {}"] {
            assert!(parse(text.as_bytes()).is_ok(), "{text}");
        }
    }

    #[test]
    fn only_a_second_document_with_content_has_a_line() {
        for (text, line) in [
            ("---\na: é\n", None),
            ("a: 1\r\n---\r\n# é\r\n--- # b\r\n...\r\n", None),
            ("a: 1\n\n---\nb: é", Some(3)),
            ("a: 1\n---\n--- [b]", Some(2)),
            ("{a: 1} {b: 2}", Some(1)),
        ] {
            assert_eq!(line_after_first_document(text.as_bytes()), line, "{text}");
        }
    }

    #[test]
    fn utf_16_is_read_after_a_byte_order_mark() {
        let bytes: Vec<_> =
            "\u{feff}a: \u{e4}\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(parse(&bytes).unwrap().into_value(), json!({ "a": "\u{e4}" }));
    }

    /// The second mark indents the first line, so the document ends after it.
    #[test]
    fn a_second_byte_order_mark_takes_a_column_as_in_go_yaml() {
        let read = |marks: &str| parse(format!("{marks}a: 1\nb: 2\n").as_bytes()).unwrap();
        assert_eq!(read("\u{feff}").into_value(), json!({ "a": 1, "b": 2 }));
        assert_eq!(read("\u{feff}\u{feff}").into_value(), json!({ "a": 1 }));
    }

    #[test]
    fn utf_32_and_unmarked_utf_16_have_the_error_of_go_yaml() {
        let utf_32 = "\u{feff}a: b".chars().map(u32::from).flat_map(u32::to_le_bytes).collect();
        let utf_16: Vec<_> = "a: b".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [utf_32, utf_16] {
            let error = parse(&bytes).unwrap_err();
            assert_eq!(error.to_string(), "yaml: control characters are not allowed");
        }
    }

    #[test]
    fn limits_allow_real_documents_and_are_named_in_errors() {
        let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        let aliased = |anchor: &str, times| format!("a: &a {anchor}\nb: [{}]", "*a,".repeat(times));
        for text in [nested(127), aliased("1", 10_000), format!("[{}]", "1,".repeat(300_000))] {
            assert!(parse(text.as_bytes()).is_ok());
        }
        let aliasing = "document contains excessive aliasing";
        for (text, expected) in [
            (nested(128), "exceeded max depth of 127".to_owned()),
            ("[".repeat(1_000_000), "exceeded max depth of 127".to_owned()),
            (aliased(&nested(126), 1), "exceeded max depth of 127".to_owned()),
            (aliased(&format!("[{}]", "1,".repeat(1_000)), 1_000), aliasing.to_owned()),
            (
                aliased(&"x".repeat(100_000), 1_000),
                format!("{aliasing}: aliases expand to more than 32 MiB"),
            ),
        ] {
            assert_eq!(parse(text.as_bytes()).unwrap_err(), format!("yaml: {expected}"));
        }
    }

    #[test]
    fn json_is_yaml_too() {
        assert_eq!(
            parse(br#"{"a":[1,{"b":null}]}"#).unwrap().into_value(),
            json!({"a": [1, {"b": null}]})
        );
    }

    #[test]
    fn values_round_trip() {
        let value = json!({
            "text": "a: b", "number like": "12", "bool like": "yes", "time": "2026-11-30T00:00:00Z",
            "lines": "one\ntwo\n", "no end": "one\ntwo", "empty": "", "spaces": " x ", "quote": "it's",
            "list": [[], {}, ["a", {"b": 1, "c": [true]}]], "null": null, "float": 1.5,
            "long": "word ".repeat(40), "hash": "a #b", "tab": "a\tb", "colon:": "x", "- dash": "- y",
        });
        let text = to_vec(&value);
        let back = parse(&text)
            .unwrap_or_else(|error| panic!("{error}\n{}", String::from_utf8_lossy(&text)));
        assert_eq!(back.into_value(), value);
    }
}
