//! Splits a file into documents: YAML separated by `---`, or a sequence of JSON values.
//!
//! No error quotes text that may be a value, because it may be a Secret's.

use std::borrow::Cow;

use api::decode::Tree;
use api::loggable::may_hold_password;
use api::text::{self, EncodingError};
use memchr::memmem;

use super::objects;
use codec::yaml::{self, Outline};

const INVALID_SEPARATOR: &str = "invalid Yaml document separator: only a comment may follow ---";

/// A file's text.
pub struct Text<'b> {
    text: Cow<'b, str>,
    /// Invalid bytes are harmless if they are only in comments. An unsupported encoding leaves
    /// `text` empty.
    encoding_error: Option<EncodingError>,
}

/// A part of a file that can be parsed on its own.
pub struct Section<'t> {
    text: &'t Text<'t>,
    /// The number of its first line and its text, or an error between documents.
    chunk: Result<(usize, &'t str), Remark>,
}

/// A document of a file.
#[derive(Debug, Clone, PartialEq)]
pub struct Document<'t> {
    /// The line of the file where the document starts, counted from 1.
    pub line: usize,
    /// The document's text, starting at that line.
    pub source: &'t str,
    /// The parsed document, or its parse error.
    pub content: Result<Tree, Remark>,
    /// The duplicate keys of a YAML document. For JSON, duplicate keys stay in the tree instead.
    pub repeated_keys: Vec<Remark>,
}

/// An error message with its line in the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remark {
    /// The line number, counted from 1.
    pub line: usize,
    /// The error message.
    pub message: String,
}

impl<'t> Document<'t> {
    fn new(line: usize, source: &'t str, content: Result<Tree, Remark>) -> Self {
        Self { line, source, content, repeated_keys: Vec::new() }
    }

    /// Returns a function that finds the line of each field, relative to the document's first line.
    /// The function parses the text again.
    pub fn outline(&self) -> impl FnOnce() -> Option<Outline> + use<'t> {
        let source = self.source;
        move || Outline::of(source)
    }
}

impl<'b> Text<'b> {
    /// Decodes a file's content.
    pub fn new(bytes: &'b [u8]) -> Self {
        let (text, encoding_error) = match text::decode(bytes) {
            Ok(text) => (text, None),
            Err(error) => (text::decode_lossy(bytes).unwrap_or_default(), Some(error)),
        };
        let mut text = text::with_line_feeds(text);
        // Like kubectl, add a final newline, so that a block scalar at the end keeps its newline.
        if !text.ends_with('\n') {
            text.to_mut().push('\n');
        }
        Self { text, encoding_error }
    }

    /// Whether the file's text contains `word`.
    pub fn contains(&self, word: &str) -> bool {
        self.text.contains(word)
    }

    /// Whether the file's encoding is not supported, so that nothing is known of its text.
    pub fn has_unsupported_encoding(&self) -> bool {
        self.unsupported_encoding().is_some()
    }

    /// Parses the documents. Empty documents are skipped, and so is `null`, which a disabled
    /// template renders.
    pub fn documents(&self) -> impl Iterator<Item = Document<'_>> {
        self.documents_where(|_| true)
    }

    /// Like `documents`, but skips the documents whose text is not wanted, without parsing them. A
    /// sequence of JSON values is skipped only as a whole.
    pub fn documents_where(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> impl Iterator<Item = Document<'_>> {
        let sections = self.sections().into_iter();
        let wanted =
            sections.filter(move |it| it.chunk.as_ref().map_or(true, |(_, it)| is_wanted(it)));
        wanted.flat_map(|section| section.documents())
    }

    /// Splits the text at its document separators, without parsing it.
    pub fn sections(&self) -> Vec<Section<'_>> {
        let chunks = chunks(&self.text).into_iter().chain(self.unsupported_encoding().map(Err));
        chunks.map(|chunk| Section { text: self, chunk }).collect()
    }

    /// The error for the whole file, if its encoding is not supported.
    fn unsupported_encoding(&self) -> Option<Remark> {
        let Some(error @ EncodingError::Unsupported(_)) = &self.encoding_error else { return None };
        Some(Remark { line: 1, message: error.to_string() })
    }

    /// Turns a document into an error if a key or value has bytes that could not be decoded.
    /// kubectl would silently replace them with U+FFFD.
    fn reject_undecodable_values<'t>(&self, mut document: Document<'t>) -> Document<'t> {
        if let Some(EncodingError::Invalid { encoding, .. }) = &self.encoding_error
            && let Some(at) = document.source.find(char::REPLACEMENT_CHARACTER)
            && document.content.as_ref().map_or(true, has_replacement_character)
        {
            let line = document.line + newlines(&document.source[..at]);
            let message = format!("invalid {encoding}: save the file as UTF-8");
            document.content = Err(Remark { line, message });
        }
        document
    }
}

impl<'t> Section<'t> {
    /// The length of its text.
    pub fn bytes(&self) -> usize {
        self.chunk.as_ref().map_or(0, |(_, text)| text.len())
    }

    /// Parses the section, as [`Text::documents`] does.
    pub fn documents(&self) -> Vec<Document<'t>> {
        let documents = match &self.chunk {
            Ok((line, chunk)) => documents(*line, chunk),
            Err(error) => vec![Document::new(error.line, "", Err(error.clone()))],
        };
        let documents = documents.into_iter().filter(|it| it.content != Ok(Tree::Null));
        documents.map(|it| self.text.reject_undecodable_values(it)).collect()
    }
}

fn has_replacement_character(tree: &Tree) -> bool {
    let has = |text: &str| text.contains(char::REPLACEMENT_CHARACTER);
    match tree {
        Tree::String(text) => has(text),
        Tree::List(items) => items.iter().any(has_replacement_character),
        Tree::Object(fields) => {
            fields.iter().any(|(name, value)| has(name) || has_replacement_character(value))
        }
        Tree::Null | Tree::Bool(_) | Tree::Number(_) => false,
    }
}

fn newlines(text: &str) -> usize {
    memchr::memchr_iter(b'\n', text.as_bytes()).count()
}

/// Splits the text at document separators, and returns each chunk with the number of its first
/// line. As in kubectl, every line that begins with `---` is a separator, and only a comment may
/// follow on that line.
fn chunks(text: &str) -> Vec<Result<(usize, &str), Remark>> {
    let mut chunks = Vec::new();
    let mut start = 0;
    let mut start_line = 1;
    for at in memmem::find_iter(text.as_bytes(), "---") {
        if at > 0 && !text[..at].ends_with('\n') {
            continue;
        }
        let chunk = &text[start..at];
        chunks.push(Ok((start_line, chunk)));

        let number = start_line + newlines(chunk);
        let line = text[at..].split_inclusive('\n').next().unwrap_or_default();
        let rest = line["---".len()..].trim();
        if !rest.is_empty() && !rest.starts_with('#') {
            chunks.push(Err(Remark { line: number, message: INVALID_SEPARATOR.to_owned() }));
        }
        start = at + line.len();
        start_line = number + 1;
    }
    chunks.push(Ok((start_line, &text[start..])));
    chunks
}

/// Parses a chunk, which holds one YAML document or a sequence of JSON values.
fn documents(first_line: usize, chunk: &str) -> Vec<Document<'_>> {
    // In concatenated files, a byte order mark can appear at the start of any chunk.
    let chunk = chunk.trim_start_matches('\u{feff}');

    let is_blank = |line: &&str| matches!(line.trim_start().chars().next(), None | Some('#'));
    let skipped: usize = chunk.split_inclusive('\n').take_while(is_blank).map(str::len).sum();
    let line = first_line + newlines(&chunk[..skipped]);
    let source = &chunk[skipped..];

    if source.is_empty() {
        return Vec::new();
    }
    if source.trim_start().starts_with('{')
        && let Some(documents) = json_documents(line, source)
    {
        return documents;
    }
    vec![yaml_document(line, source)]
}

fn yaml_document(line: usize, source: &str) -> Document<'_> {
    match yaml::read_manifest(source) {
        Ok((tree, repeated)) => {
            let hides_keys = !repeated.is_empty() && has_faulty_secret(&tree);
            let shows = |key: &str| !hides_keys && !may_hold_password(key);
            let written_twice = repeated.into_iter().filter(|key| !key.is_merged);
            let repeated_keys = written_twice.map(|repeated| Remark {
                line: line + repeated.line,
                message: match repeated.has_value && shows(&repeated.key) {
                    true => format!("key {} already set in map", repeated.key),
                    false => "key already set in map".to_owned(),
                },
            });
            Document {
                repeated_keys: repeated_keys.collect(),
                ..Document::new(line, source, Ok(tree))
            }
        }
        Err(error) => {
            // An unclosed bracket or quote is reported after the last line, so limit the line
            // number to the document.
            let within = error.line.min(newlines(source.trim_end()));
            let message = yaml::describe_yaml_error(&error, source, line);
            let remark = Remark { line: line + within, message };
            Document::new(line, source, Err(remark))
        }
    }
}

/// Whether the document has a Secret in which a part of a value may have become a key.
fn has_faulty_secret(tree: &Tree) -> bool {
    let mut objects = objects::of(tree.clone()).into_iter();
    objects.any(|object| !kinds::secret_data::faults(&object.tree).is_empty())
}

/// Parses a sequence of JSON values. Returns `None` if the text may be YAML instead, as when the
/// first value is not valid JSON.
fn json_documents(first_line: usize, text: &str) -> Option<Vec<Document<'_>>> {
    let mut documents = Vec::new();
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Tree>();
    let mut start = 0;
    let mut counted = 0;
    let mut line = first_line;

    loop {
        start = text.len() - text[start..].trim_start().len();
        line += newlines(&text[counted..start]);
        counted = start;
        match values.next() {
            None => return Some(documents),
            Some(Ok(mut tree)) => {
                round_trip_floats(&mut tree);
                documents.push(Document::new(line, &text[start..values.byte_offset()], Ok(tree)));
            }
            // A single value that is followed by a comment is valid YAML.
            Some(Err(_)) if documents.len() <= 1 && !text[start..].starts_with('{') => return None,
            Some(Err(_)) if documents.is_empty() => return None,
            Some(Err(error)) => {
                let message = error.to_string();
                let message = message.split(" at line ").next().unwrap_or_default();
                let remark = Remark {
                    line: first_line + error.line() - 1,
                    message: format!("json: {message}"),
                };
                documents.push(Document::new(line, "", Err(remark)));
                return Some(documents);
            }
        }
        start = values.byte_offset();
    }
}

/// kubectl decodes a file and encodes it again, so the server gets `2` where the file has `2.0`.
fn round_trip_floats(tree: &mut Tree) {
    match tree {
        Tree::Number(number) if number.is_f64() => {
            if let Some(sent) = number.as_f64().and_then(codec::json::round_trip) {
                *number = sent;
            }
        }
        Tree::List(items) => items.iter_mut().for_each(round_trip_floats),
        Tree::Object(fields) => {
            for (_, value) in fields {
                round_trip_floats(value);
            }
        }
        Tree::Null | Tree::Bool(_) | Tree::Number(_) | Tree::String(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The line and the value of each document, or the line and the message of its error.
    fn read(bytes: impl AsRef<[u8]>) -> Vec<(usize, Value)> {
        let value = |document: Document<'_>| match document.content {
            Ok(tree) => (document.line, tree.into_value()),
            Err(Remark { line, message }) => (line, message.into()),
        };
        Text::new(bytes.as_ref()).documents().map(value).collect()
    }

    #[test]
    fn documents_start_where_their_first_line_is() {
        let text =
            "\u{feff}# about\n\na: 1\n---\n# none\n---#\nb: |\n  --- no\n--- # c\nc: 3\n...\n";
        assert_eq!(
            read(text),
            [(3, json!({"a": 1})), (7, json!({"b": "--- no\n"})), (10, json!({"c": 3}))]
        );
    }

    #[test]
    fn a_separator_with_more_than_a_comment_is_rejected_as_by_kubectl() {
        let invalid = json!(INVALID_SEPARATOR);
        assert_eq!(
            read("--- {a: 1}\nb: 2\n----\n"),
            [(1, invalid.clone()), (2, json!({"b": 2})), (3, invalid)]
        );
    }

    #[test]
    fn text_after_the_end_of_a_document_is_an_error() {
        let lost =
            "yaml: text follows the end of the document, and would be lost: put --- before it";
        assert_eq!(read("a: 1\n...\nb: 2\n"), [(3, json!(lost))]);
        assert_eq!(read("  a: 1\nb: 2\n"), [(2, json!(lost))]);
    }

    #[test]
    fn the_last_block_scalar_ends_with_a_line_break_as_for_kubectl() {
        assert_eq!(read("a: |\n  b"), [(1, json!({"a": "b\n"}))]);
    }

    #[test]
    fn json_values_follow_each_other() {
        assert_eq!(
            read("{\"a\": 1}\n\n{\n\"b\": 2}{\"c\": 3}\n---\n{\"d\": 4} # four\n"),
            [
                (1, json!({"a": 1})),
                (3, json!({"b": 2})),
                (4, json!({"c": 3})),
                (6, json!({"d": 4}))
            ]
        );
    }

    #[test]
    fn whole_numbers_in_json_are_integers_as_for_kubectl() {
        assert_eq!(
            read(r#"{"a": [2.0, 1e3, -4.00, 2.5, 1e30], "b": {"c": 9007199254740993}}"#),
            [(1, json!({"a": [2, 1000, -4, 2.5, 1e30], "b": {"c": 9_007_199_254_740_993_i64}}))]
        );
    }

    #[test]
    fn files_read_the_same_however_they_were_saved() {
        let text = "a: \u{e4}\n---\nb: |\n  \u{1f600}\n";
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for saved in [
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            text.replace('\n', "\r").into_bytes(),
            format!("\u{feff}{marked}").into_bytes(),
            text.replace("b:", "\u{feff}b:").into_bytes(),
            marked.replace("b:", "\u{feff}b:").encode_utf16().flat_map(u16::to_le_bytes).collect(),
            [text.as_bytes(), b"# Z\xfcrich\n"].concat(),
        ] {
            assert_eq!(read(&saved), read(text), "{saved:?}");
        }
    }

    #[test]
    fn an_unsupported_encoding_is_one_error_for_the_whole_file() {
        let text = "a: 1\n---\nb: 2\n";
        let utf_16: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let utf_32 = text.chars().map(u32::from).flat_map(u32::to_le_bytes).collect();
        for (saved, name) in [(utf_16, "UTF-16 without a byte order mark"), (utf_32, "UTF-32")] {
            let expected = format!("{name} is not supported: save the file as UTF-8");
            assert_eq!(read(&saved), [(1, json!(expected))]);
        }
    }

    #[test]
    fn a_tab_is_named_with_its_line_in_the_file() {
        let (_, message) = read("a: 1\n---\n# note\nb:\n\tc: 2\n").pop().unwrap();
        assert!(
            message.to_string().contains("(line 5 has a tab in place of a space)"),
            "{message}"
        );
    }

    #[test]
    fn empty_input_has_no_documents() {
        for text in ["", "\n\n", "---\n---\n# only this\n", "null\n"] {
            assert_eq!(read(text), [], "{text:?}");
        }
    }

    #[test]
    fn parse_errors_have_a_line_and_other_documents_are_still_read() {
        let unclosed = json!("yaml: did not find expected ',' or ']'");
        assert_eq!(
            read("a: 1\n---\nb: [1\nc: 2\n---\nd: 4\n"),
            [(1, json!({"a": 1})), (4, unclosed), (6, json!({"d": 4}))]
        );
        assert_eq!(read("{\"a\": 1}\n{\"b\": }\n")[1], (2, json!("json: expected value")));
        assert_eq!(read(b"a: 1\nb: \xff\n"), [(2, json!("invalid UTF-8: save the file as UTF-8"))]);
    }

    #[test]
    fn a_key_may_override_a_merged_key_but_not_be_duplicated() {
        let text = Text::new(b"a: &a {x: 1}\nb:\n  <<: *a\n  x: 2\n  z: 3\n  z: 4\n");
        let message = "key \"z\" already set in map".to_owned();
        assert_eq!(text.documents().next().unwrap().repeated_keys, [Remark { line: 6, message }]);
    }
}
