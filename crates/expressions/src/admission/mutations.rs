//! Evaluation of a MutatingAdmissionPolicy.

use api::json::Fields;
use features::Release;
use serde_json::{Map, Value as Json};

use super::frame::PolicyFrame;
use super::{CostBudget, ExpectedType, Expression, POLICY_COST_MAX, Part, Subject};
use crate::cel::Value;
use crate::cel::{Dialect, misplaced_type_names};

/// The compiled `spec` of a MutatingAdmissionPolicy.
#[derive(Debug)]
pub struct Mutations {
    frame: PolicyFrame,
    list: Vec<Mutation>,
}

/// One of the `mutations`.
#[derive(Debug)]
struct Mutation {
    kind: PatchType,
    expression: Expression,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PatchType {
    Apply,
    Patch,
}

/// The result of a mutation, for the caller to apply to the object.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// An apply configuration to merge into the object.
    Apply(Map<String, Json>),
    /// A JSON patch.
    Patch(Json),
}

impl Mutations {
    /// Compiles a policy. Compile errors are kept, and reported on evaluation.
    #[must_use]
    pub fn compile(spec: &Json, release: Release) -> Self {
        let frame = PolicyFrame::compile(spec, release);
        let scope = frame.variables.scope();
        let compile = |mutation: &Json| {
            let (kind, member) = match mutation.text("patchType") {
                "JSONPatch" => (PatchType::Patch, "jsonPatch"),
                _ => (PatchType::Apply, "applyConfiguration"),
            };
            let wanted = match kind {
                PatchType::Apply => ExpectedType::Object,
                PatchType::Patch => ExpectedType::Operations,
            };
            let text = mutation[member].text("expression").trim();
            let expression = Expression::compile(text, &scope, wanted, Dialect::Mutations);
            Mutation { kind, expression }
        };
        let list = spec.items("mutations").iter().map(compile).collect();
        Self { frame, list }
    }

    /// Whether `failurePolicy` is `Fail`: an evaluation error rejects the request.
    #[must_use]
    pub fn fails(&self) -> bool {
        self.frame.fails
    }

    /// The number of mutations. They are applied in order.
    #[must_use]
    pub fn len(&self) -> usize {
        self.list.len()
    }

    /// Whether the policy has no mutations.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The compile errors, each with its list and index.
    #[must_use]
    pub fn problems(&self) -> Vec<(Part, usize, &str)> {
        let mut problems = self.frame.problems();
        for (index, mutation) in self.list.iter().enumerate() {
            let part = match mutation.kind {
                PatchType::Apply => Part::Apply,
                PatchType::Patch => Part::Patch,
            };
            let problem = mutation.expression.problem();
            problems.extend(problem.map(|why| (part, index, why)));
        }
        problems
    }

    /// Whether the request satisfies the policy's `matchConditions`.
    ///
    /// # Errors
    ///
    /// The messages of the conditions that failed to evaluate.
    pub fn concerns(&self, subject: &Subject<'_>) -> Result<bool, String> {
        self.frame.conditions.hold(subject)
    }

    /// Evaluates the mutation at `index`.
    ///
    /// # Errors
    ///
    /// The expression fails to compile or evaluate, or its result is unusable.
    pub fn change(&self, index: usize, subject: &Subject<'_>) -> Result<Change, String> {
        let Some(mutation) = self.list.get(index) else {
            return Err("policy evaluator is nil".to_owned());
        };
        let mut values = self.frame.variables.values(subject);
        let value = values.evaluate(&mutation.expression, &mut CostBudget::new(POLICY_COST_MAX))?;
        match mutation.kind {
            PatchType::Apply => apply_configuration(&value).map(Change::Apply),
            PatchType::Patch => operations(&value).map(Change::Patch),
        }
    }
}

fn apply_configuration(value: &Value<'_>) -> Result<Map<String, Json>, String> {
    check_type_names(value)?;
    match value.to_json()? {
        Json::Object(members) => Ok(members),
        _ => Err("unsupported return type from ApplyConfiguration expression".to_owned()),
    }
}

fn check_type_names(value: &Value<'_>) -> Result<(), String> {
    match misplaced_type_names(value) {
        problems if problems.is_empty() => Ok(()),
        problems => Err(format!("type mismatch: {}", problems.join("\n"))),
    }
}

fn operations(value: &Value<'_>) -> Result<Json, String> {
    let not_a_list = "type mismatch: JSONPatchType.expression should evaluate to array";
    let list = value.elements().map_err(|_| not_a_list.to_owned())?;
    list.iter().map(operation).collect()
}

fn operation(value: &Value<'_>) -> Result<Json, String> {
    let Value::ObjectLiteral(literal) = value else {
        return Err(
            "type mismatch: JSONPatchType.expression should evaluate to array of JSONPatch"
                .to_owned(),
        );
    };

    let text = |name: &str| match literal.field(name) {
        Some(Value::Text(text)) => text.to_string(),
        _ => String::new(),
    };

    let mut operation = Map::new();
    operation.insert("op".to_owned(), text("op").into());
    operation.insert("path".to_owned(), text("path").into());
    let from = text("from");
    if !from.is_empty() {
        operation.insert("from".to_owned(), from.into());
    }

    if let Some(value) = literal.field("value") {
        check_type_names(&value)?;
        let json = value.to_json().map_err(|why| {
            format!(
                "JSONPath valueExpression evaluated to a type that could not marshal to JSON: {why}"
            )
        })?;
        operation.insert("value".to_owned(), json);
    }
    Ok(Json::Object(operation))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn change(mutation: &Json) -> Result<Change, String> {
        let spec = json!({ "mutations": [mutation],
            "variables": [
                { "name": "broken", "expression": "object.nothing.at.all" },
                { "name": "n", "expression": "size(object.data)" },
                { "name": "twice", "expression": "variables.n * 2" },
            ] });
        let mutations = Mutations::compile(&spec, Release::default());
        assert_eq!(mutations.problems(), []);
        let object = json!({ "metadata": { "name": "a" }, "data": { "k": "v" } });
        let request = json!({ "operation": "CREATE" });
        let subject = Subject::new(Some(&object), None, &request, None).unwrap();
        assert_eq!(mutations.concerns(&subject), Ok(true));
        mutations.change(0, &subject)
    }

    fn apply(expression: &str) -> Result<Change, String> {
        change(&json!({ "patchType": "ApplyConfiguration",
            "applyConfiguration": { "expression": expression } }))
    }

    fn patch(expression: &str) -> Result<Change, String> {
        change(&json!({ "patchType": "JSONPatch", "jsonPatch": { "expression": expression } }))
    }

    #[test]
    fn nested_object_literals_become_an_apply_configuration() {
        let made = apply(
            "Object{metadata: Object.metadata{labels: {'n': string(variables.twice)}, \
             ?annotations: optional.none()}, list: [Object.list{a: 1.0, b: 1.5}, Object.list{}]}",
        );
        let expected = json!({ "metadata": { "labels": { "n": "2" } },
            "list": [{ "a": 1, "b": 1.5 }, {}] });
        assert_eq!(made, Ok(Change::Apply(expected.as_object().unwrap().clone())));
    }

    #[test]
    fn nested_type_names_must_match_their_field_path() {
        let why = apply("Object{metadata: Object.meta{}, list: [Object{}]}").unwrap_err();
        let expected = "type mismatch: unexpected type name \"Object\", expected \"Object.list\", \
            which matches field name path from root Object type\n\
            unexpected type name \"Object.meta\", expected \"Object.metadata\", which matches \
            field name path from root Object type";
        assert_eq!(why, expected);
        assert!(patch("[JSONPatch{value: Object.a{b: Object.c{}}}]").is_err());
    }

    #[test]
    fn json_patch_operations_have_from_and_value_only_if_set() {
        let made = patch(
            "[JSONPatch{op: 'add', path: '/a/' + jsonpatch.escapeKey('x/y~'), value: [1, 2]}, \
             JSONPatch{op: 'move', from: '/b', path: '/c' + JSONPatch{op: 'd'}.path}, \
             JSONPatch{value: string(has(JSONPatch{op: 'x'}.op) && !has(JSONPatch{}.op))}]",
        );
        let expected = json!([
            { "op": "add", "path": "/a/x~1y~0", "value": [1, 2] },
            { "op": "move", "path": "/c", "from": "/b" },
            { "op": "", "path": "", "value": "true" },
        ]);
        assert_eq!(made, Ok(Change::Patch(expected)));
    }

    #[test]
    fn a_failing_variable_fails_the_expression_that_uses_it() {
        let why = apply("Object{data: {'a': variables.broken}}").unwrap_err();
        assert_eq!(
            why,
            "expression 'Object{data: {'a': variables.broken}}' resulted in error: composited \
             variable \"broken\" fails to evaluate: no such key: nothing"
        );
    }

    #[test]
    fn mutations_must_have_the_expected_result_type() {
        let mutations = Mutations::compile(
            &json!({ "mutations": [
            { "patchType": "ApplyConfiguration", "applyConfiguration": { "expression": "object" } },
            { "patchType": "JSONPatch", "jsonPatch": { "expression": "[]" } },
            { "patchType": "JSONPatch", "jsonPatch": { "expression": "[JSONPatch{op: 1}]" } },
            { "patchType": "JSONPatch", "jsonPatch": { "expression": "[JSONPatch{?op: ''}]" } },
            { "patchType": "ApplyConfiguration",
                "applyConfiguration": { "expression": "true ? Object{} : Object.spec{}" } },
        ] }),
            Release::default(),
        );

        let problems: Vec<_> = mutations.problems().iter().map(|(_, _, why)| *why).collect();
        let starts = [
            "must evaluate to Object but got dyn",
            "must evaluate to list(JSONPatch) but got list(dyn)",
            "compilation failed: ERROR: <input>:1:14: expected type of field 'op' is 'string' but \
             provided type is 'int'",
            "compilation failed: ERROR: <input>:1:17: expected type 'optional_type(string)' but \
             found 'string'",
            "compilation failed: ERROR: <input>:1:6: found no matching overload for '_?_:_' applied \
             to '(bool, Object, Object.spec)'",
        ];
        assert_eq!(problems.len(), starts.len());
        for (problem, start) in problems.iter().zip(starts) {
            assert!(problem.starts_with(start), "{problem}");
        }
    }
}
