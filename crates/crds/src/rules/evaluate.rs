//! Evaluates CEL validation rules on custom resources.

use std::cell::LazyCell;

use api::quote::go_quote;
use expressions::cel::Value;
use expressions::cel::{EvalError, Type};
use features::Change;
use serde_json::Value as Json;
use validation::field::{Detail, Error, ErrorList, Path, Shown};

use super::timing::{self, RuleWork};
use super::{OLD_SELF, Rule, RuleNode, Rules};
use crate::schema::{Findings, Node, OldValue, bad_value, is_unchanged, sorted};

/// The runtime cost limits for one evaluation, and for all evaluations on one object.
const RULE_COST_MAX: u64 = 1_000_000;
const OBJECT_COST_MAX: u64 = 10_000_000;
/// The maximum length of a `messageExpression` result; a longer one is ignored.
const MESSAGE_BYTES_MAX: usize = 5 * 1024;

impl Rules {
    /// Runs the rules on an object. With `old`, transition rules run too, and failures of the other
    /// rules on unchanged values are tolerated (ratcheting).
    pub(crate) fn validate(&self, node: &Node, object: &Json, old: Option<&Json>) -> Findings {
        let run =
            self.run(node, object, old.map_or(OldValue::Unknown, OldValue::Known), &Path::nil());
        Findings { errors: run.errors, tolerated: run.ratcheted }
    }

    /// Runs a subschema's rules on its default: as in a create, then as in a no-op update.
    pub(crate) fn validate_default(&self, node: &Node, default: &Json, path: &Path) -> ErrorList {
        let errors = self.run(node, default, OldValue::Unknown, path).errors;
        if errors.is_empty() {
            self.run(node, default, OldValue::Known(default), path).errors
        } else {
            errors
        }
    }

    fn run(&self, node: &Node, object: &Json, old: OldValue<'_>, path: &Path) -> Evaluation {
        let _timer = timing::start(RuleWork::Evaluation);
        let mut run = Evaluation {
            errors: ErrorList::default(),
            ratcheted: ErrorList::default(),
            budget: Some(OBJECT_COST_MAX),
        };
        run.walk(&self.root, node, object, BeforeUpdate { old, unchanged: &|| false }, path);
        run
    }
}

/// The state of a value before an update.
#[derive(Clone, Copy)]
struct BeforeUpdate<'v> {
    old: OldValue<'v>,
    /// Whether the nearest ancestor that has a correlated old value is unchanged. It is a function
    /// so that the values are compared only after a rule has failed.
    unchanged: &'v dyn Fn() -> bool,
}

impl BeforeUpdate<'_> {
    /// Whether the value is unchanged, so that its errors are ratcheted. A value without a
    /// correlated old value inherits the result from its ancestor.
    fn is_unchanged(self, node: &Node, value: &Json) -> bool {
        self.old.value().map_or_else(self.unchanged, |old| is_unchanged(node, value, old))
    }
}

/// How `self` and `oldSelf` are bound for all rules of one schema node.
#[derive(Clone, Copy)]
struct SelfBindings<'r> {
    /// The type of `self`.
    value_type: &'r Type,
    /// Whether any of the rules reads `oldSelf`. Otherwise it is unbound in every
    /// `messageExpression`.
    binds_old_self: bool,
}

struct Evaluation {
    errors: ErrorList,
    /// Rule failures that are ignored because the value is unchanged.
    ratcheted: ErrorList,
    /// The remaining cost budget; `None` once evaluation must stop.
    budget: Option<u64>,
}

impl Evaluation {
    fn walk(
        &mut self,
        rules: &RuleNode,
        node: &Node,
        value: &Json,
        before: BeforeUpdate<'_>,
        path: &Path,
    ) {
        if value.is_null() || self.budget.is_none() {
            return;
        }

        if let Some(value_type) = &rules.value_type {
            let binds_old_self = rules.rules.iter().any(|rule| rule.program.uses(OLD_SELF));
            let declared = SelfBindings { value_type, binds_old_self };
            for rule in &rules.rules {
                self.rule(rule, declared, node, value, before, path);
                if self.budget.is_none() {
                    return;
                }
            }
        }

        if !value.is_array() && !value.is_object() {
            return;
        }
        let unchanged = LazyCell::new(|| before.is_unchanged(node, value));
        let unchanged: &dyn Fn() -> bool = &|| *unchanged;
        match value {
            Json::Array(items) => {
                let (Some(rules), Some(schema)) = (&rules.items, &node.items) else {
                    return;
                };
                let old_items = before.old.items(&node.list);
                for (index, item) in items.iter().enumerate() {
                    let before = BeforeUpdate { old: old_items.of(item), unchanged };
                    self.walk(rules, schema, item, before, &path.index(index));
                }
            }
            Json::Object(fields) => {
                let of = |name: &str| BeforeUpdate { old: before.old.field(name), unchanged };
                if let (Some(rules), Some(schema)) = (&rules.additional, node.additional_schema()) {
                    for (name, child) in fields {
                        self.walk(rules, schema, child, of(name), &path.key(name));
                    }
                }
                for (name, child) in sorted(fields) {
                    let (Some(rules), Some(schema)) =
                        (rules.properties.get(name), node.property(name))
                    else {
                        continue;
                    };
                    self.walk(rules, schema, child, of(name), &path.child(name));
                }
            }
            _ => {}
        }
    }

    fn rule(
        &mut self,
        rule: &Rule,
        declared: SelfBindings<'_>,
        node: &Node,
        value: &Json,
        before: BeforeUpdate<'_>,
        path: &Path,
    ) {
        let uses_old_self = rule.program.uses(OLD_SELF);
        let old = before.old.value().filter(|old| !old.is_null());
        if uses_old_self && old.is_none() && !rule.spec.optional_old_self {
            return;
        }

        let kind = node.kind.map_or("", |kind| kind.name());
        let fail = |detail: String| {
            let loggable = format!("could not evaluate rule: {}", name(rule));
            Error::invalid(path, kind, Detail::with_rule(detail, loggable))
        };
        let (this, old) = match values(declared.value_type, value, old) {
            Ok(values) => values,
            Err(error) => {
                self.errors.push(fail(format!("{error} evaluating rule: {}", name(rule))));
                return;
            }
        };
        let old_self = if rule.spec.optional_old_self {
            Value::Optional(old.clone().map(Into::into))
        } else {
            old.clone().unwrap_or(Value::Null)
        };

        let (outcome, cost) =
            rule.program.evaluate(vec![this.clone(), old_self], None, RULE_COST_MAX);
        if !self.charge(cost) {
            let detail = "validation failed due to running out of cost budget, no further \
                          validation rules will be run";
            self.errors.push(fail(detail.to_owned()));
            return;
        }

        let detail = match outcome {
            Ok(Value::Bool(true)) => return,
            Ok(_) => None,
            Err(error) => Some(evaluation_error(&error, rule)),
        };
        if let Some((detail, is_last)) = detail {
            self.errors.push(fail(detail));
            if is_last {
                self.budget = None;
            }
            return;
        }

        let error = match self.message(rule, this, old.filter(|_| declared.binds_old_self)) {
            Ok(message) => rule_error(rule, node, value, message, path),
            Err(detail) => Error::invalid(&reported_path(rule, path), kind, detail),
        };
        // Failures of transition rules, which use `oldSelf`, are never ratcheted.
        let is_ratcheted = !uses_old_self && before.is_unchanged(node, value);
        let errors = if is_ratcheted { &mut self.ratcheted } else { &mut self.errors };
        errors.push(error);
    }

    /// Deducts `cost` from the budget. Returns `false` if the budget is exceeded.
    fn charge(&mut self, cost: u64) -> bool {
        self.budget = self.budget.and_then(|budget| budget.checked_sub(cost));
        self.budget.is_some()
    }

    /// A failed rule's message: from `messageExpression`, else `message`, else the rule itself.
    /// Fails with the text to report if `messageExpression` exceeds a cost limit.
    fn message<'v>(
        &mut self,
        rule: &'v Rule,
        this: Value<'v>,
        old: Option<Value<'v>>,
    ) -> Result<Detail, String> {
        let constant = match rule.spec.message.trim() {
            "" => format!("failed rule: {}", rule.spec.rule.trim()),
            message => message.to_owned(),
        };

        if let Some(program) = &rule.message {
            // As in kube-apiserver, `oldSelf` is never an optional here, even with
            // `optionalOldSelf`.
            let unbound = old.is_none().then_some(OLD_SELF);
            let variables = vec![this, old.unwrap_or(Value::Null)];
            let (message, cost) = program.evaluate(variables, unbound, RULE_COST_MAX);
            if !self.charge(cost) {
                let detail = "messageExpression evaluation failed due to running out of cost \
                              budget, no further validation rules will be run";
                return Err(detail.to_owned());
            }
            match message {
                Err(EvalError::TooCostly) => {
                    self.budget = None;
                    return Err(format!(
                        "no further validation rules will be run due to call cost exceeds limit \
                         for messageExpression: {}",
                        go_quote(&rule.spec.message_expression)
                    ));
                }
                Ok(Value::Text(text)) if is_usable_message(text.trim()) => {
                    return Ok(Detail::with_rule(text.trim().to_owned(), constant));
                }
                _ => {}
            }
        }

        Ok(Detail::rule(constant))
    }
}

fn is_usable_message(text: &str) -> bool {
    !text.is_empty() && text.len() <= MESSAGE_BYTES_MAX && !text.contains('\n')
}

/// Identifies a rule in evaluation errors: by its `message`, or else by its expression.
fn name(rule: &Rule) -> &str {
    match rule.spec.message.trim() {
        "" => rule.spec.rule.trim(),
        message => message,
    }
}

/// Converts the new and the old value from JSON to CEL values.
fn values<'v>(
    value_type: &'v Type,
    value: &'v Json,
    old: Option<&'v Json>,
) -> Result<(Value<'v>, Option<Value<'v>>), EvalError> {
    let of = |json| Value::of_json(json, value_type);
    let old = old.map(of).transpose()?;
    Ok((of(value)?, old))
}

/// Returns the message for an evaluation error, and whether the remaining rules must be skipped.
fn evaluation_error(error: &EvalError, rule: &Rule) -> (String, bool) {
    let name = name(rule);
    match error {
        EvalError::NoSuchOverload | EvalError::NotApplicable(_) => {
            let detail = format!(
                "'{error}': call arguments did not match a supported operator, function or macro \
                 signature for rule: {name}"
            );
            (detail, false)
        }
        EvalError::TooCostly => {
            let detail = format!(
                "'{error}': no further validation rules will be run due to call cost exceeds limit \
                 for rule: {name}"
            );
            (detail, true)
        }
        EvalError::Other(_) => (format!("{error} evaluating rule: {name}"), false),
    }
}

/// The path at which a rule's failure is reported.
fn reported_path(rule: &Rule, path: &Path) -> Path {
    match &rule.spec.field_path {
        Some(below) => path.child(below),
        None => path.clone(),
    }
}

fn rule_error(rule: &Rule, node: &Node, value: &Json, message: Detail, path: &Path) -> Error {
    let path = reported_path(rule, path);
    let value = match value {
        _ if !node.release.has(Change::CelErrorsShowValues) => {
            node.kind.map_or("", |kind| kind.name()).into()
        }
        Json::Object(_) | Json::Array(_) => Shown::omitted(),
        scalar => bad_value(scalar),
    };
    match rule.spec.reason.as_str() {
        "FieldValueForbidden" => Error::forbidden(&path, message),
        "FieldValueRequired" => Error::required(&path, message),
        "FieldValueDuplicate" => Error::duplicate(&path, value),
        _ => Error::invalid(&path, value, message),
    }
}
