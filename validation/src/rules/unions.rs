//! Runs the checks that involve several struct fields or list items, such as unions.

use validation_tags::Rule;
use validation_tags::model::Kind;

use super::engine::{RuleEngine, RuleOutcome, ValueNode};
use super::plan::ItemIdentity;
use super::structs::{FieldRef, ItemUnion, ModeMember, StructCheck, UnionKind, UnionMember};
use super::value::MaybeNil;
use crate::field::{Error, ErrorList, PathRef, Shown};
use api::quote::go_quote;

impl RuleEngine<'_> {
    pub(super) fn check_struct(&self, check: &StructCheck, node: &ValueNode<'_>) -> ErrorList {
        match check {
            StructCheck::Union { kind, members, level } => {
                let names: Vec<&str> =
                    members.iter().map(|member| member.field.name.as_str()).collect();
                let set = |parent| -> Vec<bool> {
                    members.iter().map(|member| self.is_field_set(&member.field, parent)).collect()
                };
                let set_before = self.old_parent(node).map(|old| set(Some(old)));
                let error =
                    check_union(*kind, &names, &set(node.new), set_before.as_deref(), node.path);
                error.map(|error| error.with_level(*level)).into_iter().collect()
            }
            StructCheck::Discriminated { discriminator, members, level } => {
                let errors = self.check_discriminated_union(discriminator, members, node);
                errors.into_iter().map(|error| error.with_level(*level)).collect()
            }
            StructCheck::Modes { discriminator, is_bool, members } => {
                let check = |member| self.check_mode(discriminator, *is_bool, member, node);
                members.iter().flat_map(check).collect()
            }
            StructCheck::Dependent { trigger, other, required, level } => {
                let error = self.check_dependent_field(trigger, other, *required, node);
                error.map(|error| error.with_level(*level)).into_iter().collect()
            }
        }
    }

    /// The previous value of the struct or list being checked; `None` unless this is an update.
    fn old_parent<'v>(&self, node: &ValueNode<'v>) -> Option<super::value::NonNil<'v>> {
        if self.is_update { node.old } else { None }
    }

    fn field_value<'v>(&self, field: &FieldRef, parent: MaybeNil<'v>) -> MaybeNil<'v> {
        self.typed_values().field(&field.value_type, parent, &field.name)
    }

    fn is_field_set(&self, field: &FieldRef, parent: MaybeNil<'_>) -> bool {
        self.typed_values().is_set(&field.value_type, self.field_value(field, parent))
    }

    fn is_field_equal(&self, field: &FieldRef, node: &ValueNode<'_>) -> bool {
        let new = self.field_value(field, node.new);
        let old = self.field_value(field, node.old);
        self.typed_values().equal(&field.value_type, new, old)
    }

    fn check_discriminated_union(
        &self,
        discriminator: &FieldRef,
        members: &[UnionMember],
        node: &ValueNode<'_>,
    ) -> ErrorList {
        let is_set = |member: &UnionMember, parent| self.is_field_set(&member.field, parent);
        let unchanged = self.old_parent(node).is_some()
            && self.is_field_equal(discriminator, node)
            && members.iter().all(|member| is_set(member, node.new) == is_set(member, node.old));
        if unchanged {
            return ErrorList::default();
        }

        let selected =
            self.field_value(discriminator, node.new).map_or("", |non_nil| non_nil.text());

        let check = |member: &UnionMember| {
            let detail = match (member.value == selected, is_set(member, node.new)) {
                (false, true) => "may only be specified when",
                (true, false) => "must be specified when",
                _ => return None,
            };
            let name = &discriminator.name;
            let value = go_quote(&member.value);
            let path = node.path.child(&member.field.name);
            let error = Error::invalid(&path, "", format!("{detail} `{name}` is {value}"));
            Some(error.with_origin("union"))
        };

        members.iter().filter_map(check).collect()
    }

    fn check_mode(
        &self,
        discriminator: &FieldRef,
        is_bool: bool,
        member: &ModeMember,
        node: &ValueNode<'_>,
    ) -> ErrorList {
        let unchanged = self.old_parent(node).is_some()
            && self.is_field_equal(discriminator, node)
            && self.is_field_equal(&member.field, node);
        if unchanged {
            return ErrorList::default();
        }

        let mode = self.field_value(discriminator, node.new).map_or("", |non_nil| {
            match non_nil.as_bool() {
                _ if !is_bool => non_nil.text(),
                true => "true",
                false => "false",
            }
        });

        let member_node = ValueNode {
            path: &self.field_path(node.path, &member.field.value_type, &member.field.name),
            value_type: &member.field.value_type,
            new: self.field_value(&member.field, node.new),
            old: self.field_value(&member.field, node.old),
            identity: &ItemIdentity::None,
            function: None,
        };

        let rules = member.rules.iter().filter(|(of, _)| of == mode).map(|(_, rule)| rule);
        if rules.clone().next().is_some() {
            return self.apply_mode_rules(rules, &member_node);
        }
        if !self.typed_values().is_set(member_node.value_type, member_node.new) {
            return ErrorList::default();
        }
        ErrorList::from_iter([Error::forbidden(member_node.path, "").with_level(member.level)])
    }

    /// Applies the rules of one mode. As on a field, rules such as `optional` run first, and can
    /// skip the others.
    fn apply_mode_rules<'r>(
        &self,
        rules: impl Iterator<Item = &'r Rule> + Clone,
        node: &ValueNode<'_>,
    ) -> ErrorList {
        let can_skip_others = |rule: &&Rule| {
            rule.short_circuits()
                && !matches!(rule.unconditional(), Rule::Item { .. } | Rule::Subfield(..))
        };
        let mut first = RuleOutcome::default();
        for rule in rules.clone().filter(can_skip_others) {
            first.add(self.apply(rule, node));
        }
        if first.skips_remaining_rules() {
            return first.errors;
        }
        let others = rules.filter(|rule| !can_skip_others(rule));
        others.flat_map(|rule| self.apply(rule, node).errors).collect()
    }

    fn check_dependent_field(
        &self,
        trigger: &FieldRef,
        other: &FieldRef,
        required: bool,
        node: &ValueNode<'_>,
    ) -> Option<Error> {
        let state = |parent| (self.is_field_set(trigger, parent), self.is_field_set(other, parent));
        let now = state(node.new);
        if self.old_parent(node).is_some_and(|old| state(Some(old)) == now) {
            return None;
        }

        let path = node.path.child(&other.name);
        let name = &trigger.name;
        match (now, required) {
            ((true, false), true) => {
                let error = Error::required(&path, format!("must be set when {name} is set"));
                Some(error.with_origin("dependentRequired"))
            }
            ((true, true), false) => {
                let error = Error::forbidden(&path, format!("may not be set when {name} is set"));
                Some(error.with_origin("dependentForbidden"))
            }
            _ => None,
        }
    }

    pub(super) fn check_item_union(
        &self,
        union: &ItemUnion,
        node: &ValueNode<'_>,
    ) -> Option<Error> {
        let Kind::List(item) = self.plan.model.kind(node.value_type) else { return None };
        let set = |list: super::value::NonNil<'_>| -> Vec<bool> {
            let found = |(_, keys): &(String, Vec<_>)| self.find_item(item, list, keys).is_some();
            union.members.iter().map(found).collect()
        };
        let names: Vec<&str> = union.members.iter().map(|(name, _)| name.as_str()).collect();
        let set_before = self.old_parent(node).map(set);
        let error =
            check_union(union.kind, &names, &set(node.new?), set_before.as_deref(), node.path);
        error.map(|error| error.with_level(union.level))
    }
}

/// Checks how many members of a union are set. An update passes if exactly the same members were
/// set before (ratcheting).
fn check_union(
    kind: UnionKind,
    names: &[&str],
    set: &[bool],
    set_before: Option<&[bool]>,
    path: &PathRef<'_>,
) -> Option<Error> {
    if set_before == Some(set) {
        return None;
    }

    let (origin, at_most) = match kind {
        UnionKind::One => ("union", "must specify exactly one of"),
        UnionKind::ZeroOrOne => ("zeroOrOneOf", "must specify at most one of"),
    };

    let all: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    let all = all.join(", ");
    let chosen: Vec<&str> =
        names.iter().zip(set).filter(|(_, set)| **set).map(|(name, _)| *name).collect();

    let (value, detail) = match chosen.len() {
        0 if kind == UnionKind::One => (String::new(), format!("must specify one of: {all}")),
        0 | 1 => return None,
        _ => (format!("{{{}}}", chosen.join(", ")), format!("{at_most}: {all}")),
    };
    Some(Error::invalid(path, Shown::from(&value), detail).with_origin(origin))
}
