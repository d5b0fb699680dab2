//! Pruning: removes the fields that a schema does not declare.

use std::collections::BTreeSet;

use api::meta::ObjectMeta;
use api::schema::{Described, Shape, TypeDef};
use serde_json::{Map, Value};
use validation::field::clipped;

use super::node::{Additional, Node};

/// Fields that every resource has, even if its schema does not declare them.
pub(crate) const META: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// The maximum number of pruned paths that are reported.
const REPORTED_MAX: usize = 1_000;

/// Prunes a value and returns the paths of the removed fields in two sorted groups: first the
/// fields that the schema does not declare, then unknown fields in the metadata of embedded
/// resources. If `is_resource` is set, the value's own `apiVersion`, `kind` and `metadata` are
/// kept.
pub(crate) fn prune(node: &Node, value: &mut Value, is_resource: bool) -> Vec<String> {
    let mut pruner = Pruner { path: String::new(), pruned: Vec::new() };
    pruner.value(Some(node), value, PruneScope { preserve: false, is_resource });
    let undeclared = pruner.pruned.len();
    pruner.embedded(node, value, false);
    let (undeclared, in_metadata) = pruner.pruned.split_at_mut(undeclared);
    undeclared.sort();
    in_metadata.sort();
    pruner.pruned
}

#[derive(Clone, Copy)]
struct PruneScope {
    /// Whether undeclared fields are kept (`x-kubernetes-preserve-unknown-fields`).
    preserve: bool,
    /// Whether the value is a resource, with `apiVersion`, `kind` and `metadata`.
    is_resource: bool,
}

struct Pruner {
    path: String,
    pruned: Vec<String>,
}

impl Pruner {
    fn value(&mut self, node: Option<&Node>, value: &mut Value, scope: PruneScope) {
        let preserve = scope.preserve || node.is_some_and(|node| node.preserves_unknown);
        let scope = PruneScope { preserve, ..scope };
        match value {
            Value::Object(fields) => self.prune_fields(node, fields, scope),
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    let length = self.path.len();
                    self.path.push_str(&format!("[{index}]"));
                    self.child(node.and_then(|node| node.items.as_deref()), item, preserve);
                    self.path.truncate(length);
                }
            }
            _ => {}
        }
    }

    /// Prunes a list item or a field value. Items inherit `preserve` from their list;
    /// field values do not inherit it from their object.
    fn child(&mut self, node: Option<&Node>, value: &mut Value, preserve: bool) {
        if node.is_none() && preserve {
            return;
        }
        let is_resource = node.is_some_and(|node| node.embedded);
        self.value(node, value, PruneScope { preserve, is_resource });
    }

    fn prune_fields(
        &mut self,
        node: Option<&Node>,
        fields: &mut Map<String, Value>,
        scope: PruneScope,
    ) {
        let mut unknown = BTreeSet::new();
        for (name, value) in fields.iter_mut() {
            if scope.is_resource && META.contains(&name.as_str()) {
                continue;
            }

            let length = self.path.len();
            self.push_field(name);
            match (
                node.and_then(|node| node.property(name)),
                node.and_then(|node| node.additional.as_ref()),
            ) {
                (Some(declared), _) => self.child(Some(declared), value, false),
                (None, Some(Additional::Schema(schema))) => {
                    self.child(Some(schema), value, false);
                }
                (None, Some(Additional::Allowed(_))) => self.child(None, value, false),
                (None, None) if scope.preserve => {}
                (None, None) => {
                    unknown.insert(name.clone());
                    self.record_path();
                }
            }
            self.path.truncate(length);
        }

        if !unknown.is_empty() {
            fields.retain(|name, _| !unknown.contains(name));
        }
    }

    /// Prunes the metadata of embedded resources. In the paths of these fields, unlike those of
    /// other pruned fields, kube-apiserver puts map keys in brackets.
    fn embedded(&mut self, node: &Node, value: &mut Value, is_resource: bool) {
        let length = self.path.len();
        match (value, &node.items) {
            _ if !is_resource && !node.contains.embedded => {}
            (Value::Object(fields), _) => {
                for (name, child) in fields {
                    if is_resource && name == "metadata" {
                        self.prune_by_shape(name, &ObjectMeta::shape(), child);
                    } else if let Some(schema) = node.field(name) {
                        if node.is_declared(name) {
                            self.push_field(name);
                        } else {
                            self.path.extend(["[", clipped(name), "]"]);
                        }
                        self.embedded(schema, child, schema.embedded);
                        self.path.truncate(length);
                    }
                }
            }
            (Value::Array(items), Some(schema)) => {
                for (index, item) in items.iter_mut().enumerate() {
                    self.path.push_str(&format!("[{index}]"));
                    self.embedded(schema, item, schema.embedded);
                    self.path.truncate(length);
                }
            }
            _ => {}
        }
    }

    /// Removes the fields of an embedded resource's `metadata` that ObjectMeta does not have.
    fn prune_by_shape(&mut self, name: &str, shape: &Shape, value: &mut Value) {
        let length = self.path.len();
        self.push_field(name);
        match (shape, value) {
            (Shape::Struct(known), value) => self.prune_by_type_def(known, value),
            (Shape::List(list), Value::Array(items)) => {
                if let Shape::Struct(known) = &list.item {
                    let length = self.path.len();
                    for (index, item) in items.iter_mut().enumerate() {
                        self.path.push_str(&format!("[{index}]"));
                        self.prune_by_type_def(known, item);
                        self.path.truncate(length);
                    }
                }
            }
            _ => {}
        }
        self.path.truncate(length);
    }

    fn prune_by_type_def(&mut self, known: &TypeDef, value: &mut Value) {
        let Value::Object(fields) = value else { return };
        fields.retain(|name, value| {
            let field = known.field(name);
            if let Some(field) = field {
                self.prune_by_shape(name, &field.shape, value);
            } else {
                let length = self.path.len();
                self.push_field(name);
                self.record_path();
                self.path.truncate(length);
            }
            field.is_some()
        });
    }

    fn record_path(&mut self) {
        if self.pruned.len() < REPORTED_MAX {
            self.pruned.push(self.path.clone());
        }
    }

    fn push_field(&mut self, name: &str) {
        if !self.path.is_empty() {
            self.path.push('.');
        }
        self.path.push_str(clipped(name));
    }
}
