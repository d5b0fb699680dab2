//! Converts YAML nodes to a JSON tree, expanding aliases and merge keys within limits.

use std::collections::BTreeMap;

use api::decode::Tree;

use super::errors::{Error, Problem};
use super::limits;
use super::node::{Node, NodeContent, NodeId};
use super::resolve::TypedScalar;

/// A key that was set twice in one mapping.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepeatedKey {
    /// The line of the second value, starting at 0.
    pub line: usize,
    /// The key, formatted as by Go's `%#v`.
    pub key: String,
    /// Whether either value came from a merge key (`<<`), whose fields are meant to be overridden.
    pub is_merged: bool,
    /// Whether the second value is not null. If it is, the key may be a value that lacks its own
    /// key, as in `{password:text}`.
    pub has_value: bool,
}

/// The tree of a document, and its duplicate keys.
pub(super) fn expand(nodes: &[Node]) -> Result<(Tree, Vec<RepeatedKey>), Error> {
    if nodes.is_empty() {
        return Ok((Tree::Null, Vec::new()));
    }
    let mut expansion = Expansion { nodes, ..Expansion::default() };
    let tree = expansion.value(0, 0)?;
    Ok((tree, expansion.repeated))
}

/// The fields of a mapping, keyed by name and by whether the YAML key was a string, because `1` and
/// `"1"` are different keys in YAML.
type MappingEntries = BTreeMap<(String, bool), MappingEntry>;

struct MappingEntry {
    value: Tree,
    is_merged: bool,
}

#[derive(Default)]
struct Expansion<'n> {
    nodes: &'n [Node],
    repeated: Vec<RepeatedKey>,
    /// The aliases that are being followed.
    following: Vec<NodeId>,
    visited: usize,
    aliased: usize,
    aliased_bytes: usize,
}

impl Expansion<'_> {
    fn value(&mut self, id: NodeId, depth: usize) -> Result<Tree, Error> {
        let Node { line, content } = &self.nodes[id];
        self.count(id, depth)?;
        match content {
            NodeContent::Scalar(scalar) => {
                scalar.typed().and_then(TypedScalar::into_tree).map_err(|problem| problem.at(*line))
            }
            NodeContent::Sequence(items) => {
                let items = items.iter().map(|item| self.value(*item, depth + 1));
                items.collect::<Result<_, _>>().map(Tree::List)
            }
            NodeContent::Mapping(children) => {
                let mut fields = MappingEntries::new();
                self.add_entries(&mut fields, children, depth + 1, false)?;
                let mut object: Vec<_> =
                    fields.into_iter().map(|((name, _), field)| (name, field.value)).collect();
                object.dedup_by(|later, earlier| later.0 == earlier.0);
                Ok(Tree::Object(object))
            }
            NodeContent::Alias { name, target } => {
                self.follow(id, name, |this| this.value(*target, depth))
            }
        }
    }

    /// Adds a mapping's entries in order. The last value of a key wins, even if it was merged in.
    fn add_entries(
        &mut self,
        fields: &mut MappingEntries,
        children: &[NodeId],
        depth: usize,
        is_merged: bool,
    ) -> Result<(), Error> {
        for &[key, value] in children.as_chunks().0 {
            if matches!(&self.nodes[key].content, NodeContent::Scalar(key) if key.is_merge_key()) {
                match &self.nodes[value].content {
                    // In a list of mappings to merge, earlier ones take precedence.
                    NodeContent::Sequence(list) => {
                        list.iter().rev().try_for_each(|item| self.merge(fields, *item, depth))?;
                    }
                    _ => self.merge(fields, value, depth)?,
                }
                continue;
            }

            let line = self.nodes[value].line;
            let key_line = self.nodes[key].line;
            let key = self.key(key, depth)?;
            let value = self.value(value, depth)?;

            let Some(name) = key.name() else {
                return Err(unsupported_key(&key, &value).at(key_line));
            };
            let is_text = matches!(key, TypedScalar::Text(_));
            let has_value = value != Tree::Null;
            if let Some(before) = fields.insert((name, is_text), MappingEntry { value, is_merged })
            {
                let is_merged = is_merged || before.is_merged;
                self.repeated.push(RepeatedKey {
                    line,
                    key: key.go_syntax(),
                    is_merged,
                    has_value,
                });
            }
        }
        Ok(())
    }

    fn merge(
        &mut self,
        fields: &mut MappingEntries,
        id: NodeId,
        depth: usize,
    ) -> Result<(), Error> {
        self.count(id, depth - 1)?;
        match &self.nodes[id].content {
            NodeContent::Mapping(children) => self.add_entries(fields, children, depth, true),
            NodeContent::Alias { name, target } => {
                self.follow(id, name, |this| this.merge(fields, *target, depth))
            }
            _ => Err(Problem::Merge.at(self.nodes[id].line)),
        }
    }

    fn key(&mut self, id: NodeId, depth: usize) -> Result<TypedScalar, Error> {
        let Node { line, content } = &self.nodes[id];
        self.count(id, 0)?;
        match content {
            NodeContent::Scalar(scalar) => scalar.typed().map_err(|problem| problem.at(*line)),
            NodeContent::Alias { name, target } => {
                self.follow(id, name, |this| this.key(*target, depth))
            }
            _ => Err(Problem::CollectionAsKey(go_syntax(&self.value(id, depth)?)).at(*line)),
        }
    }

    fn follow<T>(
        &mut self,
        alias: NodeId,
        name: &str,
        target: impl FnOnce(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let line = self.nodes[alias].line;
        if self.following.contains(&alias) {
            return Err(Problem::Recursive(name.to_owned()).at(line));
        }
        // Aliases in merge keys recurse without deepening the tree, so they need their own limit.
        if self.following.len() >= limits::DEPTH_MAX {
            return Err(Problem::TooDeep.at(line));
        }

        self.following.push(alias);
        let result = target(self);
        self.following.pop();
        result
    }

    /// Counts a node against the limits; `depth` is the number of collections around it.
    fn count(&mut self, id: NodeId, depth: usize) -> Result<(), Error> {
        let Node { line, content } = &self.nodes[id];
        self.visited += 1;
        if !self.following.is_empty() {
            self.aliased += 1;
            if let NodeContent::Scalar(scalar) = content {
                self.aliased_bytes += scalar.text.len();
            }
        }

        let is_collection = matches!(content, NodeContent::Sequence(_) | NodeContent::Mapping(_));
        let problem = if is_collection && depth >= limits::DEPTH_MAX {
            Problem::TooDeep
        } else if limits::is_excessive_aliasing(self.aliased, self.visited) {
            Problem::ExcessiveAliasing
        } else if self.aliased_bytes > limits::ALIASED_BYTES_MAX {
            Problem::AliasesTooLarge
        } else {
            return Ok(());
        };
        Err(problem.at(*line))
    }
}

fn unsupported_key(key: &TypedScalar, value: &Tree) -> Problem {
    let go_type = if *key == TypedScalar::Null { "%!s(<nil>)" } else { "uint64" };
    let value = if *value == Tree::Null { "<nil>".to_owned() } else { go_syntax(value) };
    Problem::UnsupportedKey { go_type, key: key.go_syntax(), value }
}

/// Formats a value as Go's `%#v` does. Users usually see this output when an unrendered template
/// such as `{{ name }}` is parsed as a mapping key.
fn go_syntax(tree: &Tree) -> String {
    let quote = api::quote::go_quote;
    match tree {
        Tree::Null => "interface {}(nil)".to_owned(),
        Tree::Bool(value) => value.to_string(),
        Tree::Number(number) => number.to_string(),
        Tree::String(text) => quote(text),
        Tree::List(items) => {
            format!(
                "[]interface {{}}{{{}}}",
                items.iter().map(go_syntax).collect::<Vec<_>>().join(", ")
            )
        }
        Tree::Object(fields) => {
            let fields =
                fields.iter().map(|(name, value)| format!("{}:{}", quote(name), go_syntax(value)));
            format!(
                "map[interface {{}}]interface {{}}{{{}}}",
                fields.collect::<Vec<_>>().join(", ")
            )
        }
    }
}
