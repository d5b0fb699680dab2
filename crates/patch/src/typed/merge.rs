//! The merge step of server-side apply.
//!
//! Upstream: `TypedValue.Merge`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::json::find;
use api::schema::TypeDef;
use serde_json::{Map, Value};

use super::item::path_element;
use super::node::{SchemaNode, ValueForm, items, members};
use crate::fieldset::PathElement;

/// Merges an applied object into a live one. Structs, maps, sets and list maps are merged
/// recursively, and other values are replaced. Fields keep the live object's order.
#[must_use]
pub fn merge(type_def: &TypeDef, live: &Value, applied: &Value) -> Value {
    merged(SchemaNode::Struct(type_def), Some(live), Some(applied)).unwrap_or(Value::Null)
}

/// Merges two values, either of which may be absent; `None` if the result must be omitted.
fn merged(node: SchemaNode<'_>, live: Option<&Value>, applied: Option<&Value>) -> Option<Value> {
    let node = node.resolved(applied.or(live)?);
    match node.form() {
        ValueForm::List if !node.is_atomic() => {
            let live_items = items(live);
            let applied_items = items(applied);
            if !(live_items.is_empty() && applied_items.is_empty()) {
                let merged = merged_items(node, live_items, applied_items);
                return (!merged.is_empty()).then_some(Value::Array(merged));
            }
        }
        ValueForm::Map if !node.is_atomic() => {
            let live_members = members(live);
            let applied_members = members(applied);
            if live_members.or(applied_members).is_some() {
                let merged = merged_members(node, live_members, applied_members);
                return (!merged.is_empty()).then_some(Value::Object(merged));
            }
        }
        _ => {}
    }
    applied.or(live).cloned()
}

fn merged_members(
    node: SchemaNode<'_>,
    live: Option<&Map<String, Value>>,
    applied: Option<&Map<String, Value>>,
) -> Map<String, Value> {
    let in_live = live.into_iter().flatten();
    let in_live =
        in_live.map(|(name, live)| (name, Some(live), applied.and_then(|all| find(all, name))));
    let new = applied.into_iter().flatten();
    let new = new.filter(|(name, _)| live.is_none_or(|live| find(live, name).is_none()));

    let mut members = Map::with_capacity(live.or(applied).map_or(0, Map::len));
    for (name, live, applied) in in_live.chain(new.map(|(name, new)| (name, None, Some(new)))) {
        if let Some(member) = merged(node.member_or_untyped(name), live, applied) {
            members.insert(name.clone(), member);
        }
    }
    members
}

fn merged_items(node: SchemaNode<'_>, live: &[Value], applied: &[Value]) -> Vec<Value> {
    let elements = |items: &[Value]| -> Vec<PathElement> {
        items.iter().filter_map(|item| path_element(node, item).ok()).collect()
    };
    let live_elements = elements(live);
    let applied_elements = elements(applied);

    if live_elements.len() != live.len() || applied_elements.len() != applied.len() {
        // Unreachable for validated values. A list with unidentifiable items is replaced.
        return applied.to_vec();
    }

    // Fast path: most applies send the same keys in the same order as the live list has.
    if live_elements == applied_elements && BTreeSet::from_iter(&live_elements).len() == live.len()
    {
        let pairs = live.iter().zip(applied);
        return pairs
            .filter_map(|(live, applied)| merged(node.item(), Some(live), Some(applied)))
            .collect();
    }

    let mut merger = ListMerger {
        node: node.item(),
        live_values: live_values(&live_elements, live),
        applied_values: applied_elements.iter().cloned().zip(applied).collect(),
        merged: Vec::with_capacity(live.len().max(applied.len())),
        done: BTreeSet::new(),
    };
    merger.run(live_elements.into_iter().zip(live).collect(), applied_elements.into());
    merger.merged
}

/// The live items by path element; `None` for duplicates, which are not merged.
fn live_values<'v>(
    elements: &[PathElement],
    items: &'v [Value],
) -> BTreeMap<PathElement, Option<&'v Value>> {
    let mut values = BTreeMap::new();
    for (element, item) in elements.iter().zip(items) {
        values.entry(element.clone()).and_modify(|value| *value = None).or_insert(Some(item));
    }
    values
}

/// Interleaves two lists. Applied items keep the applied order. Items that only the live list has
/// keep their relative position as far as the applied order allows.
struct ListMerger<'s, 'v> {
    node: SchemaNode<'s>,
    live_values: BTreeMap<PathElement, Option<&'v Value>>,
    applied_values: BTreeMap<PathElement, &'v Value>,
    merged: Vec<Value>,
    /// The applied items that have been merged.
    done: BTreeSet<PathElement>,
}

impl<'v> ListMerger<'_, 'v> {
    fn run(
        &mut self,
        mut live: VecDeque<(PathElement, &'v Value)>,
        mut applied: VecDeque<PathElement>,
    ) {
        let is_shared = |element: &&PathElement| self.live_values.contains_key(*element);
        let mut shared: VecDeque<PathElement> = applied.iter().filter(is_shared).cloned().collect();
        // The next item that is in both lists, in the applied order. Until this item has been
        // merged, the other shared items are skipped in the live list.
        let mut next_shared = shared.pop_front();

        while let Some(next_item) = self.next_item(&live, &applied, next_shared.as_ref()) {
            match next_item {
                NextItem::Skip => drop(live.pop_front()),
                NextItem::Live => {
                    if let Some((_, item)) = live.pop_front() {
                        self.push(Some(item), None);
                    }
                }
                NextItem::Applied { with_live } => {
                    if with_live {
                        live.pop_front();
                    }
                    let Some(element) = applied.pop_front() else { continue };
                    if with_live || next_shared.as_ref() == Some(&element) {
                        next_shared = shared.pop_front();
                    }

                    let live_value = self.live_values.get(&element).copied().flatten();
                    self.push(live_value, self.applied_values.get(&element).copied());
                    self.done.insert(element);
                }
            }
        }
    }

    /// Which item comes next; `None` when both lists are used up.
    fn next_item(
        &self,
        live: &VecDeque<(PathElement, &Value)>,
        applied: &VecDeque<PathElement>,
        next_shared: Option<&PathElement>,
    ) -> Option<NextItem> {
        let Some((live_element, _)) = live.front() else {
            return applied.front().map(|_| NextItem::Applied { with_live: false });
        };

        let is_applied = self.applied_values.contains_key(live_element);
        if let Some(applied_element) = applied.front() {
            if live_element == applied_element {
                return Some(NextItem::Applied { with_live: true });
            }
            if is_applied && next_shared.is_some_and(|next| next != live_element) {
                return Some(NextItem::Skip);
            }
        }

        if !is_applied {
            return Some(NextItem::Live);
        }

        let is_done = self.done.contains(live_element);
        if applied.is_empty() {
            Some(NextItem::Skip)
        } else {
            Some(NextItem::Applied { with_live: is_done })
        }
    }

    fn push(&mut self, live: Option<&Value>, applied: Option<&Value>) {
        self.merged.extend(merged(self.node, live, applied));
    }
}

enum NextItem {
    /// Skip the live item, because it is merged at its position in the applied list.
    Skip,
    /// Take the live item, which is not in the applied list.
    Live,
    /// Take the applied item, merged with the live item of the same key.
    Applied {
        /// Whether to also consume the next live item, which has that key or is already merged.
        with_live: bool,
    },
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::FlowSchema;
    use api::schema::Described;
    use serde_json::json;

    use super::*;

    fn merged_object(live: &Value, applied: &Value) -> Value {
        merge(FlowSchema::type_def().unwrap(), live, applied)
    }

    fn finalizers(live: &[&str], applied: &[&str]) -> Value {
        let object = |finalizers: &[&str]| json!({"metadata": {"finalizers": finalizers}});
        merged_object(&object(live), &object(applied))["metadata"]["finalizers"].clone()
    }

    #[test]
    fn structs_and_maps_merge_and_atomic_lists_are_replaced() {
        let live = json!({"metadata": {"labels": {"a": "1", "b": "2"}}, "spec": {"matchingPrecedence": 1, "rules": [{}, {}]}});
        let applied =
            json!({"metadata": {"labels": {"b": "3"}}, "spec": {"rules": [{"subjects": []}]}});
        assert_eq!(
            merged_object(&live, &applied),
            json!({"metadata": {"labels": {"a": "1", "b": "3"}}, "spec": {"matchingPrecedence": 1, "rules": [{"subjects": []}]}})
        );
    }

    #[test]
    fn null_replaces_a_leaf_but_not_a_map() {
        let live = json!({"metadata": {"name": "a", "labels": {"a": "1"}}});
        let applied = json!({"metadata": {"name": null, "labels": null}});
        assert_eq!(
            merged_object(&live, &applied),
            json!({"metadata": {"name": null, "labels": {"a": "1"}}})
        );
    }

    #[test]
    fn applied_items_keep_their_order_and_live_ones_their_places() {
        for (live, applied, expected) in [
            (&["a", "b"][..], &["c"][..], json!(["a", "b", "c"])),
            (&["a", "b", "c"], &["c", "a"], json!(["b", "c", "a"])),
            (&["a", "x", "b"], &["a", "n", "b"], json!(["a", "x", "n", "b"])),
            (&["a", "b"], &["b", "a"], json!(["b", "a"])),
            (&[], &["b", "a"], json!(["b", "a"])),
            (&["a", "a", "b"], &["b"], json!(["a", "a", "b"])),
            (&["a", "a"], &["a"], json!(["a"])),
            (&["a", "a", "x"], &["a", "n"], json!(["a", "n", "x"])),
        ] {
            assert_eq!(finalizers(live, applied), expected, "{live:?} {applied:?}");
        }
    }

    #[test]
    fn items_merge_by_key() {
        let status = |conditions: Value| json!({"status": {"conditions": conditions}});
        let live = status(json!([{"type": "A", "status": "x", "reason": "r"}]));
        let applied = status(json!([{"type": "A", "status": "y"}]));
        assert_eq!(
            merged_object(&live, &applied),
            status(json!([{"type": "A", "status": "y", "reason": "r"}]))
        );
    }

    #[test]
    fn items_with_the_same_keys_are_merged_unless_they_are_duplicates() {
        let object = |conditions| json!({"status": {"conditions": conditions}});
        let live =
            |second| object(json!([{"type": "a", "reason": "1"}, {"type": second, "reason": "2"}]));
        let applied = |second| object(json!([{"type": "a"}, {"type": second}]));
        assert_eq!(merged_object(&live("b"), &applied("b")), live("b"));
        assert_eq!(merged_object(&live("a"), &applied("a")), applied("a"));
    }
}
