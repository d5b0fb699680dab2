//! Applies one validation tag to a value. The checks that involve several struct fields or list
//! items, such as unions and uniqueness, are in `unions` and `engine`.

use serde_json::{Number, Value};
use validation_tags::model::{Constant, Definition, Kind, Type};
use validation_tags::{Literal, Rule, Tag};

use super::engine::{RuleEngine, RuleOutcome, ValueNode};
use super::formats;
use super::plan::ItemIdentity;
use super::value::{MaybeNil, NonNil};
use crate::field::{Detail, Error, Level, PathRef, Shown};
use api::quote::go_quote;

impl RuleEngine<'_> {
    pub(super) fn apply(&self, rule: &Rule, node: &ValueNode<'_>) -> RuleOutcome {
        match rule {
            Rule::Alpha(rule) => self.apply_with_stability_level(Level::Alpha, rule, node),
            Rule::Beta(rule) => self.apply_with_stability_level(Level::Beta, rule, node),
            Rule::IfEnabled(option, payload) => {
                self.apply_if_option_equals(option, true, payload, node)
            }
            Rule::IfDisabled(option, payload) => {
                self.apply_if_option_equals(option, false, payload, node)
            }
            Rule::EachVal(payload) => {
                self.apply_to_each(|check| self.for_each_value(node, check), payload)
            }
            Rule::EachKey(payload) => {
                self.apply_to_each(|check| self.for_each_key(node, check), payload)
            }
            Rule::Item { keys, rule } => self.apply_to_item(keys, rule, node),
            Rule::Subfield(name, rule) => self.apply_to_subfield(name, rule, node),
            Rule::Required | Rule::Optional | Rule::Forbidden => {
                self.apply_presence_rule(rule, node)
            }
            Rule::Immutable if self.is_update => {
                let error = Error::invalid(node.path, Shown::null(), "field is immutable");
                error.with_origin("immutable").into()
            }
            Rule::Immutable => RuleOutcome::default(),
            Rule::Update(constraint) => self.apply_update_constraint(*constraint, node),
            Rule::CustomValidation => self.apply_custom_function(node),
            Rule::Monotonic => self.check_monotonic(node).into(),
            Rule::Custom(tag) => self.apply_custom_tag(tag, node),
            _ => self.apply_value_rule(rule, node),
        }
    }

    fn apply_to_each(
        &self,
        each: impl FnOnce(&mut dyn FnMut(&ValueNode<'_>)),
        payload: &Rule,
    ) -> RuleOutcome {
        let mut outcome = RuleOutcome::default();
        each(&mut |node| outcome.add(self.apply(payload, node)));
        outcome
    }

    fn apply_if_option_equals(
        &self,
        option: &str,
        wanted: bool,
        payload: &Rule,
        node: &ValueNode<'_>,
    ) -> RuleOutcome {
        match self.options.get(option) {
            Some(enabled) if *enabled == wanted => self.apply(payload, node),
            Some(_) => RuleOutcome::default(),
            // An unknown option is normally an error, but as in Kubernetes, `optional` never reports
            // one. It does not apply then, so the field's other rules run.
            None if *payload.unconditional() == Rule::Optional => RuleOutcome::default(),
            None => undefined_option_error(option, node.path).into(),
        }
    }

    fn apply_presence_rule(&self, rule: &Rule, node: &ValueNode<'_>) -> RuleOutcome {
        match (rule, self.typed_values().is_set(node.value_type, node.new)) {
            (Rule::Required, false) => Error::required(node.path, "").into(),
            (Rule::Forbidden, true) => Error::forbidden(node.path, "").into(),
            (Rule::Forbidden | Rule::Optional, false) => RuleOutcome::stop(),
            _ => RuleOutcome::default(),
        }
    }

    fn apply_to_item(
        &self,
        keys: &[(String, Literal)],
        rule: &Rule,
        node: &ValueNode<'_>,
    ) -> RuleOutcome {
        let (Kind::List(item), Some(list)) = (self.plan.model.kind(node.value_type), node.new)
        else {
            return RuleOutcome::default();
        };
        let Some((index, new)) = self.find_item(item, list, keys) else {
            return RuleOutcome::default();
        };
        let old = node.old.and_then(|old| self.find_item(item, old, keys));
        let old = old.and_then(|(_, old)| old);
        if old.is_some() && self.is_unchanged(item, node.old, new, old) {
            return RuleOutcome::default();
        }
        let path = node.path.index(index);
        let identity = &ItemIdentity::None;
        let item = ValueNode { path: &path, value_type: item, new, old, identity, function: None };
        self.apply(rule, &item)
    }

    /// Finds the first list item whose key fields equal `keys`, and its index.
    pub(super) fn find_item<'v>(
        &self,
        item: &Type,
        list: NonNil<'v>,
        keys: &[(String, Literal)],
    ) -> Option<(usize, MaybeNil<'v>)> {
        let fields = self.plan.model.fields(item)?;
        let matches = |slot: MaybeNil<'_>| {
            keys.iter().all(|(name, literal)| {
                fields.iter().find(|field| field.name == *name).is_some_and(|field| {
                    let value = self.typed_values().field(&field.value_type, slot, name);
                    self.typed_values().equals_literal(&field.value_type, value, literal)
                })
            })
        };
        let slots = list.items().iter().map(|value| self.typed_values().element(item, Some(value)));
        slots.enumerate().find(|(_, slot)| matches(*slot))
    }

    fn apply_to_subfield(&self, name: &str, rule: &Rule, node: &ValueNode<'_>) -> RuleOutcome {
        let fields = self.plan.model.fields(node.value_type);
        let field = fields.into_iter().flatten().find(|field| field.name == name);
        let (Some(field), Some(_)) = (field, node.new) else { return RuleOutcome::default() };
        let new = self.typed_values().field(&field.value_type, node.new, name);
        let old = self.typed_values().field(&field.value_type, node.old, name);
        if self.is_unchanged(&field.value_type, node.old, new, old) {
            return RuleOutcome::default();
        }
        let subfield = ValueNode {
            path: &self.field_path(node.path, &field.value_type, name),
            value_type: &field.value_type,
            new,
            old,
            identity: &ItemIdentity::None,
            function: None,
        };
        self.apply(rule, &subfield)
    }

    fn apply_custom_function(&self, node: &ValueNode<'_>) -> RuleOutcome {
        let Some((owner, field)) = node.function else { return RuleOutcome::default() };
        let Some(function) = self.custom.find_function(owner, field) else {
            return RuleOutcome::default();
        };
        let json = |slot: MaybeNil<'_>| self.typed_values().json(node.value_type, slot);
        let new = json(node.new);
        let old = node.old.map(|_| json(node.old));
        let errors = function(node.path, &new, old.as_ref());
        RuleOutcome { errors: errors.into_iter().collect(), stop: false }
    }

    fn apply_custom_tag(&self, tag: &Tag, node: &ValueNode<'_>) -> RuleOutcome {
        let (Some(custom), Some(_)) = (self.custom.tag(&tag.name), node.new) else {
            return RuleOutcome::default();
        };
        let json = |slot: MaybeNil<'_>| self.typed_values().json(node.value_type, slot);
        let new = json(node.new);
        let old = node.old.map(|_| json(node.old));
        let errors = custom.check(tag, node.path, &new, old.as_ref());
        RuleOutcome { errors: errors.into_iter().collect(), stop: false }
    }

    fn check_monotonic(&self, node: &ValueNode<'_>) -> Option<Error> {
        let json =
            |slot: MaybeNil<'_>| slot.map(|_| self.typed_values().json(node.value_type, slot));
        let int = |value: &Value| value.as_number().and_then(Number::as_i128).unwrap_or_default();
        let new = json(node.new)?;
        let old = int(&json(node.old)?);
        if int(&new) >= old {
            return None;
        }
        let detail = format!("may not be decreased from {old}");
        Some(Error::invalid(node.path, Shown::json(&new), detail).with_origin("monotonic"))
    }

    /// Applies a rule that checks only the new value, such as `minimum` or `format`. Pointers are
    /// dereferenced, and a nil pointer is valid.
    fn apply_value_rule(&self, rule: &Rule, node: &ValueNode<'_>) -> RuleOutcome {
        // A nil list or map counts as empty, so only a pointer can be nil here.
        let Some(non_nil) = node.new else { return RuleOutcome::default() };

        let error = |origin, error: Error| RuleOutcome::from(error.with_origin(origin));
        let path = node.path;
        let count = non_nil.len();
        let characters = || non_nil.text().chars().count();
        let shown = || self.typed_values().format_for_error(node.value_type, node.new);

        match rule {
            Rule::Minimum(bound)
                if self.typed_values().is_below(node.value_type, non_nil, *bound) =>
            {
                let detail = Detail::rule(format!("must be greater than or equal to {bound}"));
                error("minimum", Error::invalid(path, shown(), detail))
            }
            Rule::Maximum(bound) if non_nil.int() > *bound => {
                let detail = Detail::rule(format!("must be less than or equal to {bound}"));
                error("maximum", Error::invalid(path, shown(), detail))
            }
            Rule::MinLength(min) if characters() < *min => {
                error("minLength", Error::too_short(path, *min))
            }
            Rule::MaxLength(max) if characters() > *max => {
                error("maxLength", Error::too_many_characters(path, *max))
            }
            Rule::MaxBytes(max) if non_nil.text().len() > *max => {
                error("maxBytes", Error::too_long(path, *max))
            }
            Rule::MinItems(min) if count < *min => {
                error("minItems", Error::too_few(path, count, *min))
            }
            Rule::MaxItems(max) if count > *max => {
                error("maxItems", Error::too_many(path, count, *max))
            }
            Rule::MinProperties(min) if count < *min => {
                error("minProperties", Error::too_few(path, count, *min))
            }
            Rule::MaxProperties(max) if count > *max => {
                error("maxProperties", Error::too_many(path, count, *max))
            }
            Rule::Enum => self.apply_enum(non_nil, node).into(),
            Rule::Format(format) => {
                let errors = formats::check(*format, non_nil.text(), path, &shown);
                RuleOutcome { errors: errors.into_iter().collect(), stop: false }
            }
            Rule::Eq(value) => self.check_equal(value, node).into(),
            Rule::Neq(value)
                if self.typed_values().equals_literal(node.value_type, node.new, value) =>
            {
                let shown_value = match value {
                    Literal::Text(text) => go_quote(text),
                    other => other.to_string(),
                };
                let detail = format!("must not be equal to {shown_value}");
                error("neq", Error::invalid(path, shown(), detail))
            }
            _ => RuleOutcome::default(),
        }
    }

    fn check_equal(&self, wanted: &Literal, node: &ValueNode<'_>) -> Option<Error> {
        let wanted = match wanted {
            Literal::Text(text) => text.clone(),
            other => other.to_string(),
        };
        let new = self.typed_values().json(node.value_type, node.new);
        let given = new.as_str().map_or_else(|| new.to_string(), str::to_owned);
        (given != wanted).then(|| Error::not_supported(node.path, Shown::json(&new), &[&*wanted]))
    }

    fn apply_enum(&self, non_nil: NonNil<'_>, node: &ValueNode<'_>) -> Option<Error> {
        let Type::Named(id) = self.typed_values().dereferenced_type(node.value_type) else {
            return None;
        };
        let named = self.plan.model.get(*id)?;
        debug_assert!(matches!(named.definition, Definition::Alias(_)), "enums are strings");
        let mut is_supported = false;
        for constant in &named.constants {
            match self.is_excluded(&constant.rules) {
                Err(option) => return Some(undefined_option_error(option, node.path)),
                Ok(excluded) => is_supported |= !excluded && constant.value == non_nil.text(),
            }
        }
        if is_supported {
            return None;
        }
        let listed = |constant: &&Constant<Rule>| self.is_excluded(&constant.rules) == Ok(false);
        let listed = named.constants.iter().filter(listed);
        let mut supported: Vec<&str> = listed.map(|constant| constant.value.as_str()).collect();
        supported.sort_unstable();
        supported.dedup();
        let shown = self.typed_values().format_for_error(node.value_type, node.new);
        Some(Error::not_supported(node.path, shown, &supported))
    }

    /// Returns whether an enum value is disallowed by the `enumExclude` tags in `rules`. If a tag
    /// is conditional on an unknown option, returns `Err` with the option's name.
    fn is_excluded<'r>(&self, rules: &'r [Rule]) -> Result<bool, &'r str> {
        let mut excluded = false;
        for rule in rules {
            excluded |= match rule.without_level() {
                Rule::EnumExclude => true,
                Rule::IfEnabled(option, _) => self.is_option_enabled(option)?,
                Rule::IfDisabled(option, _) => !self.is_option_enabled(option)?,
                _ => false,
            };
        }
        Ok(excluded)
    }

    fn is_option_enabled<'r>(&self, option: &'r str) -> Result<bool, &'r str> {
        self.options.get(option).copied().ok_or(option)
    }
}

fn undefined_option_error(option: &str, path: &PathRef<'_>) -> Error {
    Error::internal(path, format!("undefined validation option {}", go_quote(option)))
}
