//! Taking away what the schema does not know.

use std::collections::BTreeSet;

use api::meta::ObjectMeta;
use api::schema::Described;
use serde_json::{Map, Value};
use validation::field::clipped;

use super::node::{Additional, Node};

/// What every object has, whatever its schema says.
const META: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// So many of the members that are taken away are named.
const NOTED_MAX: usize = 1_000;

/// Prunes an object of its own, or a value that only has its schema.
pub(crate) fn prune(node: &Node, value: &mut Value, is_object: bool) -> Vec<String> {
    let mut pruner = Pruner { path: String::new(), pruned: Vec::new() };
    pruner.value(Some(node), value, Scope { keeps: false, is_object, is_root: true });
    pruner.pruned.sort();
    pruner.pruned
}

#[derive(Clone, Copy)]
struct Scope {
    /// What is not declared is kept.
    keeps: bool,
    /// The value is an object with metadata.
    is_object: bool,
    /// It is the one that was asked for; others look after its metadata.
    is_root: bool,
}

struct Pruner {
    path: String,
    pruned: Vec<String>,
}

impl Pruner {
    fn value(&mut self, node: Option<&Node>, value: &mut Value, scope: Scope) {
        let keeps = scope.keeps || node.is_some_and(|node| node.preserves_unknown);
        let scope = Scope { keeps, ..scope };
        match value {
            Value::Object(members) => self.members(node, members, scope),
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let length = self.path.len();
                    self.path.push_str(&format!("[{index}]"));
                    self.below(node.and_then(|node| node.items.as_deref()), item, keeps);
                    self.path.truncate(length);
                }
            }
            _ => {}
        }
    }

    /// A list passes on to its items that they keep what is not declared; a map does not.
    fn below(&mut self, node: Option<&Node>, value: &mut Value, keeps: bool) {
        if node.is_none() && keeps {
            return;
        }
        let is_object = node.is_some_and(|node| node.embedded);
        self.value(node, value, Scope { keeps, is_object, is_root: false });
    }

    fn members(&mut self, node: Option<&Node>, members: &mut Map<String, Value>, scope: Scope) {
        let mut unknown = BTreeSet::new();
        for (name, value) in members.iter_mut() {
            if scope.is_object && META.contains(&name.as_str()) {
                if name == "metadata" && !scope.is_root {
                    self.metadata(value);
                }
                continue;
            }
            let length = self.path.len();
            self.step(name);
            match (
                node.and_then(|node| node.property(name)),
                node.and_then(|node| node.additional.as_ref()),
            ) {
                (Some(declared), _) => self.below(Some(declared), value, false),
                (None, Some(Additional::Schema(schema))) => self.below(Some(schema), value, false),
                (None, Some(Additional::Allowed(_))) => self.below(None, value, false),
                (None, None) if scope.keeps => {}
                (None, None) => {
                    unknown.insert(name.clone());
                    self.note();
                }
            }
            self.path.truncate(length);
        }
        if !unknown.is_empty() {
            members.retain(|name, _| !unknown.contains(name));
        }
    }

    /// The metadata of an embedded object.
    fn metadata(&mut self, metadata: &mut Value) {
        let (Value::Object(members), Some(known)) = (metadata, ObjectMeta::type_def()) else {
            return;
        };
        members.retain(|name, _| {
            let is_known = known.field(name).is_some();
            if !is_known {
                let length = self.path.len();
                self.step("metadata");
                self.step(name);
                self.note();
                self.path.truncate(length);
            }
            is_known
        });
    }

    fn note(&mut self) {
        if self.pruned.len() < NOTED_MAX {
            self.pruned.push(self.path.clone());
        }
    }

    fn step(&mut self, name: &str) {
        if !self.path.is_empty() {
            self.path.push('.');
        }
        self.path.push_str(clipped(name));
    }
}
