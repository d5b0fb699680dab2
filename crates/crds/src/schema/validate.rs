//! Validates values against an OpenAPI schema, with the messages of kube-openapi's validator.

mod numbers;
mod result;

use api::json::find;
use api::quote::go_quote;
use features::{Change, Release};
use serde_json::{Map, Value};
use validation::field::{Detail, Error, ErrorList, Path, Shown, clipped};

use super::correlate::{OldValue, is_unchanged};
use super::lists::{bad_value, sorted};
use super::node::{Additional, Node, SchemaType};
use result::ValidationOutcome;

/// Validates a value. With `old`, errors in unchanged values are ignored (ratcheting).
pub(crate) fn validate(node: &Node, value: &Value, old: Option<&Value>) -> ErrorList {
    let errors = check(node, value, OldValue::Unknown, &ValuePath::Root).errors;
    // Ratcheting only removes errors, so a valid value need not be correlated with the old one.
    match old {
        Some(old) if !errors.is_empty() => {
            check(node, value, OldValue::Known(old), &ValuePath::Root).errors
        }
        _ => errors,
    }
}

/// Validates a value as if it were the root, then prefixes each error's field with `path`. Paths
/// inside the messages stay relative.
pub(crate) fn validate_subschema(
    node: &Node,
    value: &Value,
    old: Option<&Value>,
    path: &Path,
) -> ErrorList {
    let below = |mut error: Error| {
        error.field = match error.field.as_str() {
            "<nil>" => path.to_string(),
            field => format!("{path}.{field}"),
        };
        error
    };
    validate(node, value, old).into_iter().map(below).collect()
}

/// The path of the value being validated, in the notation of kube-openapi's messages.
/// It is formatted only when an error is reported.
enum ValuePath<'a> {
    Root,
    Field(&'a Self, &'a str),
    Item(&'a Self, usize),
}

impl<'a> ValuePath<'a> {
    fn child(&'a self, name: &'a str) -> Self {
        Self::Field(self, name)
    }

    fn item(&'a self, index: usize) -> Self {
        Self::Item(self, index)
    }

    fn text(&self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Field(parent, name) => {
                let parent = parent.text();
                let dot = if parent.is_empty() { "" } else { "." };
                parent + dot + clipped(name)
            }
            Self::Item(parent, index) => parent.text() + &format!("[{index}]"),
        }
    }

    /// The `field` of an error; `<nil>` at the root.
    fn field(&self) -> Path {
        Path::new(&self.text())
    }

    /// `what` is the rule. The log shows it without the path, whose keys may be values.
    fn invalid(&self, value: Shown, what: &str) -> Error {
        let text = format!("{} in body {what}", self.text());
        Error::invalid(&self.field(), value, Detail::with_rule(text, what.to_owned()))
    }

    fn too_few(&self, size: usize, min: i64, unit: &str, release: Release) -> Error {
        if release.has(Change::TooFew) {
            return Error::too_few(&self.field(), size, usize::try_from(min).unwrap_or(0));
        }
        self.invalid(size.into(), &format!("should have at least {min} {unit}"))
    }

    fn wrong_type(&self, expected: &str, found: &str) -> Error {
        let detail =
            format!("{} in body must be of type {expected}: {}", self.text(), go_quote(found));
        let rule = format!("must be of type {expected}");
        Error::type_invalid(&self.field(), found, Detail::with_rule(detail, rule))
    }
}

fn check(node: &Node, value: &Value, old: OldValue<'_>, at: &ValuePath<'_>) -> ValidationOutcome {
    let outcome = check_unratcheted(node, value, old, at);
    match old {
        OldValue::Known(old) if !outcome.errors.is_empty() && is_unchanged(node, value, old) => {
            ValidationOutcome::default()
        }
        _ => outcome,
    }
}

fn check_unratcheted(
    node: &Node,
    value: &Value,
    old: OldValue<'_>,
    at: &ValuePath<'_>,
) -> ValidationOutcome {
    let mut outcome = ValidationOutcome::default();
    if value.is_null() {
        outcome.check(check_type(node, value, at));
        outcome.extend(check_enum(node, value, at));
        return outcome;
    }

    if node.kind.is_some() || node.int_or_string || node.format.is_some() {
        let error = check_type(node, value, at);
        outcome.matches += usize::from(error.is_none());
        outcome.check(error);
    }
    outcome.merge(check_junctors(node, value, at));

    match value {
        Value::String(text) => {
            outcome.check(check_string(node, text, at));
            if node.format.is_some() {
                outcome.check(check_format(node, text, at));
            }
        }
        Value::Number(number) => {
            outcome.extend(numbers::check(node, number, at));
            outcome.matches += 2;
        }
        Value::Array(items) => outcome.merge(check_items(node, items, old, at)),
        _ => {}
    }

    outcome.check(check_enum(node, value, at));
    if let Value::Object(fields) = value {
        outcome.merge(check_properties(node, fields, old, at));
    }

    outcome.matches += 1;
    outcome
}

/// The name of a value's JSON type in error messages.
fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_i64() => "integer",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

fn has_type(kind: SchemaType, value: &Value, release: Release) -> bool {
    match (kind, value) {
        (SchemaType::Integer, Value::Number(number)) => {
            number.is_i64()
                || number.as_f64().is_some_and(|float| numbers::is_integer(float, release))
        }
        (SchemaType::Number, Value::Number(_)) => true,
        (kind, value) => kind.name() == type_name(value),
    }
}

fn check_type(node: &Node, value: &Value, at: &ValuePath<'_>) -> Option<Error> {
    let expected = match (node.int_or_string, node.kind) {
        (true, _) => "integer,string",
        (false, Some(kind)) => kind.name(),
        (false, None) => "",
    };

    if value.is_null() {
        let is_invalid = !expected.is_empty() && !node.nullable;
        return is_invalid.then(|| at.wrong_type(expected, "null"));
    }

    let fits = if node.int_or_string {
        has_type(SchemaType::Integer, value, node.release) || value.is_string()
    } else {
        node.kind.is_some_and(|kind| has_type(kind, value, node.release))
    };
    if let Some(format) = &node.format {
        // With a format, kube-openapi lets any string or list pass unless the type is numeric.
        let is_sequence = value.is_string() || value.is_array();
        let is_numeric = node.int_or_string
            || matches!(node.kind, Some(SchemaType::Integer | SchemaType::Number));
        if !is_sequence && !fits {
            let found = match value {
                Value::Number(number) if number.is_i64() => "int64",
                Value::Number(_) => "float64",
                _ => "",
            };
            return Some(at.wrong_type(&format.name, found));
        }
        if is_sequence && !is_numeric {
            return None;
        }
    }

    (!fits).then(|| at.wrong_type(expected, type_name(value)))
}

fn check_enum(node: &Node, value: &Value, at: &ValuePath<'_>) -> Option<Error> {
    let allowed = &node.constraints().enumerated;
    if allowed.allows(value) {
        return None;
    }
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let texts: Vec<String> = allowed.values.iter().map(text).collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    // Go prints whole floats inside a list or an object without a fraction: `[3.0]` as `[3]`.
    let shown = if value.is_number() {
        bad_value(value)
    } else {
        bad_value(&crate::float::as_stored(value))
    };
    Some(Error::not_supported(&at.field(), shown, &texts))
}

fn length(text: &str) -> i64 {
    i64::try_from(text.chars().count()).unwrap_or(i64::MAX)
}

fn check_string(node: &Node, text: &str, at: &ValuePath<'_>) -> Option<Error> {
    let constraints = node.constraints();
    if let Some(max) = constraints.max_length.filter(|max| length(text) > *max) {
        return Some(Error::too_long(&at.field(), usize::try_from(max).unwrap_or(0)));
    }
    if let Some(min) = constraints.min_length.filter(|min| length(text) < *min) {
        if node.release.has(Change::TooFew) {
            return Some(Error::too_short(&at.field(), usize::try_from(min).unwrap_or(0)));
        }
        return Some(at.invalid(text.into(), &format!("should be at least {min} chars long")));
    }
    let pattern = constraints.pattern.as_ref().filter(|pattern| !pattern.is_match(text))?;
    Some(at.invalid(text.into(), &format!("should match '{}'", pattern.text)))
}

fn check_format(node: &Node, text: &str, at: &ValuePath<'_>) -> Option<Error> {
    let format = node.format.as_ref().filter(|format| !format.holds(text))?;
    // The format may well be `byte` or `password`.
    Some(at.wrong_type(&format.name, text).private())
}

fn count(length: usize) -> i64 {
    i64::try_from(length).unwrap_or(i64::MAX)
}

fn check_items(
    node: &Node,
    items: &[Value],
    old: OldValue<'_>,
    at: &ValuePath<'_>,
) -> ValidationOutcome {
    let mut outcome = ValidationOutcome::default();
    if let Some(schema) = &node.items {
        let old_items = old.items(&node.list);
        for (index, item) in items.iter().enumerate() {
            if outcome.is_full() {
                break;
            }
            outcome.merge(check(schema, item, old_items.of(item), &at.item(index)));
        }
    }

    let size = items.len();
    if let Some(min) = node.constraints().min_items.filter(|min| count(size) < *min) {
        outcome.extend(Some(at.too_few(size, min, "items", node.release)));
    }
    if let Some(max) = node.constraints().max_items.filter(|max| count(size) > *max) {
        let max = usize::try_from(max).unwrap_or(0);
        outcome.extend(Some(Error::too_many(&at.field(), size, max)));
    }
    outcome.matches += 2;
    outcome
}

fn check_properties(
    node: &Node,
    fields: &Map<String, Value>,
    old: OldValue<'_>,
    at: &ValuePath<'_>,
) -> ValidationOutcome {
    let mut outcome = ValidationOutcome::default();
    let size = fields.len();
    if let Some(min) = node.constraints().min_properties.filter(|min| count(size) < *min) {
        outcome.extend(Some(at.too_few(size, min, "properties", node.release)));
    }
    if let Some(max) = node.constraints().max_properties.filter(|max| count(size) > *max) {
        let max = usize::try_from(max).unwrap_or(0);
        outcome.extend(Some(Error::too_many(&at.field(), size, max)));
    }

    let in_order = sorted(fields);
    for &(name, child) in &in_order {
        if node.additional.is_none() || node.is_declared(name) || outcome.is_full() {
            continue;
        }
        match &node.additional {
            Some(Additional::Allowed(false)) => {
                let detail = format!("{}.{name} in body is a forbidden property", at.text());
                let detail = Detail::with_rule(detail, "has a forbidden property");
                outcome.extend(Some(Error::invalid(&at.field(), name, detail)));
            }
            Some(Additional::Schema(schema)) => {
                let old = old.field(name);
                outcome.merge(check(schema, child, old, &at.child(name)));
            }
            _ => {}
        }
    }

    for (name, child) in in_order {
        let Some(schema) = node.property(name) else { continue };
        let is_type =
            matches!(at, ValuePath::Root) && matches!(name.as_str(), "apiVersion" | "kind");
        let old = if is_type { OldValue::Unknown } else { old.field(name) };
        outcome.merge(check(schema, child, old, &at.child(name)));
    }

    for name in node.constraints().required.iter().filter(|name| find(fields, name).is_none()) {
        outcome.extend(Some(Error::required(&at.child(name).field(), "")));
    }

    outcome.matches += 1;
    outcome
}

/// Checks `anyOf`, `oneOf`, `allOf` and `not`, in this order. If all alternatives fail, the errors
/// of the closest match are reported.
fn check_junctors(node: &Node, value: &Value, at: &ValuePath<'_>) -> ValidationOutcome {
    let constraints = node.constraints();
    let mut outcome = ValidationOutcome::default();
    let run = |nodes: &[Node]| -> Vec<ValidationOutcome> {
        nodes.iter().map(|node| check_unratcheted(node, value, OldValue::Unknown, at)).collect()
    };
    let fail = |outcome: &mut ValidationOutcome, what: String| {
        let subject = go_quote(&at.text());
        let detail = Detail::with_rule(format!("{subject} {what}"), what);
        outcome.extend(Some(Error::invalid(&"<nil>", "", detail)));
    };

    if !constraints.any_of.is_empty() {
        let outcomes = run(&constraints.any_of);
        match outcomes.iter().position(ValidationOutcome::is_valid) {
            Some(first) => outcome.matches += outcomes[first].matches,
            None => {
                fail(&mut outcome, "must validate at least one schema (anyOf)".to_owned());
                outcome.merge(ValidationOutcome::best(outcomes));
            }
        }
    }

    if !constraints.one_of.is_empty() {
        let outcomes = run(&constraints.one_of);
        let what = "must validate one and only one schema (oneOf).";
        match outcomes.iter().filter(|outcome| outcome.is_valid()).count() {
            1 => {
                outcome.matches +=
                    outcomes.iter().find(|each| each.is_valid()).map_or(0, |each| each.matches);
            }
            0 => {
                fail(&mut outcome, format!("{what} Found none valid"));
                outcome.merge(ValidationOutcome::best(outcomes));
            }
            valid => fail(&mut outcome, format!("{what} Found {valid} valid alternatives")),
        }
    }

    if !constraints.all_of.is_empty() {
        let outcomes = run(&constraints.all_of);
        let valid = outcomes.iter().filter(|outcome| outcome.is_valid()).count();
        let all = outcomes.len();
        for each in outcomes {
            outcome.merge(each);
        }
        if valid != all {
            let none = if valid == 0 { ". None validated" } else { "" };
            fail(&mut outcome, format!("must validate all the schemas (allOf){none}"));
        }
    }

    if let Some(node) = &constraints.not
        && check_unratcheted(node, value, OldValue::Unknown, at).is_valid()
    {
        fail(&mut outcome, "must not validate the schema (not)".to_owned());
    }

    outcome.matches += 2;
    outcome
}
