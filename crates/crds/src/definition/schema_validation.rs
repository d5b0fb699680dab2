//! Validation of a CRD's schema beyond being structural: unsupported keywords, and the compilation
//! and cost of CEL rules. Matches Kubernetes' `ValidateCustomResourceDefinitionOpenAPISchema`.

use std::cmp::Reverse;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, Path, Shown};

use super::{field_path, go_format, list_types};
use crate::rules::{self, CheckedRule, StoredExpressions};
use crate::schema::{META, Node, SchemaType};

/// The limits on the estimated cost of one CEL rule, and of all rules of a schema.
const RULE_COST_MAX: u64 = 10_000_000;
const SCHEMA_COST_MAX: u64 = 100_000_000;
/// The number of most expensive rules that are reported when a schema exceeds its cost limit.
const EXPENSIVE_MAX: usize = 4;
const TYPES: [&str; 6] = ["array", "boolean", "integer", "number", "object", "string"];
const REASONS: [&str; 4] =
    ["FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired"];

/// Validates a schema. CEL rules are compiled only if `root`, the parsed schema, is given.
pub(super) fn validate(
    schema: &Value,
    root: Option<&Node>,
    path: &Path,
    is_stored: bool,
    expressions: &StoredExpressions<'_>,
) -> ErrorList {
    let mut walker = SchemaWalker { is_stored, expressions, total: 0, expensive: Vec::new() };
    let scope = SubschemaContext {
        is_root: true,
        no_defaults: None,
        in_meta: false,
        uncorrelatable: None,
        node: root,
        cardinality: Some(1),
    };
    let found = walker.walk(schema, path, &scope);
    let mut errors = found.schema;
    errors.extend(found.rules);
    walker.total(&mut errors, path);
    errors
}

/// The context that a subschema inherits from its parents.
#[derive(Clone)]
struct SubschemaContext<'n> {
    is_root: bool,
    /// If defaults are forbidden here, the reason for the error message.
    no_defaults: Option<String>,
    in_meta: bool,
    /// The path of the outermost enclosing list that is not a map list, or object with an unknown
    /// `x-kubernetes-map-type`. The values in it cannot be correlated with old ones, so rules below
    /// it cannot use `oldSelf`.
    uncorrelatable: Option<Path>,
    /// The parsed subschema; `None` where CEL rules are not compiled.
    node: Option<&'n Node>,
    /// The maximum number of values of this subschema in one object; `None` if unbounded.
    cardinality: Option<u64>,
}

impl<'n> SubschemaContext<'n> {
    /// The scope of a subschema whose rules are not compiled, such as one inside `allOf`.
    fn nested(&self) -> Self {
        Self { is_root: false, node: None, ..self.clone() }
    }

    fn below(&self, node: Option<&'n Node>) -> Self {
        let cardinality = self.node.and_then(|node| {
            self.cardinality.zip(elements_max(node)).map(|(count, max)| count.saturating_mul(max))
        });
        Self { is_root: false, node, cardinality, ..self.clone() }
    }

    fn uncorrelated(mut self, path: &Path) -> Self {
        self.uncorrelatable.get_or_insert_with(|| path.clone());
        self
    }
}

/// The factor that a schema adds to the cardinality of its subschemas: `maxItems` of a list,
/// `maxProperties` of a map, otherwise 1. `None` if unbounded.
fn elements_max(node: &Node) -> Option<u64> {
    let bound = |bound: Option<i64>| bound.map(|bound| u64::try_from(bound).unwrap_or(0));
    match node.kind {
        Some(SchemaType::Object) if node.additional.is_some() => {
            bound(node.constraints().max_properties)
        }
        Some(SchemaType::Array) => bound(node.constraints().max_items),
        _ => Some(1),
    }
}

#[derive(Default)]
struct SchemaErrors {
    schema: ErrorList,
    rules: ErrorList,
}

impl SchemaErrors {
    fn merge(&mut self, other: Self) {
        self.schema.extend(other.schema);
        self.rules.extend(other.rules);
    }
}

/// Walks a schema and sums the estimated cost of its CEL rules.
struct SchemaWalker<'s> {
    /// Whether an update leaves the schema unchanged. As in kube-apiserver, the cost limit per rule
    /// then does not apply, but the limit on the total does.
    is_stored: bool,
    expressions: &'s StoredExpressions<'s>,
    total: u64,
    expensive: Vec<(u64, Path)>,
}

impl SchemaWalker<'_> {
    fn walk(&mut self, schema: &Value, path: &Path, scope: &SubschemaContext<'_>) -> SchemaErrors {
        let mut found = SchemaErrors::default();
        if !schema.is_object() {
            return found;
        }

        reject_unsupported_keywords(&mut found.schema, schema, path, scope);
        if schema.flag("uniqueItems") {
            let detail = "uniqueItems cannot be set to true since the runtime complexity becomes \
                          quadratic";
            found.schema.push(Error::forbidden(&path.child("uniqueItems"), detail));
        }

        self.walk_properties(&mut found, schema, path, scope);
        if schema.has("not") {
            found.merge(self.walk(schema.member("not"), &path.child("not"), &scope.nested()));
        }
        for junctor in ["allOf", "oneOf", "anyOf"] {
            for (index, nested) in schema.items(junctor).iter().enumerate() {
                found.merge(self.walk(nested, &path.child(junctor).index(index), &scope.nested()));
            }
        }
        for keyword in ["patternProperties", "definitions", "dependencies"] {
            for (name, nested) in schema.sorted(keyword) {
                found.merge(self.walk(nested, &path.child(keyword).key(name), &scope.nested()));
            }
        }
        for (index, nested) in schema.items("items").iter().enumerate() {
            found.merge(self.walk(nested, &path.child("items").index(index), &scope.nested()));
        }

        let items = schema.member("items");
        if items.is_object() {
            let mut below = scope.below(scope.node.and_then(|node| node.items.as_deref()));
            if schema.text("x-kubernetes-list-type") != "map" {
                below = below.uncorrelated(path);
            }
            found.merge(self.walk(items, &path.child("items"), &below));
        }

        list_types::validate(&mut found.schema, schema, path);
        self.rules(&mut found, schema, path, scope);
        found
    }

    fn walk_properties(
        &mut self,
        found: &mut SchemaErrors,
        schema: &Value,
        path: &Path,
        scope: &SubschemaContext<'_>,
    ) {
        let properties = schema.sorted("properties");
        let additional = schema.member("additionalProperties");
        if !additional.is_null() {
            let path = path.child("additionalProperties");
            if !properties.is_empty() && additional != &Value::Bool(true) {
                let detail = "additionalProperties and properties are mutual exclusive";
                found.schema.push(Error::forbidden(&path, detail));
            }
            let mut below = scope.below(scope.node.and_then(Node::additional_schema));
            if scope.in_meta {
                let reason = "inside additionalProperties applying to object metadata";
                below.no_defaults = Some(reason.to_owned());
            }
            found.merge(self.walk(additional, &path, &below));
        }

        let map_type = schema.member("x-kubernetes-map-type").as_str();
        let has_meta = scope.is_root || schema.flag("x-kubernetes-embedded-resource");
        for (name, property) in properties {
            let mut below = scope.below(scope.node.and_then(|node| node.property(name)));
            if !matches!(map_type, None | Some("atomic" | "granular")) {
                below = below.uncorrelated(path);
            }
            if has_meta && META.contains(&name.as_str()) {
                below.in_meta = true;
                if scope.is_root {
                    below.no_defaults = Some(format!("in top-level {name}"));
                }
            }
            found.merge(self.walk(property, &path.child("properties").key(name), &below));
        }
    }

    fn rules(
        &mut self,
        found: &mut SchemaErrors,
        schema: &Value,
        path: &Path,
        scope: &SubschemaContext<'_>,
    ) {
        let rules = schema.items("x-kubernetes-validations");
        if rules.is_empty() {
            return;
        }
        let path = path.child("x-kubernetes-validations");
        for (index, rule) in rules.iter().enumerate() {
            validate_rule_fields(&mut found.schema, rule, schema, &path.index(index));
        }

        let Some(node) = scope.node else { return };
        if !found.schema.is_empty() {
            return;
        }
        match rules::check(node, scope.is_root || node.embedded, self.expressions) {
            Err(problem) => found.rules.push(Error::internal(&path, problem)),
            Ok(checked) => {
                for (index, (rule, checked)) in rules.iter().zip(checked).enumerate() {
                    self.rule(&mut found.rules, rule, &checked, &path.index(index), scope);
                }
            }
        }
    }

    fn rule(
        &mut self,
        errors: &mut ErrorList,
        rule: &Value,
        checked: &CheckedRule,
        path: &Path,
        scope: &SubschemaContext<'_>,
    ) {
        let bad_value = || Shown::json(&go_format::rule(rule));
        let rule_path = path.child("rule");
        let cost =
            checked.cost.saturating_mul(scope.cardinality.unwrap_or(checked.cardinality_max));
        self.add_cost(errors, cost, "estimated rule cost", &rule_path);
        if let Some(problem) = &checked.problem {
            let detail = Detail::of_compile_error(rule.text("rule"), problem.clone());
            errors.push(Error::invalid(&rule_path, bad_value(), detail));
        }

        let message_path = path.child("messageExpression");
        match &checked.message {
            None => {}
            Some(Err(problem)) => {
                let source = rule.text("messageExpression");
                let detail = Detail::of_compile_error(source, problem.clone());
                errors.push(Error::invalid(&message_path, bad_value(), detail));
            }
            Some(Ok(cost)) => {
                self.add_cost(errors, *cost, "estimated messageExpression cost", &message_path);
            }
        }

        if checked.uses_old_self {
            if let Some(uncorrelatable) = &scope.uncorrelatable {
                let detail = format!(
                    "oldSelf cannot be used on the uncorrelatable portion of the schema within \
                     {uncorrelatable}"
                );
                errors.push(Error::invalid(&rule_path, rule.text("rule"), detail));
            }
        } else if rule.has("optionalOldSelf") {
            let detail = "may not be set if oldSelf is not used in rule";
            let path = path.child("optionalOldSelf");
            errors.push(Error::invalid(&path, rule.flag("optionalOldSelf"), detail));
        }
    }

    fn add_cost(&mut self, errors: &mut ErrorList, cost: u64, name: &str, path: &Path) {
        if cost > RULE_COST_MAX && !self.is_stored {
            errors.push(Error::forbidden(path, over_budget(name, cost, RULE_COST_MAX)));
        }
        self.total = self.total.saturating_add(cost);
        if cost >= SCHEMA_COST_MAX / 100 {
            self.expensive.push((cost, path.clone()));
        }
    }

    fn total(mut self, errors: &mut ErrorList, path: &Path) {
        if self.total <= SCHEMA_COST_MAX {
            return;
        }
        self.expensive.sort_by_key(|(cost, _)| Reverse(*cost));
        for (_, path) in self.expensive.iter().take(EXPENSIVE_MAX) {
            let detail = "contributed to estimated rule cost total exceeding cost limit for entire \
                          OpenAPIv3 schema";
            errors.push(Error::forbidden(path, detail));
        }
        let name = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema";
        errors.push(Error::forbidden(path, over_budget(name, self.total, SCHEMA_COST_MAX)));
    }
}

fn over_budget(name: &str, cost: u64, max: u64) -> String {
    let factor = cost as f64 / max as f64;
    let factor = if factor > 100.0 {
        "more than 100x".to_owned()
    } else if factor < 1.5 {
        format!("{factor:.6}x")
    } else {
        format!("{factor:.1}x")
    };
    format!(
        "{name} exceeds budget by factor of {factor} (try simplifying the rule, or adding maxItems, \
         maxProperties, and maxLength where arrays, maps, and strings are declared)"
    )
}

fn reject_unsupported_keywords(
    errors: &mut ErrorList,
    schema: &Value,
    path: &Path,
    scope: &SubschemaContext<'_>,
) {
    let kind = schema.text("type");
    if !kind.is_empty() && !TYPES.contains(&kind) {
        errors.push(Error::not_supported(&path.child("type"), kind, &TYPES));
    }
    if let Some(reason) = scope.no_defaults.as_ref().filter(|_| schema.has("default")) {
        errors.push(Error::forbidden(&path.child("default"), format!("must not be set {reason}")));
    }

    for name in
        ["id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref"]
    {
        let is_set = match schema.member(name) {
            Value::Null => false,
            Value::String(text) => !text.is_empty() || name == "$ref",
            Value::Object(fields) => {
                !fields.is_empty() || matches!(name, "additionalItems" | "dependencies")
            }
            _ => true,
        };
        if is_set {
            errors.push(Error::forbidden(&path.child(name), format!("{name} is not supported")));
        }
    }

    if kind == "null" {
        let detail = "type cannot be set to null, use nullable as an alternative";
        errors.push(Error::forbidden(&path.child("type"), detail));
    }
    if schema.member("items").is_array() {
        let detail = "items must be a schema object and not an array";
        errors.push(Error::forbidden(&path.child("items"), detail));
    }
    if scope.in_meta && schema.flag("x-kubernetes-embedded-resource") {
        let path = path.child("x-kubernetes-embedded-resource");
        errors.push(Error::forbidden(&path, "must not be used inside of resource meta"));
    }
}

fn has_line_break(text: &str) -> bool {
    text.contains(['\n', '\r'])
}

/// Validates the fields of an `x-kubernetes-validations` entry, without compiling its expressions.
fn validate_rule_fields(errors: &mut ErrorList, rule: &Value, schema: &Value, path: &Path) {
    let [text, message, expression] =
        ["rule", "message", "messageExpression"].map(|key| rule.text(key));
    let message_path = path.child("message");
    if text.trim().is_empty() {
        errors.push(Error::required(&path.child("rule"), "rule is not specified"));
    } else if !message.is_empty() && message.trim().is_empty() {
        let detail = "must be non-empty if specified";
        errors.push(Error::invalid(&message_path, message, detail));
    } else if has_line_break(message.trim()) {
        let detail = "must not contain line breaks";
        errors.push(Error::invalid(&message_path, message, detail));
    } else if has_line_break(text.trim()) && message.trim().is_empty() {
        let detail = "message must be specified if rule contains line breaks";
        errors.push(Error::required(&message_path, detail));
    }
    if !expression.is_empty() && expression.trim().is_empty() {
        let detail = "messageExpression must be non-empty if specified";
        errors.push(Error::required(&path.child("messageExpression"), detail));
    }

    let reason = rule.text("reason");
    if rule.has("reason") && !REASONS.contains(&reason) {
        let bad_reason = Shown::json(&reason);
        errors.push(Error::not_supported(&path.child("reason"), bad_reason, &REASONS));
    }

    let field = rule.text("fieldPath");
    let field_error = |detail| Error::invalid(&path.child("fieldPath"), field, detail);
    if field.is_empty() {
        return;
    }
    if field.trim().is_empty() {
        errors.push(field_error("must be non-empty if specified"));
    }
    if has_line_break(field) {
        errors.push(field_error("must not contain line breaks"));
    }
    if field_path::resolve(field, schema, true).is_err() {
        errors.push(field_error("must be a valid path"));
    }
}
