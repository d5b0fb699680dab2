//! Changes a kubeconfig and keeps its comments, order and spelling.
//!
//! Each change is made twice: to the parsed value, and to the lines. The lines are used only if
//! they parse to that value. Otherwise, as with JSON, the value is serialized again, below the
//! file's comment lines.
//!
//! Line endings and a UTF-8 byte order mark stay. UTF-16 becomes UTF-8.

use std::ops::Range;

use api::json::Fields as _;
use serde_json::{Value, json};

pub(super) const CLUSTERS: &str = "clusters";
pub(super) const CONTEXTS: &str = "contexts";
pub(super) const USERS: &str = "users";
pub(super) const LISTS: [&str; 3] = [CLUSTERS, CONTEXTS, USERS];
pub(super) const CURRENT: &str = "current-context";

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Why a kubeconfig cannot be read or changed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum KubeconfigTextError {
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

/// A kubeconfig that is being changed.
#[derive(Clone)]
pub struct KubeconfigText {
    value: Value,
    /// The lines of the file, each with its line ending.
    lines: Vec<String>,
    prefix: &'static str,
    suffix: String,
    line_end: &'static str,
    is_json: bool,
}

impl KubeconfigText {
    /// Parses the content of a file.
    pub fn parse(bytes: &[u8]) -> Result<Self, KubeconfigTextError> {
        let text = api::text::decode(bytes)?;
        let (text, suffix) = split_suffix(&text);
        let mut lines: Vec<_> = text.split_inclusive('\n').map(str::to_owned).collect();
        let is_windows = lines.first().is_some_and(|line| line.ends_with("\r\n"));
        let line_end = if is_windows { "\r\n" } else { "\n" };
        if let Some(last) = lines.last_mut().filter(|last| !last.ends_with('\n')) {
            last.push_str(line_end);
        }
        Ok(Self {
            value: value_of(text)?,
            suffix: suffix.to_owned(),
            lines,
            prefix: if bytes.starts_with(BYTE_ORDER_MARK.as_bytes()) {
                BYTE_ORDER_MARK
            } else {
                ""
            },
            line_end,
            is_json: text.trim_start().starts_with('{'),
        })
    }

    /// The parsed kubeconfig, with all changes so far.
    pub fn value(&self) -> &Value {
        &self.value
    }

    /// Whether the kubeconfig has no keys.
    pub fn is_empty(&self) -> bool {
        self.value == json!({})
    }

    /// The name of the current context.
    pub fn current(&self) -> &str {
        self.value.text(CURRENT)
    }

    /// The entries with this name in `clusters`, `contexts` or `users`.
    pub fn named(&self, list: &str, name: &str) -> Vec<&Value> {
        self.value.items(list).iter().filter(|entry| entry["name"] == name).collect()
    }

    /// Sets a top-level key.
    pub fn set(&mut self, key: &str, text: &str) {
        self.value[key] = text.into();
        self.set_line(key, yaml(&text.into()).trim_end());
    }

    /// Adds an entry to a list, and removes a different one of the same name.
    pub fn put(&mut self, list: &str, entry: &Value) {
        let name = entry.text("name");
        if self.named(list, name).first() != Some(&entry) {
            self.remove(list, name);
            self.push(list, entry);
        }
    }

    fn push(&mut self, list: &str, entry: &Value) {
        let (end, indent) = match self.block_items(list).last() {
            Some(last) => (last.end, indent_of(&self.lines[last.start])),
            None => (self.set_line(list, "") + 1, 0),
        };
        // An indented comment belongs to the entry above it.
        let is_inside = |line: &&String| is_blank_or_comment(line) && indent_of(line) > indent;
        let end = end + self.lines[end..].iter().take_while(is_inside).count();
        self.insert(end, indent, &json!([entry]));
        self.value[list] = self.value.items(list).iter().chain([entry]).cloned().collect();
    }

    pub(super) fn remove(&mut self, list: &str, name: &str) {
        if self.named(list, name).is_empty() {
            return;
        }
        let items = self.block_items(list);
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

    /// The new content of the file.
    pub fn into_text(self) -> Result<String, KubeconfigTextError> {
        let anew = if self.is_json { format!("{:#}\n", self.value) } else { yaml(&self.value) };
        let lines = self.lines.iter().flat_map(|line| line.split(['\r', '\n']));
        let comments = lines.map(str::trim).filter(|line| line.starts_with('#'));
        let anew = comments.chain([anew.as_str()]).collect::<Vec<_>>().join("\n");
        let texts = [self.lines.concat(), anew.replace('\n', self.line_end)];
        let right = texts.iter().find(|text| value_of(text).is_ok_and(|read| read == self.value));
        right
            .map(|text| [self.prefix, text, &self.suffix].concat())
            .ok_or(KubeconfigTextError::Lossy)
    }

    fn line_of(&self, key: &str) -> Option<usize> {
        let is_key = |found: &str| found.trim_end().trim_matches(['"', '\'']) == key;
        self.lines.iter().position(|line| line.split_once(':').is_some_and(|it| is_key(it.0)))
    }

    /// Replaces or adds a top-level key, keeps its comments, and returns the index of its line.
    fn set_line(&mut self, key: &str, value: &str) -> usize {
        let at = self.line_of(key).unwrap_or_else(|| {
            self.lines.push(self.line_end.to_owned());
            self.lines.len() - 1
        });
        let line = &mut self.lines[at];
        *line = [format!("{key}: {value}").trim_end(), after_value(line)].concat();
        let goes_on = |line: &&String| is_blank_or_comment(line) || line.starts_with([' ', ']']);
        let end = at + 1 + self.lines[at + 1..].iter().take_while(goes_on).count();
        self.lines.extract_if(at + 1..end, |line| !is_blank_or_comment(line)).for_each(drop);
        at
    }

    fn insert(&mut self, at: usize, indent: usize, value: &Value) {
        let text = yaml(value);
        let line_end = self.line_end;
        self.lines.splice(at..at, text.lines().map(|line| " ".repeat(indent) + line + line_end));
    }

    /// Like [`Self::items`], but first rewrites the list in block style if it is in another style.
    fn block_items(&mut self, list: &str) -> Vec<Range<usize>> {
        if self.items(list).is_empty() && !self.value.items(list).is_empty() {
            let at = self.set_line(list, "") + 1;
            let entries = self.value[list].clone();
            self.insert(at, 0, &entries);
        }
        self.items(list)
    }

    /// The lines of each item of a list in block style, without the comments after it.
    fn items(&self, list: &str) -> Vec<Range<usize>> {
        let first = self.line_of(list).map_or(self.lines.len(), |key| key + 1);
        let mut items = Vec::<Range<usize>>::new();
        let mut dashes = None;
        for (at, line) in self.lines.iter().enumerate().skip(first) {
            let word = line.split_whitespace().next().filter(|word| !word.starts_with('#'));
            let Some(word) = word else { continue };
            let indent = indent_of(line);
            let column = *dashes.get_or_insert(indent_of(line));
            match items.last_mut() {
                Some(item) if indent > column => item.end = at + 1,
                _ if indent == column && word == "-" => items.push(at..at + 1),
                _ => break,
            }
        }
        items
    }
}

/// Whether a line is empty or a comment.
fn is_blank_or_comment(line: &str) -> bool {
    line.trim_start().chars().next().is_none_or(|first| first == '#')
}

/// The part of a line after its value: whitespace, any comment, and the line ending.
fn after_value(line: &str) -> &str {
    let mut befores = line.match_indices('#').map(|(at, _)| &line[..at]);
    let before = befores.find(|before| {
        let is_closed = |quote: char| before.matches(quote).count().is_multiple_of(2);
        before.ends_with([' ', '\t']) && is_closed('"') && is_closed('\'')
    });
    &line[before.unwrap_or(line).trim_end().len()..]
}

fn indent_of(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

pub(super) fn yaml(value: &Value) -> String {
    String::from_utf8_lossy(&codec::yaml::to_vec(value)).into_owned()
}

/// Splits off a second document that has only comments.
fn split_suffix(text: &str) -> (&str, &str) {
    let is_empty = |(first, rest): &(&str, &str)| {
        !rest.starts_with('#')
            && rest.split(['\r', '\n']).all(is_blank_or_comment)
            && value_of(first).is_ok_and(|value| value != json!({}))
    };
    let first = text.rsplit_once("\n---").filter(is_empty);
    text.split_at(first.map_or(text.len(), |(first, _)| first.len() + 1))
}

/// Rejects a second document and a repeated key, which writing the value would lose.
fn value_of(text: &str) -> Result<Value, KubeconfigTextError> {
    let (tree, repeated) = codec::yaml::read_manifest(text).map_err(|error| {
        let why = codec::yaml::describe_yaml_error(&error, text, 1);
        // The advice to add `---` applies only to manifests.
        KubeconfigTextError::Syntax(
            error.line + 1,
            why.trim_end_matches(": put --- before it").to_owned(),
        )
    })?;
    if let Some(first) = repeated.iter().find(|key| !key.is_merged) {
        return Err(KubeconfigTextError::RepeatedKey(first.line + 1, first.key.clone()));
    }
    let value = Some(tree.into_value()).filter(|value| !value.is_null()).unwrap_or(json!({}));
    if !value.is_object() || !matches!(value.text("kind"), "" | "Config") {
        return Err(KubeconfigTextError::OtherKind);
    }
    let is_list = |list: &Value| {
        list.as_array().map_or(list.is_null(), |entries| entries.iter().all(Value::is_object))
    };
    match LISTS.into_iter().find(|list| !is_list(&value[list])) {
        Some(list) => Err(KubeconfigTextError::List(list)),
        None => Ok(value),
    }
}
