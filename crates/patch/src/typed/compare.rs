//! Schema-aware diff of two values.
//!
//! Upstream: `TypedValue.Compare`.

use api::json::find;
use api::schema::TypeDef;
use serde_json::Value;

use super::item::by_element;
use super::node::{SchemaNode, TraversalScope, ValueForm, items, members};
use crate::fieldset::{FieldSet, FieldSetBuilder, PathElement, all_equal, equal};

/// The fields that differ between two values.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Comparison {
    /// Fields that only the new value has, including new structs and lists themselves.
    pub added: FieldSet,
    /// Leaves that differ.
    pub modified: FieldSet,
    /// Fields that only the old value has.
    pub removed: FieldSet,
}

impl Comparison {
    /// Whether nothing differs.
    #[must_use]
    pub fn is_same(&self) -> bool {
        self.added.is_empty() && self.modified.is_empty() && self.removed.is_empty()
    }

    /// A copy without `fields` and their descendants.
    #[must_use]
    pub fn without(&self, fields: &FieldSet) -> Self {
        let mut rest = self.clone();
        rest.ignore(fields);
        rest
    }

    /// [`Self::without`] in place.
    pub(crate) fn ignore(&mut self, fields: &FieldSet) {
        for set in [&mut self.added, &mut self.modified, &mut self.removed] {
            set.remove_recursively(fields);
        }
    }

    /// The added and modified fields.
    #[must_use]
    pub fn set(&self) -> FieldSet {
        self.added.union(&self.modified)
    }
}

/// Compares two values of a type.
#[must_use]
pub fn compare(type_def: &TypeDef, old: &Value, new: &Value) -> Comparison {
    value(SchemaNode::Struct(type_def), TraversalScope::Everything, Some(old), Some(new)).below
}

/// Compares two objects, ignoring managedFields.
pub(crate) fn compare_objects(type_def: &TypeDef, old: &Value, new: &Value) -> Comparison {
    value(SchemaNode::Struct(type_def), TraversalScope::Object, Some(old), Some(new)).below
}

/// The diff of a value and of its children.
#[derive(Default)]
struct Difference {
    added: bool,
    modified: bool,
    removed: bool,
    below: Comparison,
}

/// Collects the diffs of a value's fields or items.
#[derive(Default)]
struct ChildDifferences {
    added: FieldSetBuilder,
    modified: FieldSetBuilder,
    removed: FieldSetBuilder,
}

impl ChildDifferences {
    fn add(&mut self, element: impl Fn() -> PathElement, difference: Difference) {
        let Difference { added, modified, removed, below } = difference;
        self.added.add(&element, added, below.added);
        self.modified.add(&element, modified, below.modified);
        self.removed.add(&element, removed, below.removed);
    }

    fn finish(self) -> Difference {
        let [added, modified, removed] =
            [self.added, self.modified, self.removed].map(FieldSetBuilder::finish);
        Difference { below: Comparison { added, modified, removed }, ..Difference::default() }
    }
}

fn value(
    node: SchemaNode<'_>,
    scope: TraversalScope,
    old: Option<&Value>,
    new: Option<&Value>,
) -> Difference {
    match (old, new) {
        (None, None) => Difference::default(),
        (None, Some(new)) => {
            let below = Comparison { added: all_fields(node, scope, new), ..Comparison::default() };
            Difference { added: true, below, ..Difference::default() }
        }
        (Some(old), None) => {
            let below =
                Comparison { removed: all_fields(node, scope, old), ..Comparison::default() };
            Difference { removed: true, below, ..Difference::default() }
        }
        (Some(before), Some(after)) => {
            let before = node.resolved(before);
            let after = node.resolved(after);

            let mut difference = compare_contents(after, scope, old, new);
            if before.form() != after.form() {
                // An untyped value changed its form. At most one form is a map, and the other is
                // compared as a whole.
                let other = compare_contents(before, scope, old, new);
                difference.modified |= other.modified;
                if difference.below.is_same() {
                    difference.below = other.below;
                }
            }
            difference
        }
    }
}

/// The fields and items of a value that only one side has.
fn all_fields(node: SchemaNode<'_>, scope: TraversalScope, value: &Value) -> FieldSet {
    let node = node.resolved(value);
    let mut steps = FieldSetBuilder::default();
    match (node.form(), value) {
        (ValueForm::Map, Value::Object(members)) if !node.is_atomic() => {
            for (name, member) in members {
                let Some(scope) = scope.enter(name) else { continue };
                let below = match member {
                    Value::Object(_) | Value::Array(_) => {
                        all_fields(node.member_or_untyped(name), scope, member)
                    }
                    _ => FieldSet::new(),
                };
                steps.add(|| PathElement::field(name), true, below);
            }
        }
        (ValueForm::List, Value::Array(items)) if !node.is_atomic() => {
            for (element, items) in by_element(node, items) {
                let below = match items.as_slice() {
                    [item] => all_fields(node.item(), TraversalScope::Everything, item),
                    _ => FieldSet::new(),
                };
                steps.add(|| element, true, below);
            }
        }
        _ => {}
    }

    steps.finish()
}

/// Compares the contents of a value that both sides have.
fn compare_contents(
    node: SchemaNode<'_>,
    scope: TraversalScope,
    old: Option<&Value>,
    new: Option<&Value>,
) -> Difference {
    // Two empty values are compared as leaves, to distinguish `null` from empty.
    let nothing_inside = match node.form() {
        ValueForm::Scalar => true,
        ValueForm::List => items(old).is_empty() && items(new).is_empty(),
        ValueForm::Map => members(old).is_none() && members(new).is_none(),
    };
    if node.is_atomic() || nothing_inside {
        let modified = old.zip(new).is_some_and(|(old, new)| !equal(old, new));
        return Difference { modified, ..Difference::default() };
    }

    match node.form() {
        ValueForm::List => compare_items(node, items(old), items(new)),
        ValueForm::Map | ValueForm::Scalar => compare_members(node, scope, old, new),
    }
}

fn compare_members(
    node: SchemaNode<'_>,
    scope: TraversalScope,
    old: Option<&Value>,
    new: Option<&Value>,
) -> Difference {
    let old = members(old);
    let new = members(new);

    let in_new = new.into_iter().flatten();
    let in_new =
        in_new.map(|(name, after)| (name, old.and_then(|old| find(old, name)), Some(after)));
    let only_old = old.into_iter().flatten();
    let only_old = only_old.filter(|(name, _)| new.is_none_or(|new| find(new, name).is_none()));

    let mut parts = ChildDifferences::default();
    for (name, before, after) in in_new.chain(only_old.map(|(name, old)| (name, Some(old), None))) {
        // Unchanged fields are skipped only at the top level and in the metadata. Otherwise a deep
        // change would be compared again at every level.
        let is_same = || {
            scope != TraversalScope::Everything
                && before.zip(after).is_some_and(|(old, new)| equal(old, new))
        };
        if let Some(scope) =
            scope.enter(name).filter(|inner| *inner == TraversalScope::Metadata || !is_same())
        {
            let difference = value(node.member_or_untyped(name), scope, before, after);
            parts.add(|| PathElement::field(name), difference);
        }
    }
    parts.finish()
}

fn compare_items(node: SchemaNode<'_>, old: &[Value], new: &[Value]) -> Difference {
    // Most lists are unchanged, and testing equality is far cheaper than computing item keys.
    if all_equal(old, new) {
        return Difference::default();
    }

    let mut old = by_element(node, old);
    let mut parts = ChildDifferences::default();
    for (element, after) in by_element(node, new) {
        let before = old.remove(&element).unwrap_or_default();
        parts.add(|| element.clone(), compare_item(node.item(), &before, &after));
    }

    for (element, before) in old {
        parts.add(|| element.clone(), compare_item(node.item(), &before, &[]));
    }
    parts.finish()
}

/// Compares the old and new items that have the same key. Duplicates are compared as a unit.
fn compare_item(node: SchemaNode<'_>, old: &[&Value], new: &[&Value]) -> Difference {
    let before = old.first().copied();
    let after = new.first().copied();
    match (old.len() > 1, new.len() > 1) {
        (false, false) => value(node, TraversalScope::Everything, before, after),
        (true, true) => {
            let same =
                old.len() == new.len() && old.iter().zip(new).all(|(old, new)| equal(old, new));
            Difference { modified: !same, ..Difference::default() }
        }
        (true, false) => {
            Difference { removed: true, ..value(node, TraversalScope::Everything, None, after) }
        }
        (false, true) => {
            Difference { added: true, ..value(node, TraversalScope::Everything, before, None) }
        }
    }
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::FlowSchema;
    use api::schema::Described;
    use serde_json::json;

    use super::*;

    /// The added, modified and removed fields.
    fn differences(old: &Value, new: &Value) -> [Value; 3] {
        let comparison = compare(FlowSchema::type_def().unwrap(), old, new);
        [comparison.added, comparison.modified, comparison.removed].map(|set| set.to_fields_v1())
    }

    #[test]
    fn a_new_value_is_added_with_its_children() {
        assert_eq!(
            differences(
                &json!({"metadata": {}, "spec": {"matchingPrecedence": 1}}),
                &json!({"metadata": {"labels": {"a": "1"}}, "spec": {"matchingPrecedence": 2}}),
            ),
            [
                json!({"f:metadata": {"f:labels": {".": {}, "f:a": {}}}}),
                json!({"f:spec": {"f:matchingPrecedence": {}}}),
                json!({}),
            ]
        );
    }

    #[test]
    fn items_are_compared_by_key_whatever_their_order() {
        let status = |conditions: Value| json!({"status": {"conditions": conditions}});
        assert_eq!(
            differences(
                &status(json!([{"type": "A", "status": "x"}, {"type": "B"}])),
                &status(json!([{"type": "C"}, {"type": "A", "status": "y"}])),
            ),
            [
                json!({"f:status": {"f:conditions": {"k:{\"type\":\"C\"}": {".": {}, "f:type": {}}}}}),
                json!({"f:status": {"f:conditions": {"k:{\"type\":\"A\"}": {"f:status": {}}}}}),
                json!({"f:status": {"f:conditions": {"k:{\"type\":\"B\"}": {".": {}, "f:type": {}}}}}),
            ]
        );
    }

    #[test]
    fn null_and_empty_are_told_apart() {
        assert_eq!(
            differences(
                &json!({"metadata": {"labels": null}}),
                &json!({"metadata": {"labels": {}}})
            ),
            [json!({}), json!({"f:metadata": {"f:labels": {}}}), json!({})]
        );
    }

    #[test]
    fn items_that_come_twice_are_compared_as_one() {
        let set = |finalizers: Value| json!({"metadata": {"finalizers": finalizers}});
        let one = json!({"f:metadata": {"f:finalizers": {"v:\"a\"": {}}}});
        let none = json!({});
        let twice = set(json!(["a", "a"]));
        let once = set(json!(["a"]));
        assert_eq!(differences(&once, &twice), [one.clone(), none.clone(), one.clone()]);
        assert_eq!(differences(&twice, &once), [one.clone(), none.clone(), one.clone()]);
        let thrice = set(json!(["a", "a", "a"]));
        assert_eq!(differences(&twice, &thrice), [none.clone(), one, none.clone()]);
        assert_eq!(differences(&twice, &twice), [none.clone(), none.clone(), none]);
    }
}
