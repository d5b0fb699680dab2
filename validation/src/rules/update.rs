//! The `update` tag: `NoSet`, `NoUnset`, `NoModify`, `NoAddItem` and `NoRemoveItem`.

use validation_tags::Constraint;
use validation_tags::model::{Kind, Type};

use super::engine::{ItemIndex, RuleEngine, RuleOutcome, ValueNode};
use super::value::NonNil;
use crate::field::{Error, ErrorList, PathRef, Shown};

impl RuleEngine<'_> {
    pub(super) fn apply_update_constraint(
        &self,
        constraint: Constraint,
        node: &ValueNode<'_>,
    ) -> RuleOutcome {
        if !self.is_update {
            return RuleOutcome::default();
        }
        let was_set = self.typed_values().is_set(node.value_type, node.old);
        let is_set = self.typed_values().is_set(node.value_type, node.new);
        let detail = match (constraint, was_set, is_set) {
            (Constraint::NoSet, false, true) => "field cannot be set once created",
            (Constraint::NoUnset, true, false) => "field cannot be cleared once set",
            (Constraint::NoModify, true, true) => "field cannot be modified once set",
            (Constraint::NoAddItem | Constraint::NoRemoveItem, ..) => {
                return RuleOutcome {
                    errors: self.check_added_or_removed_items(constraint, node),
                    stop: false,
                };
            }
            _ => return RuleOutcome::default(),
        };
        Error::invalid(node.path, Shown::null(), detail).with_origin("update").into()
    }

    fn check_added_or_removed_items(
        &self,
        constraint: Constraint,
        node: &ValueNode<'_>,
    ) -> ErrorList {
        let nothing = NonNil::ZERO;
        let new = node.new.unwrap_or(nothing);
        let old = node.old.unwrap_or(nothing);
        let added = constraint == Constraint::NoAddItem;

        match self.plan.model.kind(node.value_type) {
            Kind::Map(..) => {
                let (these, others) = if added { (new, old) } else { (old, new) };
                let missing = these.entries().filter(|(key, _)| others.entry(key).is_none());
                missing.map(|(key, _)| item_error(&node.path.key(key), added)).collect()
            }
            Kind::List(item) if added => {
                let missing = self.missing_item_indexes(node, item, new, old);
                missing.map(|index| item_error(&node.path.index(index), true)).collect()
            }
            Kind::List(item) => self
                .missing_item_indexes(node, item, old, new)
                .map(|_| item_error(node.path, false))
                .collect(),
            _ => ErrorList::default(),
        }
    }

    /// Returns the indexes of the items in `these` that are missing from `others`. Items are
    /// compared as `node.identity` says.
    fn missing_item_indexes<'v>(
        &'v self,
        node: &'v ValueNode<'_>,
        item: &'v Type,
        these: NonNil<'v>,
        others: NonNil<'v>,
    ) -> impl Iterator<Item = usize> + 'v {
        let known = ItemIndex::of(self, node.identity, item, others);
        these.items().iter().enumerate().filter_map(move |(index, value)| {
            let slot = self.typed_values().element(item, Some(value));
            let key = self.list_item_key(node.identity, item, slot)?;
            known.find(&key).is_none().then_some(index)
        })
    }
}

fn item_error(path: &PathRef<'_>, added: bool) -> Error {
    let detail = if added { "item may not be added" } else { "item may not be removed" };
    Error::forbidden(path, detail).with_origin("update")
}
