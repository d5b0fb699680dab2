//! Filling in what was left out.

use api::json::min_size;
use serde_json::{Map, Value};

use super::node::Node;

/// As much as the store takes of one object: what is not filled in completely is refused there.
const ADDED_BYTES_MAX: usize = 8 << 20;

/// Drops `null` where it is not allowed and nothing stands in for it.
pub(super) fn drop_nulls(node: Option<&Node>, value: &mut Value) {
    match value {
        Value::Object(members) => {
            let must_go = |name: &str, member: &Value| {
                let node = node.and_then(|node| node.member(name));
                member.is_null()
                    && node.is_some_and(|node| !node.nullable && node.default.is_none())
            };
            members.retain(|name, member| !must_go(name, member));
            for (name, member) in members.iter_mut() {
                drop_nulls(node.and_then(|node| node.member(name)), member);
            }
        }
        Value::Array(items) => {
            for item in items {
                drop_nulls(node.and_then(|node| node.items.as_deref()), item);
            }
        }
        _ => {}
    }
}

/// Fills in what was left out, until the value has grown too large to be stored.
pub(super) fn fill(node: &Node, value: &mut Value) {
    Filler { added_bytes: 0 }.fill(node, value);
}

struct Filler {
    added_bytes: usize,
}

impl Filler {
    fn fill(&mut self, node: &Node, value: &mut Value) {
        if value.is_null()
            && !node.nullable
            && let Some(default) = self.default("", node)
        {
            *value = default;
        }
        match (value, &node.items) {
            (Value::Object(members), _) => self.fill_members(node, members),
            (Value::Array(items), Some(node)) => {
                items.iter_mut().for_each(|item| self.fill(node, item));
            }
            _ => {}
        }
    }

    fn fill_members(&mut self, node: &Node, members: &mut Map<String, Value>) {
        for name in &node.defaulted {
            if let Some(property) = node.property(name).filter(|_| !members.contains_key(name)) {
                members.extend(self.default(name, property).map(|default| (name.clone(), default)));
            }
        }
        for (name, member) in members.iter_mut() {
            if let Some(schema) = node.member(name) {
                self.fill(schema, member);
            }
        }
    }

    fn default(&mut self, name: &str, node: &Node) -> Option<Value> {
        let default = node.default.as_ref().filter(|_| self.added_bytes < ADDED_BYTES_MAX)?;
        self.added_bytes += name.len() + min_size(default);
        Some(default.clone())
    }
}
