//! The line number of each field of a document.

use std::collections::BTreeMap;

use super::node::{self, Node, NodeContent, NodeId};

/// The lines of a value and of its children. An alias is a leaf: its content is not included.
#[derive(Debug, Default)]
pub struct Outline {
    /// The line of the value's key, or of the value itself if it has no key. Starts at 0.
    pub line: usize,
    fields: BTreeMap<String, Self>,
    items: Vec<Self>,
}

impl Outline {
    /// The outline of YAML or JSON; `None` if it cannot be parsed.
    pub fn of(text: &str) -> Option<Self> {
        let nodes = node::parse(text).ok()?.all;
        Some(Self::of_node(&nodes, 0, nodes.first()?.line))
    }

    fn of_node(nodes: &[Node], id: NodeId, line: usize) -> Self {
        let leaf = Self { line, ..Self::default() };
        match &nodes[id].content {
            NodeContent::Scalar(_) | NodeContent::Alias { .. } => leaf,
            NodeContent::Sequence(items) => {
                let items = items.iter().map(|item| Self::of_node(nodes, *item, nodes[*item].line));
                Self { items: items.collect(), ..leaf }
            }
            NodeContent::Mapping(children) => {
                let fields = children.as_chunks().0.iter().filter_map(|&[key, value]| {
                    let NodeContent::Scalar(name) = &nodes[key].content else { return None };
                    Some((name.typed().ok()?.name()?, Self::of_node(nodes, value, nodes[key].line)))
                });
                Self { fields: fields.collect(), ..leaf }
            }
        }
    }

    /// The outline of `items[index]` in a List object.
    pub fn list_item(&self, index: usize) -> Option<&Self> {
        self.fields.get("items")?.items.get(index)
    }

    /// The value at a path such as `spec.ports[0].name` or `data[a.b]`, or its nearest ancestor if
    /// it is missing.
    pub fn nearest(&self, path: &str) -> &Self {
        let path = path.strip_prefix('.').unwrap_or(path);
        let step = match path.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            Some((key, rest)) => {
                let item = key.parse().ok().and_then(|index: usize| self.items.get(index));
                item.or_else(|| self.fields.get(key)).map(|inner| (inner, rest))
            }
            // A name may contain dots, as the label `app.kubernetes.io/name` does beside `app`. So
            // take the longest prefix of the path that is a name.
            None => (path.match_indices(['.', '[']).map(|(at, _)| at).take(64).chain([path.len()]))
                .filter_map(|at| Some((self.fields.get(&path[..at])?, &path[at..])))
                .last(),
        };
        step.map_or(self, |(inner, rest)| inner.nearest(rest))
    }
}
