//! Parses the operations of a JSON patch.

use std::collections::BTreeSet;

use api::decode::Tree;
use api::quote::go_quote;
use serde_json::Value;

use crate::PatchError;
use crate::duplicates::{PROBLEMS_MAX, note, note_duplicates};

/// An operation as sent. Missing fields are detected when it is applied.
#[derive(Debug, Default)]
pub(super) struct Operation {
    pub(super) op: Option<String>,
    pub(super) path: Option<String>,
    pub(super) from: Option<String>,
    pub(super) value: Value,
}

/// A parsed patch with its strict decoding errors.
#[derive(Debug, Default)]
pub(super) struct ParsedPatch {
    pub(super) operations: Vec<Operation>,
    /// Errors in the patch itself.
    pub(super) problems: Vec<String>,
    /// Duplicate fields in added or replaced values that no later operation touches. They are
    /// reported with their paths in the patched document.
    pub(super) in_document: Vec<String>,
}

pub(super) fn read(patch: Tree) -> Result<ParsedPatch, PatchError> {
    let mut read = ParsedPatch::default();
    match patch {
        Tree::Null => {}
        Tree::List(items) => {
            let mut untouched_duplicates: Vec<(String, Vec<String>)> = Vec::new();
            for (index, item) in items.into_iter().enumerate() {
                let mut value = Tree::Null;
                let operation = operation(index, item, &mut value, &mut read.problems)?;
                untouched_duplicates.retain(|(place, _)| !operation.touches(place));

                if matches!(operation.op.as_deref(), Some("add" | "replace")) {
                    let place = operation.path.clone().unwrap_or_default();
                    let mut twice = Vec::new();
                    note_duplicates(&value, &pointer_to_field_path(&place), &mut twice);
                    if !twice.is_empty() && untouched_duplicates.len() < PROBLEMS_MAX {
                        untouched_duplicates.push((place, twice));
                    }
                }

                read.operations.push(Operation { value: value.into_value(), ..operation });
            }

            read.in_document =
                untouched_duplicates.into_iter().flat_map(|(_, twice)| twice).collect();
        }
        other => return Err(mismatch(&other, "value", "[]handlers.jsonPatchOp")),
    }
    Ok(read)
}

impl Operation {
    /// Whether `path` or `from` starts with the pointer `place`.
    fn touches(&self, place: &str) -> bool {
        let pointers = [&self.path, &self.from].into_iter().flatten();
        pointers.into_iter().any(|pointer| pointer.starts_with(place))
    }
}

/// Converts a JSON pointer to a field path: `/a/0/b` to `a[0].b`.
fn pointer_to_field_path(pointer: &str) -> String {
    let mut path = String::new();
    for token in pointer.split('/').skip(1) {
        if token.bytes().all(|byte| byte.is_ascii_digit()) && !token.is_empty() {
            path.push_str(&format!("[{token}]"));
        } else {
            path.push_str(if path.is_empty() { "" } else { "." });
            path.push_str(&token.replace("~1", "/").replace("~0", "~"));
        }
    }
    path
}

fn operation(
    index: usize,
    item: Tree,
    value: &mut Tree,
    problems: &mut Vec<String>,
) -> Result<Operation, PatchError> {
    let members = match item {
        Tree::Object(members) => members,
        Tree::Null => return Ok(Operation::default()),
        other => return Err(mismatch(&other, "value", "handlers.jsonPatchOp")),
    };

    let mut operation = Operation::default();
    let mut seen = BTreeSet::new();
    for (name, tree) in members {
        let path = format!("[{index}].{name}");
        if !matches!(name.as_str(), "op" | "path" | "from" | "value") {
            note(problems, format!("json patch unknown field {}", go_quote(&path)));
            continue;
        }

        if seen.contains(&name) {
            note(problems, format!("json patch duplicate field {}", go_quote(&path)));
        }
        match name.as_str() {
            "op" => operation.op = text(tree, "op")?,
            "path" => operation.path = text(tree, "path")?,
            "from" => operation.from = text(tree, "from")?,
            _ => {
                note_in_value(&tree, &path, problems);
                *value = tree;
            }
        }

        seen.insert(name);
    }
    Ok(operation)
}

fn note_in_value(tree: &Tree, path: &str, problems: &mut Vec<String>) {
    let mut duplicates = Vec::new();
    note_duplicates(tree, path, &mut duplicates);
    for duplicate in duplicates {
        note(problems, format!("json patch {duplicate}"));
    }
}

fn text(tree: Tree, member: &str) -> Result<Option<String>, PatchError> {
    match tree {
        Tree::String(text) => Ok(Some(text)),
        Tree::Null => Ok(None),
        other => Err(mismatch(&other, &format!("struct field jsonPatchOp.{member}"), "string")),
    }
}

fn mismatch(found: &Tree, place: &str, expected: &str) -> PatchError {
    PatchError::BadRequest(format!(
        "error decoding patch: json: cannot unmarshal {} into Go {place} of type {expected}",
        found.kind()
    ))
}
