//! Structural validation of a value against its schema.
//!
//! Upstream: `TypedValue.Validate`.

use std::collections::BTreeSet;
use std::fmt;

use api::json::{Fields as _, is_copy};
use api::schema::TypeDef;
use serde_json::Value;

use super::item::{check_element, path_element};
use super::node::{Scalar, SchemaNode, TraversalScope, ValueForm};
use crate::duplicates::PROBLEMS_MAX;
use crate::fieldset::{Path, PathElement};
use crate::go_text;

/// Whether sets and list maps may have duplicate items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duplicates {
    /// Duplicates are accepted, as in stored objects.
    Allowed,
    /// Duplicates are errors, as in applied objects.
    Refused,
}

/// Schema violations. Displays as `.spec.zoo: field not declared in schema`, or as several such
/// lines below `errors:`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid(Vec<SchemaViolation>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct SchemaViolation {
    path: Path,
    message: String,
    /// For a list whose items cannot be told apart.
    in_list: Option<ListFault>,
}

/// Why the items of a set or list map cannot be merged, in words that quote no value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListFault {
    /// The list's path with indexes in place of keys, such as `.spec.containers[0].env`.
    path: String,
    /// Which item is at fault, and why.
    pub why: String,
}

impl ListFault {
    /// The list's path, such as `spec.containers[0].env`.
    #[must_use]
    pub fn path(&self) -> &str {
        self.path.strip_prefix('.').unwrap_or(&self.path)
    }
}

impl Invalid {
    /// The first list that has a repeated item, or an item without a key.
    #[must_use]
    pub fn first_list_fault(self) -> Option<ListFault> {
        self.0.into_iter().find_map(|violation| violation.in_list)
    }
}

impl fmt::Display for SchemaViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.0.is_empty() {
            f.write_str(&self.message)
        } else {
            write!(f, "{}: {}", self.path, self.message)
        }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [problem] = self.0.as_slice() {
            return problem.fmt(f);
        }
        f.write_str("errors:")?;
        self.0.iter().try_for_each(|problem| write!(f, "\n  {problem}"))
    }
}

impl std::error::Error for Invalid {}

/// Checks that all fields are declared, values have the right types, and list items have keys.
///
/// # Errors
///
/// [`Invalid`] with up to 100 violations, in document order.
pub fn validate(type_def: &TypeDef, value: &Value, duplicates: Duplicates) -> Result<(), Invalid> {
    let mut validator = Validator { duplicates, problems: Vec::new() };
    validator.value(SchemaNode::Struct(type_def), TraversalScope::Everything, value);
    if validator.problems.is_empty() { Ok(()) } else { Err(Invalid(validator.problems)) }
}

/// Whether both objects of an update are valid, with duplicates allowed and managedFields skipped.
/// A top-level field that is the same in both objects is checked only once.
pub(crate) fn are_valid(type_def: &TypeDef, old: &Value, new: &Value) -> bool {
    let root = SchemaNode::Struct(type_def);
    let mut validator = Validator { duplicates: Duplicates::Allowed, problems: Vec::new() };
    validator.value(root, TraversalScope::Object, old);

    if let Value::Object(members) = new {
        let changed =
            members.iter().filter(|(name, new)| new.is_null() || !is_copy(old.member(name), new));
        validator.members(root, TraversalScope::Object, changed);
    } else {
        validator.value(root, TraversalScope::Object, new);
    }

    validator.problems.is_empty()
}

/// Collects schema violations. They are rare, so their paths are built only as the recursion
/// unwinds.
struct Validator {
    duplicates: Duplicates,
    problems: Vec<SchemaViolation>,
}

impl Validator {
    /// Runs `check`, and prepends `element` to the paths of the problems that it finds.
    /// `step` is the same element without any value.
    fn below(
        &mut self,
        element: impl Fn() -> PathElement,
        step: fmt::Arguments<'_>,
        check: impl FnOnce(&mut Self),
    ) {
        let known = self.problems.len();
        check(self);
        for problem in &mut self.problems[known..] {
            problem.path.0.insert(0, element());
            if let Some(fault) = &mut problem.in_list {
                fault.path = format!("{step}{}", fault.path);
            }
        }
    }

    fn value(&mut self, node: SchemaNode<'_>, scope: TraversalScope, value: &Value) {
        if value.is_null() || matches!(node, SchemaNode::Opaque | SchemaNode::Untyped) {
            return;
        }
        match (node.form(), node, value) {
            (ValueForm::Map, _, Value::Object(members)) => self.members(node, scope, members),
            (ValueForm::Map, ..) => {
                self.note(format!("expected map, got {}", go_pointer_text(value)));
            }
            (ValueForm::List, _, Value::Array(items)) => self.items(node, items),
            (ValueForm::List, ..) => {
                self.note(format!("expected list, got {}", go_pointer_text(value)));
            }
            (ValueForm::Scalar, SchemaNode::Scalar(scalar), _) => self.scalar(scalar, value),
            (ValueForm::Scalar, ..) => {}
        }
    }

    fn members<'v>(
        &mut self,
        node: SchemaNode<'_>,
        scope: TraversalScope,
        members: impl IntoIterator<Item = (&'v String, &'v Value)>,
    ) {
        for (name, member) in members {
            let Some(scope) = scope.enter(name) else { continue };
            let declared = node.member(name);
            self.below(
                || PathElement::field(name),
                format_args!(".{name}"),
                |this| match declared {
                    Some(declared) => this.value(declared, scope, member),
                    None => this.note("field not declared in schema".to_owned()),
                },
            );
            if declared.is_none() {
                // kube-apiserver stops validating a map at its first undeclared field.
                return;
            }
        }
    }

    fn items(&mut self, node: SchemaNode<'_>, items: &[Value]) {
        let mut seen = BTreeSet::new();
        for (index, item) in items.iter().enumerate() {
            let element = || {
                path_element(node, item)
                    .unwrap_or(PathElement::Index(i64::try_from(index).unwrap_or(i64::MAX)))
            };
            if !node.is_atomic() {
                if let Err(error) = check_element(node, item) {
                    let message = format!("element {index}: {error}");
                    self.note_in_list(message.clone(), message);
                    return;
                }
                if self.duplicates == Duplicates::Refused && !seen.insert(element()) {
                    let key = key_names(&element());
                    self.note_in_list(
                        format!("duplicate entries for key {}", element()),
                        format!("duplicate entries: item {index} has the {key} of an earlier item"),
                    );
                }
            }
            self.below(element, format_args!("[{index}]"), |this| {
                this.value(node.item(), TraversalScope::Everything, item);
            });
        }
    }

    fn scalar(&mut self, scalar: Scalar, value: &Value) {
        match (scalar, value) {
            (Scalar::Text, Value::String(_))
            | (Scalar::Number, Value::Number(_))
            | (Scalar::Boolean, Value::Bool(_))
            | (Scalar::Any, Value::String(_) | Value::Number(_) | Value::Bool(_)) => {}
            (Scalar::Text, _) => self.note(format!(
                "expected string, got &value.valueUnstructured{{Value:{}}}",
                go_text::syntax(value)
            )),
            (Scalar::Number, _) => self.note(format!(
                "expected numeric (int or float), got {}",
                go_text::type_name(value)
            )),
            (Scalar::Boolean, _) => {
                self.note(format!("expected boolean, got {}", go_pointer_text(value)));
            }
            (Scalar::Any, _) => {
                self.note(format!("expected any scalar, got {}", go_pointer_text(value)));
            }
        }
    }

    fn note(&mut self, message: String) {
        self.push(message, None);
    }

    fn note_in_list(&mut self, message: String, why: String) {
        self.push(message, Some(ListFault { path: String::new(), why }));
    }

    fn push(&mut self, message: String, in_list: Option<ListFault>) {
        if self.problems.len() < PROBLEMS_MAX {
            self.problems.push(SchemaViolation { path: Path::default(), message, in_list });
        }
    }
}

/// What identifies an item, such as `containerPort and protocol`.
fn key_names(item: &PathElement) -> String {
    match item {
        PathElement::Key(fields) => {
            Vec::from_iter(fields.iter().map(|(name, _)| name.as_str())).join(" and ")
        }
        _ => "value".to_owned(),
    }
}

/// Formats a value as Go prints a pointer to its wrapper struct: `&{value}`.
fn go_pointer_text(value: &Value) -> String {
    format!("&{{{}}}", go_text::plain(value))
}

#[cfg(test)]
mod tests {
    use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
    use api::schema::Described;
    use serde_json::json;

    use super::*;

    fn problems<T: Described>(value: &Value) -> String {
        match validate(T::type_def().unwrap(), value, Duplicates::Refused) {
            Ok(()) => String::new(),
            Err(invalid) => invalid.to_string(),
        }
    }

    #[test]
    fn each_problem_is_named_with_its_path() {
        for (value, text) in [
            (json!({"spec": {"zoo": 1}}), ".spec.zoo: field not declared in schema"),
            (json!({"metadata": 5}), ".metadata: expected map, got &{5}"),
            (json!({"spec": {"rules": {"a": "b"}}}), ".spec.rules: expected list, got &{map[a:b]}"),
            (
                json!({"metadata": {"labels": {"a": 5}}}),
                ".metadata.labels.a: expected string, got &value.valueUnstructured{Value:5}",
            ),
            (
                json!({"spec": {"matchingPrecedence": "x"}}),
                ".spec.matchingPrecedence: expected numeric (int or float), got string",
            ),
            (
                json!({"spec": {"rules": [{"resourceRules": [{"clusterScope": "x"}]}]}}),
                ".spec.rules[0].resourceRules[0].clusterScope: expected boolean, got &{x}",
            ),
            (
                json!({"metadata": {"finalizers": ["x", null]}}),
                ".metadata.finalizers: element 1: associative list without keys has an element \
                 that's an explicit null",
            ),
            (
                json!({"metadata": {"finalizers": [["x"]]}}),
                ".metadata.finalizers: element 0: not supported: associative list with lists as \
                 elements",
            ),
            (
                json!({"status": {"conditions": [{"status": "True"}]}}),
                ".status.conditions: element 0: associative list with keys has an element that \
                 omits all key fields [\"type\"] (and doesn't have default values for any key \
                 fields)",
            ),
            (json!({"spec": null, "metadata": {"labels": null}}), ""),
        ] {
            assert_eq!(problems::<FlowSchema>(&value), text, "{value}");
        }
    }

    #[test]
    fn several_problems_are_listed_below_each_other() {
        let value = json!({"spec": {"type": 1, "zoo": 1}, "zoo": 1});
        assert_eq!(
            problems::<PriorityLevelConfiguration>(&value),
            "errors:\n  .spec.type: expected string, got &value.valueUnstructured{Value:1}\n  \
             .spec.zoo: field not declared in schema\n  .zoo: field not declared in schema"
        );
    }

    #[test]
    fn items_that_come_twice_are_refused_unless_they_are_allowed() {
        let value = json!({"status": {"conditions": [{"type": "B"}, {"type": "B"}]}});
        assert_eq!(
            problems::<FlowSchema>(&value),
            ".status.conditions: duplicate entries for key [type=\"B\"]"
        );
        let type_def = FlowSchema::type_def().unwrap();
        assert_eq!(validate(type_def, &value, Duplicates::Allowed), Ok(()));
    }

    #[test]
    fn an_update_is_valid_only_if_both_objects_are() {
        let type_def = FlowSchema::type_def().unwrap();
        let is_valid = |object| validate(type_def, object, Duplicates::Allowed).is_ok();
        let objects = [
            json!({"spec": {}}),
            json!({"spec": {"zoo": 1}}),
            json!({"spec": {}, "status": 1}),
            json!({"zoo": null}),
            json!(1),
        ];
        for old in &objects {
            for new in &objects {
                assert_eq!(
                    are_valid(type_def, old, new),
                    is_valid(old) && is_valid(new),
                    "{old} {new}"
                );
            }
        }
    }
}
