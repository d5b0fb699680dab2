//! Changes a kubeconfig and keeps its comments, order and spelling.
//!
//! Each change is made twice: to the parsed value, and to the lines. The lines are used only if they
//! parse to that value. Otherwise, as with JSON or flow style, the value is written anew.

use std::ops::Range;

use api::json::Fields as _;
use serde_json::{Value, json};

use super::{CURRENT, LISTS};

const BYTE_ORDER_MARK: &str = "\u{feff}";

#[derive(Debug, thiserror::Error)]
pub(crate) enum TextError {
    #[error(transparent)]
    Encoding(#[from] api::text::EncodingError),
    #[error("line {0}: {1}")]
    Syntax(usize, String),
    #[error("line {0}: the key {1} is repeated")]
    RepeatedKey(usize, String),
    #[error("it is no kubeconfig")]
    OtherKind,
    #[error("{0} is no list of objects")]
    List(&'static str),
    #[error("writing it would change other values")]
    Lossy,
}

pub(super) struct Document {
    value: Value,
    lines: Vec<String>,
    prefix: &'static str,
    line_end: &'static str,
    is_json: bool,
}

impl Document {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, TextError> {
        let text = api::text::decode(bytes)?;
        Ok(Self {
            value: value_of(&text)?,
            lines: text.lines().map(str::to_owned).collect(),
            prefix: if bytes.starts_with(BYTE_ORDER_MARK.as_bytes()) {
                BYTE_ORDER_MARK
            } else {
                ""
            },
            line_end: if text.contains("\r\n") { "\r\n" } else { "\n" },
            is_json: text.trim_start().starts_with('{'),
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.value == json!({})
    }

    pub(super) fn current(&self) -> &str {
        self.value.text(CURRENT)
    }

    pub(super) fn named(&self, list: &str, name: &str) -> Vec<&Value> {
        self.value.items(list).iter().filter(|entry| entry["name"] == name).collect()
    }

    pub(super) fn set(&mut self, key: &str, text: &str) {
        self.value[key] = text.into();
        self.set_line(key, yaml(&text.into()).trim_end());
    }

    pub(super) fn push(&mut self, list: &str, entry: &Value) {
        let (end, indent) = match self.items(list).last() {
            Some(last) => (last.end, indent_of(&self.lines[last.start])),
            None => (self.set_line(list, "") + 1, 0),
        };
        let text = yaml(&json!([entry]));
        self.lines.splice(end..end, text.lines().map(|line| " ".repeat(indent) + line));
        self.value[list] = self.value.items(list).iter().chain([entry]).cloned().collect();
    }

    pub(super) fn remove(&mut self, list: &str, name: &str) {
        let items = self.items(list);
        let Some(Value::Array(entries)) = self.value.get_mut(list) else { return };
        let removed = items.into_iter().zip(&*entries).filter(|(_, entry)| entry["name"] == name);
        for (lines, _) in removed.rev() {
            self.lines.drain(lines);
        }
        entries.retain(|entry| entry["name"] != name);
        if entries.is_empty() {
            self.set_line(list, "[]");
        }
    }

    pub(super) fn into_text(self) -> Result<String, TextError> {
        let anew = if self.is_json { format!("{:#}\n", self.value) } else { yaml(&self.value) };
        let texts = [self.lines.join("\n") + "\n", anew].map(|it| it.replace('\n', self.line_end));
        let right = texts.iter().find(|text| value_of(text).is_ok_and(|read| read == self.value));
        right.map(|text| [self.prefix, text].concat()).ok_or(TextError::Lossy)
    }

    fn line_of(&self, key: &str) -> Option<usize> {
        let is_key = |found: &str| found.trim_end().trim_matches(['"', '\'']) == key;
        self.lines.iter().position(|line| line.split_once(':').is_some_and(|it| is_key(it.0)))
    }

    /// Replaces or adds the line of a top-level key, and returns its index.
    fn set_line(&mut self, key: &str, value: &str) -> usize {
        let at = self.line_of(key).unwrap_or_else(|| {
            self.lines.push(String::new());
            self.lines.len() - 1
        });
        let line = &mut self.lines[at];
        let comment = line.find(" #").map_or("", |start| &line[line[..start].trim_end().len()..]);
        *line = [format!("{key}: {value}").trim_end(), comment].concat();
        at
    }

    /// The lines of each item of a list in block style, without the comments after it.
    fn items(&self, list: &str) -> Vec<Range<usize>> {
        let first = self.line_of(list).map_or(self.lines.len(), |key| key + 1);
        let (mut items, mut dashes) = (Vec::<Range<usize>>::new(), None);
        for (at, line) in self.lines.iter().enumerate().skip(first) {
            let word = line.split_whitespace().next().filter(|word| !word.starts_with('#'));
            let Some(word) = word else { continue };
            let (indent, column) = (indent_of(line), *dashes.get_or_insert(indent_of(line)));
            match items.last_mut() {
                Some(item) if indent > column => item.end = at + 1,
                _ if indent == column && word == "-" => items.push(at..at + 1),
                _ => break,
            }
        }
        items
    }
}

fn indent_of(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

pub(super) fn yaml(value: &Value) -> String {
    String::from_utf8_lossy(&codec::yaml::to_vec(value)).into_owned()
}

/// Rejects a second document and a repeated key, which writing the value would lose.
fn value_of(text: &str) -> Result<Value, TextError> {
    let (tree, repeated) = codec::yaml::read_manifest(text).map_err(|error| {
        let why = error.problem.to_string();
        // That advice is for manifests.
        TextError::Syntax(error.line + 1, why.trim_end_matches(": put --- before it").to_owned())
    })?;
    if let Some(first) = repeated.first() {
        return Err(TextError::RepeatedKey(first.line + 1, first.key.clone()));
    }
    let value = Some(tree.into_value()).filter(|value| !value.is_null()).unwrap_or(json!({}));
    if !value.is_object() || !matches!(value.text("kind"), "" | "Config") {
        return Err(TextError::OtherKind);
    }
    let is_list = |list: &Value| {
        list.as_array().map_or(list.is_null(), |entries| entries.iter().all(Value::is_object))
    };
    match LISTS.into_iter().find(|list| !is_list(&value[list])) {
        Some(list) => Err(TextError::List(list)),
        None => Ok(value),
    }
}
