//! Walks an object and runs the checks that were compiled from its type's validation tags.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use validation_tags::Rule;
use validation_tags::model::{Definition, Kind, Type, TypeId};

use super::CustomRules;
use super::plan::{ItemIdentity, ValidationPlan, ValueCheck, ValueChecks};
use super::value::{MaybeNil, NonNil, TypedValues};
use crate::field::{Error, ErrorList, Level, PathRef};

pub(super) struct RuleEngine<'a> {
    pub(super) plan: &'a ValidationPlan,
    pub(super) custom: &'a CustomRules,
    pub(super) options: &'a BTreeMap<String, bool>,
    pub(super) is_update: bool,
}

/// A value being validated, with its field path, type and old value.
#[derive(Clone, Copy)]
pub(super) struct ValueNode<'a> {
    pub(super) path: &'a PathRef<'a>,
    pub(super) value_type: &'a Type,
    pub(super) new: MaybeNil<'a>,
    /// The old value; `None` on create, for a nil pointer, or if the old object has no
    /// corresponding value.
    pub(super) old: MaybeNil<'a>,
    pub(super) identity: &'a ItemIdentity,
    /// The type name and field name under which a `customValidation` function is looked up.
    pub(super) function: Option<(&'a str, Option<&'a str>)>,
}

#[derive(Default)]
pub(super) struct RuleOutcome {
    pub(super) errors: ErrorList,
    /// Whether to skip the value's remaining rules even without an error, as `optional` does.
    pub(super) stop: bool,
}

impl RuleOutcome {
    pub(super) fn stop() -> Self {
        Self { errors: ErrorList::default(), stop: true }
    }

    pub(super) fn skips_remaining_rules(&self) -> bool {
        self.stop || !self.errors.is_empty()
    }

    pub(super) fn add(&mut self, other: Self) {
        self.errors.extend(other.errors);
        self.stop |= other.stop;
    }
}

impl From<Error> for RuleOutcome {
    fn from(error: Error) -> Self {
        Some(error).into()
    }
}

impl From<Option<Error>> for RuleOutcome {
    fn from(error: Option<Error>) -> Self {
        Self { errors: error.into_iter().collect(), stop: false }
    }
}

impl<'a> RuleEngine<'a> {
    pub(super) fn typed_values(&self) -> TypedValues<'a> {
        self.plan.typed_values()
    }

    /// Validates a value against the rules of the named type `id`.
    pub(super) fn check_type(&self, id: TypeId, node: &ValueNode<'_>) -> ErrorList {
        let Some((_, plan)) = self.plan.get(id) else { return ErrorList::default() };
        if !plan.is_validated || node.new.is_none() {
            return ErrorList::default();
        }
        let function = Some((plan.short_name.as_str(), None));
        let node = ValueNode { identity: &plan.checks.identity, function, ..*node };
        let mut errors = ErrorList::default();
        if self.run_short_circuiting_checks(&plan.checks, &node, &mut errors) {
            return errors;
        }
        for check in &plan.struct_checks {
            errors.extend(self.check_struct(check, &node));
        }
        self.run_remaining_checks(&plan.checks, &node, &mut errors);
        if let Some(fields_of) = self.resolve_struct_type(id) {
            self.check_fields(fields_of, &node, &mut errors);
        } else {
            errors.extend(self.check_contents(Some(&plan.checks), &node));
        }
        errors
    }

    /// Follows aliases from `id` to a struct type, if there is one.
    fn resolve_struct_type(&self, id: TypeId) -> Option<TypeId> {
        match &self.plan.model.get(id)?.definition {
            Definition::Struct(_) => Some(id),
            Definition::Alias(Type::Named(id)) => self.resolve_struct_type(*id),
            Definition::Alias(_) | Definition::Unknown => None,
        }
    }

    fn check_fields(&self, id: TypeId, parent: &ValueNode<'_>, errors: &mut ErrorList) {
        let Some((named, plan)) = self.plan.get(id) else { return };
        let Definition::Struct(fields) = &named.definition else { return };
        for (field, field_plan) in fields.iter().zip(&plan.fields) {
            if !field_plan.is_validated {
                continue;
            }
            let value_type = &field.value_type;
            let new = self.typed_values().field(value_type, parent.new, &field.name);
            let old = self.typed_values().field(value_type, parent.old, &field.name);
            if self.is_unchanged(value_type, parent.old, new, old) {
                continue;
            }
            let node = ValueNode {
                path: &self.field_path(parent.path, value_type, &field.name),
                value_type,
                new,
                old,
                identity: &field_plan.checks.identity,
                function: Some((&plan.short_name, Some(&field.name))),
            };
            errors.extend(self.check_field(&field_plan.checks, &node));
        }
    }

    /// The path of a field. A flattened struct has that of its parent.
    pub(super) fn field_path<'p>(
        &self,
        parent: &'p PathRef<'p>,
        field_type: &Type,
        name: &'p str,
    ) -> PathRef<'p> {
        if self.plan.layout.is_embedded(field_type) { *parent } else { parent.child(name) }
    }

    /// Whether a value is unchanged by an update, so that its validation is skipped (ratcheting).
    /// This requires that its parent also existed in the old object.
    pub(super) fn is_unchanged(
        &self,
        value_type: &Type,
        old_parent: MaybeNil<'_>,
        new: MaybeNil<'_>,
        old: MaybeNil<'_>,
    ) -> bool {
        self.is_update && old_parent.is_some() && self.typed_values().equal(value_type, new, old)
    }

    fn check_field(&self, checks: &ValueChecks, node: &ValueNode<'_>) -> ErrorList {
        let nils = self.check_nil_items(checks, node);
        if !nils.is_empty() {
            return nils;
        }
        let mut errors = ErrorList::default();
        if self.run_short_circuiting_checks(checks, node, &mut errors) {
            return errors;
        }
        self.run_remaining_checks(checks, node, &mut errors);
        if !checks.is_opaque {
            errors.extend(self.check_nested_types(Some(checks), node));
        }
        errors
    }

    /// Validates a value against the rules of its named type, or of the named types in it. A
    /// collection inside another has no `checks` of its own.
    fn check_nested_types(&self, checks: Option<&ValueChecks>, node: &ValueNode<'_>) -> ErrorList {
        match self.typed_values().dereferenced_type(node.value_type) {
            Type::Named(id) => {
                self.check_type(*id, &ValueNode { value_type: &Type::Named(*id), ..*node })
            }
            _ => self.check_contents(checks, node),
        }
    }

    /// Reports a `Required` error for each `null` item in a list of pointers. `null` items are
    /// allowed if the item type has no validation rules and the list has no regular checks
    /// (`checks.then`).
    fn check_nil_items(&self, checks: &ValueChecks, node: &ValueNode<'_>) -> ErrorList {
        let (Kind::List(item), Some(list)) = (self.plan.model.kind(node.value_type), node.new)
        else {
            return ErrorList::default();
        };
        let quiet = checks.then.is_empty() && !self.plan.is_validated(item);
        if quiet || !matches!(self.plan.model.kind(item), Kind::Pointer(_)) {
            return ErrorList::default();
        }
        let mut errors = ErrorList::default();
        for (index, value) in list.items().iter().enumerate() {
            if value.is_null() {
                let mut error = Error::required(&node.path.index(index), "");
                error.short_circuit = true;
                errors.push(error);
            }
        }
        errors
    }

    /// Runs the checks that can end a value's validation early, such as `required` and `optional`.
    /// Returns `true` if the remaining checks must be skipped.
    fn run_short_circuiting_checks(
        &self,
        checks: &ValueChecks,
        node: &ValueNode<'_>,
        errors: &mut ErrorList,
    ) -> bool {
        let mut stopped = false;
        for check in &checks.first {
            let mut outcome = self.run(check, node);
            outcome.errors.for_each_mut(|error| error.short_circuit = true);
            stopped |= outcome.skips_remaining_rules();
            errors.extend(outcome.errors);
        }
        stopped
    }

    fn run_remaining_checks(
        &self,
        checks: &ValueChecks,
        node: &ValueNode<'_>,
        errors: &mut ErrorList,
    ) {
        for check in &checks.then {
            errors.extend(self.run(check, node).errors);
        }
        for group in &checks.groups {
            let mut stopped =
                group.inherited.iter().any(|rule| self.apply(rule, node).skips_remaining_rules());
            for rule in &group.first {
                let mut outcome = self.apply(rule, node);
                outcome.errors.for_each_mut(|error| error.short_circuit = true);
                stopped |= outcome.skips_remaining_rules();
                errors.extend(outcome.errors);
            }
            if !stopped {
                errors.extend(group.then.iter().flat_map(|rule| self.apply(rule, node).errors));
            }
        }
    }

    fn run(&self, check: &ValueCheck, node: &ValueNode<'_>) -> RuleOutcome {
        match check {
            ValueCheck::Rule(rule) => self.apply(rule, node),
            ValueCheck::Unique(level) => {
                let errors =
                    self.check_unique(node).into_iter().map(|error| error.with_level(*level));
                RuleOutcome { errors: errors.collect(), stop: false }
            }
            ValueCheck::ItemUnion(union) => self.check_item_union(union, node).into(),
        }
    }

    /// Validates the keys, items or values of a collection against the rules of their types.
    fn check_contents(&self, checks: Option<&ValueChecks>, node: &ValueNode<'_>) -> ErrorList {
        let keys_are_opaque = checks.is_some_and(|checks| checks.keys_are_opaque);
        let values_are_opaque = checks.is_some_and(|checks| checks.values_are_opaque);
        let mut errors = ErrorList::default();
        let mut check = |node: &ValueNode<'_>| errors.extend(self.check_nested_types(None, node));
        match self.plan.model.kind(node.value_type) {
            Kind::List(item) if !values_are_opaque && self.plan.is_validated(item) => {
                self.for_each_value(node, &mut check);
            }
            Kind::Map(key, value) => {
                if !keys_are_opaque && self.plan.is_validated(key) {
                    self.for_each_key(node, &mut check);
                }
                if !values_are_opaque && self.plan.is_validated(value) {
                    self.for_each_value(node, &mut check);
                }
            }
            _ => {}
        }
        errors
    }

    /// Calls `check` for each new or changed list item or map value, skipping nil ones. If the
    /// items of a list have no identity, all of them count as new.
    pub(super) fn for_each_value(
        &self,
        node: &ValueNode<'_>,
        check: &mut dyn FnMut(&ValueNode<'_>),
    ) {
        let Some(new) = node.new else { return };
        match self.plan.model.kind(node.value_type) {
            Kind::List(item) => {
                let known = node.old.map(|old| ItemIndex::of(self, node.identity, item, old));
                for (index, value) in new.items().iter().enumerate() {
                    let slot = self.typed_values().element(item, Some(value));
                    let old = known.as_ref().and_then(|known| {
                        known.find(&self.list_item_key(node.identity, item, slot)?)
                    });
                    let path = node.path.index(index);
                    self.check_element_if_changed(node, &path, item, (slot, old), check);
                }
            }
            Kind::Map(_, value_type) => {
                for (key, value) in new.entries() {
                    let slot = self.typed_values().element(value_type, Some(value));
                    let old = node.old.and_then(|old| old.entry(key));
                    let old =
                        old.and_then(|old| self.typed_values().element(value_type, Some(old)));
                    let path = node.path.key(key);
                    self.check_element_if_changed(node, &path, value_type, (slot, old), check);
                }
            }
            _ => {}
        }
    }

    fn check_element_if_changed(
        &self,
        parent: &ValueNode<'_>,
        path: &PathRef<'_>,
        value_type: &Type,
        (new, old): (MaybeNil<'_>, MaybeNil<'_>),
        check: &mut dyn FnMut(&ValueNode<'_>),
    ) {
        let unchanged = old.is_some() && self.is_unchanged(value_type, parent.old, new, old);
        if new.is_some() && !unchanged {
            let identity = &ItemIdentity::None;
            check(&ValueNode { path, value_type, new, old, identity, function: None });
        }
    }

    /// Calls `check` for each new map key. Errors get the field path of the map itself.
    pub(super) fn for_each_key(&self, node: &ValueNode<'_>, check: &mut dyn FnMut(&ValueNode<'_>)) {
        let (Kind::Map(key_type, _), Some(new)) = (self.plan.model.kind(node.value_type), node.new)
        else {
            return;
        };
        for (key, _) in new.entries() {
            if node.old.is_some_and(|old| old.entry(key).is_some()) {
                continue;
            }
            let value = Value::from(key.as_str());
            check(&ValueNode {
                path: node.path,
                value_type: key_type,
                new: Some(NonNil::new(&value)),
                old: None,
                identity: &ItemIdentity::None,
                function: None,
            });
        }
    }

    /// Returns the key that identifies a list item. This is the item's `listMapKey` fields, or the
    /// whole item for `listType=set` and `unique=set`. Returns `None` if items have no identity.
    pub(super) fn list_item_key(
        &self,
        identity: &ItemIdentity,
        item_type: &Type,
        item: MaybeNil<'_>,
    ) -> Option<String> {
        let json = |value_type: &Type, slot| self.typed_values().json(value_type, slot).to_string();
        match identity {
            ItemIdentity::None => None,
            ItemIdentity::Whole => Some(json(item_type, item)),
            ItemIdentity::Keys(names) => {
                let fields = self.plan.model.fields(item_type)?;
                let mut key = String::new();
                for name in names {
                    let field = fields.iter().find(|field| field.name == *name)?;
                    let slot = self.typed_values().field(&field.value_type, item, name);
                    key.push_str(&json(&field.value_type, slot));
                    key.push(',');
                }
                Some(key)
            }
        }
    }

    fn check_unique(&self, node: &ValueNode<'_>) -> ErrorList {
        let (Kind::List(item), Some(list)) = (self.plan.model.kind(node.value_type), node.new)
        else {
            return ErrorList::default();
        };
        let mut seen = BTreeSet::new();
        let mut errors = ErrorList::default();
        for (index, value) in list.items().iter().enumerate() {
            let slot = self.typed_values().element(item, Some(value));
            let Some(key) = self.list_item_key(node.identity, item, slot) else { continue };
            if !seen.insert(key) {
                let path = node.path.index(index);
                errors.push(Error::duplicate(
                    &path,
                    self.typed_values().format_for_error(item, slot),
                ));
            }
        }
        errors
    }

    /// Applies a rule and sets the stability level of its errors.
    pub(super) fn apply_with_stability_level(
        &self,
        level: Level,
        rule: &Rule,
        node: &ValueNode<'_>,
    ) -> RuleOutcome {
        let mut outcome = self.apply(rule, node);
        outcome.errors.for_each_mut(|error| error.level = level);
        outcome
    }
}

/// Looks up list items by key: the `listMapKey` fields, or the whole item in a set.
pub(super) struct ItemIndex<'a>(BTreeMap<String, NonNil<'a>>);

impl<'a> ItemIndex<'a> {
    pub(super) fn of(
        engine: &RuleEngine<'_>,
        identity: &ItemIdentity,
        item_type: &Type,
        list: NonNil<'a>,
    ) -> Self {
        let mut known = BTreeMap::new();
        for value in list.items() {
            let slot = engine.typed_values().element(item_type, Some(value));
            if let (Some(key), Some(non_nil)) =
                (engine.list_item_key(identity, item_type, slot), slot)
            {
                known.entry(key).or_insert(non_nil);
            }
        }
        Self(known)
    }

    pub(super) fn find(&self, key: &str) -> MaybeNil<'a> {
        self.0.get(key).copied()
    }
}
