//! Evaluation of a ValidatingAdmissionPolicy.

use api::json::Fields;
use features::Release;
use serde_json::Value as Json;

use super::frame::PolicyFrame;
use super::subject::VariableScope;
use super::variables::VariableValues;
use super::{CostBudget, ExpectedType, Expression, POLICY_COST_MAX, Subject};
use crate::cel::Dialect;
use crate::cel::Value;
use crate::own_limit::is_own_limit;

/// The size limit on the result of a `messageExpression`.
const MESSAGE_BYTES_MAX: usize = 5 * 1024;

/// The compiled `spec` of a ValidatingAdmissionPolicy.
#[derive(Debug)]
pub struct Policy {
    frame: PolicyFrame,
    validations: Vec<Validation>,
    annotations: Vec<AuditAnnotation>,
}

#[derive(Debug)]
struct Validation {
    expression: Expression,
    message: String,
    message_expression: Option<Expression>,
    reason: String,
}

#[derive(Debug)]
struct AuditAnnotation {
    key: String,
    value: Expression,
}

/// The field of a policy that holds an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// `matchConditions`
    Condition,
    /// `variables`
    Variable,
    /// `validations`
    Validation,
    /// `messageExpression` of one of the `validations`
    Message,
    /// `auditAnnotations`
    Annotation,
    /// `applyConfiguration` of one of the `mutations`
    Apply,
    /// `jsonPatch` of one of the `mutations`
    Patch,
}

/// The result of evaluating a policy for a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The validations that failed.
    pub decisions: Vec<Decision>,
    /// The audit annotations.
    pub annotations: Vec<Annotation>,
}

/// A failed validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The index in `validations`; 0 for an error in a match condition or an audit annotation.
    pub index: usize,
    /// The message for the client.
    pub message: String,
    /// The `reason` of the validation; empty for the server's default.
    pub reason: String,
}

/// An audit annotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Annotation {
    /// The `key` in the policy.
    pub key: String,
    /// The value, or the error that rejects the request.
    pub value: Result<String, String>,
}

impl Policy {
    /// Compiles a policy. Compile errors are kept, and reported on evaluation.
    #[must_use]
    pub fn compile(spec: &Json, release: Release) -> Self {
        let frame = PolicyFrame::compile(spec, release);
        let scope = frame.variables.scope_unless_empty();
        let annotation = |annotation: &Json| AuditAnnotation {
            key: annotation.text("key").to_owned(),
            value: Expression::compile(
                annotation.text("valueExpression").trim(),
                &scope,
                ExpectedType::TextOrNull,
                Dialect::Plain,
            ),
        };
        let validations = spec.items("validations").iter();
        Self {
            validations: validations.map(|each| Validation::compile(each, &scope)).collect(),
            annotations: spec.items("auditAnnotations").iter().map(annotation).collect(),
            frame,
        }
    }

    /// Whether `failurePolicy` is `Fail`, so that evaluation errors are not ignored.
    #[must_use]
    pub fn fails(&self) -> bool {
        self.frame.fails
    }

    /// The compile errors, each with its list and index.
    #[must_use]
    pub fn problems(&self) -> Vec<(Part, usize, &str)> {
        let mut problems = self.frame.problems();
        for (index, validation) in self.validations.iter().enumerate() {
            let problem = validation.expression.problem();
            problems.extend(problem.map(|why| (Part::Validation, index, why)));
            let message = validation.message_expression.as_ref();
            let problem = message.and_then(Expression::problem);
            problems.extend(problem.map(|why| (Part::Message, index, why)));
        }
        for (index, annotation) in self.annotations.iter().enumerate() {
            let problem = annotation.value.problem();
            problems.extend(problem.map(|why| (Part::Annotation, index, why)));
        }
        problems
    }

    /// Evaluates the policy for a request. `params` is `null` unless the subject binds it. Also
    /// returns the errors of validations that were ignored because of `failurePolicy: Ignore`.
    #[must_use]
    pub fn decide(&self, subject: &Subject<'_>) -> (Outcome, Vec<String>) {
        let mut ignored = Vec::new();
        (self.evaluate(subject, &mut ignored), ignored)
    }

    fn evaluate(&self, subject: &Subject<'_>, ignored: &mut Vec<String>) -> Outcome {
        match self.frame.conditions.hold(subject) {
            Ok(true) => {}
            Ok(false) => return Outcome::default(),
            Err(failure) => {
                let decisions = self.failed(0, failure).into_iter().collect();
                return Outcome { decisions, ..Outcome::default() };
            }
        }

        let mut budget = CostBudget::new(POLICY_COST_MAX);
        let mut values = self.frame.variables.values(subject);
        let mut decisions = Vec::new();
        for (index, validation) in self.validations.iter().enumerate() {
            decisions.extend(match values.evaluate(&validation.expression, &mut budget) {
                Ok(Value::Bool(true)) => None,
                Ok(_) => Some(validation.denial(index, &mut values, &mut budget)),
                Err(failure) if self.is_fatal(&failure) => self.failed(index, failure),
                Err(failure) => {
                    ignored.push(failure);
                    None
                }
            });
        }

        // Audit annotations have a cost budget of their own.
        let mut budget =
            CostBudget { hit_own_limit: budget.hit_own_limit, ..CostBudget::new(POLICY_COST_MAX) };
        let annotations = self.annotations.iter();
        let annotations = annotations
            .filter_map(|each| self.annotation(each, &mut values, &mut budget, &mut decisions))
            .collect();
        Outcome { decisions, annotations }
    }

    /// Whether an error fails the validation. `failurePolicy: Ignore` does not cover the limits
    /// that only this server has.
    fn is_fatal(&self, failure: &str) -> bool {
        self.frame.fails || is_own_limit(failure)
    }

    fn failed(&self, index: usize, message: String) -> Option<Decision> {
        self.is_fatal(&message).then(|| Decision { index, message, reason: String::new() })
    }

    fn annotation<'v>(
        &'v self,
        annotation: &'v AuditAnnotation,
        values: &mut VariableValues<'v>,
        budget: &mut CostBudget,
        decisions: &mut Vec<Decision>,
    ) -> Option<Annotation> {
        let value = match values.evaluate(&annotation.value, budget) {
            Ok(Value::Text(text)) if !text.trim().is_empty() => Ok(text.trim().to_owned()),
            Ok(_) => return None,
            Err(failure) if self.frame.fails => Err(failure),
            Err(failure) => {
                // If the error is not ignored, it becomes a decision. Unlike a failed annotation, a
                // decision is subject to `validationActions`.
                decisions.extend(self.failed(0, failure));
                return None;
            }
        };
        Some(Annotation { key: annotation.key.clone(), value })
    }
}

impl Validation {
    fn compile(validation: &Json, scope: &VariableScope) -> Self {
        let message_expression = validation.text("messageExpression");
        let is_blank = message_expression.trim().is_empty();
        let compile = |text: &str, scope: &VariableScope, wanted: ExpectedType| {
            Expression::compile(text, scope, wanted, Dialect::Plain)
        };
        Self {
            expression: compile(validation.text("expression"), scope, ExpectedType::Bool),
            message: validation.text("message").trim().to_owned(),
            message_expression: (!is_blank).then(|| {
                compile(message_expression, &scope.without_authorizer(), ExpectedType::Text)
            }),
            reason: validation.text("reason").to_owned(),
        }
    }

    fn denial<'v>(
        &'v self,
        index: usize,
        values: &mut VariableValues<'v>,
        budget: &mut CostBudget,
    ) -> Decision {
        let made = self.message_expression.as_ref().and_then(|expression| {
            let Ok(Value::Text(text)) = values.evaluate(expression, budget) else {
                return None;
            };
            let text = text.trim();
            let is_good =
                !text.is_empty() && text.len() <= MESSAGE_BYTES_MAX && !text.contains('\n');
            is_good.then(|| text.to_owned())
        });
        let message = made.unwrap_or_else(|| match self.message.as_str() {
            "" => format!("failed expression: {}", self.expression.text.trim()),
            message => message.to_owned(),
        });
        Decision { index, message, reason: self.reason.clone() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn decide(spec: &Json, object: &Json, params: Option<&Json>) -> Vec<String> {
        let policy = Policy::compile(spec, Release::default());
        assert_eq!(policy.problems(), []);
        let request = json!({ "operation": "CREATE" });
        let mut subject = Subject::new(Some(object), None, &request, None).unwrap();
        if spec["paramKind"].is_object() {
            subject = subject.with_params(params).unwrap();
        }
        policy.decide(&subject).0.decisions.into_iter().map(|decision| decision.message).collect()
    }

    #[test]
    fn failed_validations_use_the_messages_of_the_policy() {
        let spec = json!({ "validations": [
            { "expression": "object.n < 3" },
            { "expression": "object.n < 2", "message": " too many " },
            { "expression": "object.n < 2", "message": "unused",
                "messageExpression": "'not ' + string(object.n)" },
            { "expression": "object.n < 2", "message": "kept", "messageExpression": "'a\\nb'" },
            { "expression": "object.m < 2" },
        ] });
        let missing = "expression 'object.m < 2' resulted in error: no such key: m";
        assert_eq!(
            decide(&spec, &json!({ "n": 4 }), None),
            ["failed expression: object.n < 3", "too many", "not 4", "kept", missing]
        );
        assert!(decide(&spec, &json!({ "n": 1, "m": 1 }), None).is_empty());
        let mut lenient = spec;
        lenient["failurePolicy"] = json!("Ignore");
        assert_eq!(decide(&lenient, &json!({ "n": 1 }), None), Vec::<String>::new());
    }

    #[test]
    fn variables_can_use_earlier_variables_and_params() {
        let spec = json!({ "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
            "variables": [
                { "name": "max", "expression": "int(params.data.max)" },
                { "name": "twice", "expression": "variables.max * 2" },
                { "name": "unused", "expression": "object.nothing" },
            ],
            "validations": [{ "expression": "object.n <= variables.twice" }] });
        let params = json!({ "data": { "max": "2" } });
        assert!(decide(&spec, &json!({ "n": 4 }), Some(&params)).is_empty());
        assert_eq!(decide(&spec, &json!({ "n": 5 }), Some(&params)).len(), 1);
        assert_eq!(decide(&spec, &json!({ "n": 1 }), None).len(), 1, "there is no data of null");
    }

    #[test]
    fn a_long_chain_of_variables_needs_no_deep_stack() {
        let variable = |index: usize| {
            let before = index.checked_sub(1);
            let expression = before.map_or("0".to_owned(), |it| format!("variables.v{it} + 1"));
            json!({ "name": format!("v{index}"), "expression": expression })
        };
        let spec = json!({ "variables": Vec::from_iter((0..=600).map(variable)),
            "validations": [{ "expression": "variables.v600 == 600" }] });
        let small_stack = std::thread::Builder::new().stack_size(192 * 1024);
        let admits = small_stack.spawn(move || decide(&spec, &json!({}), None).is_empty());
        assert!(admits.unwrap().join().unwrap());
    }

    #[test]
    fn validations_run_only_if_the_match_conditions_hold() {
        let spec = |condition: &str| {
            json!({ "matchConditions": [{ "name": "c", "expression": condition }],
                "validations": [{ "expression": "false" }] })
        };
        let object = json!({ "n": 4 });
        assert!(decide(&spec("object.n == 3"), &object, None).is_empty());
        assert_eq!(decide(&spec("object.n == 4"), &object, None).len(), 1);
        let failure = "expression 'object.m == 4' resulted in error: no such key: m";
        assert_eq!(decide(&spec("object.m == 4"), &object, None), [failure]);
    }

    #[test]
    fn compile_errors_name_their_list_and_index() {
        let policy = Policy::compile(
            &json!({
                "variables": [{ "name": "a", "expression": "1 +" }],
                "validations": [
                    { "expression": "variables.a == 1 && variables.b == 2" },
                    { "expression": "'text'", "messageExpression": "1" },
                ],
            }),
            Release::default(),
        );
        let problems = policy.problems();
        let places: Vec<_> = problems.iter().map(|(part, index, _)| (*part, *index)).collect();
        assert_eq!(
            places,
            [(Part::Variable, 0), (Part::Validation, 0), (Part::Validation, 1), (Part::Message, 1),]
        );
        assert!(problems[1].2.contains("undefined field 'b'"), "{}", problems[1].2);
        assert_eq!(problems[3].2, "must evaluate to string but got int");
    }

    #[test]
    fn only_limits_that_kube_apiserver_has_too_are_ignored() {
        let deep = format!("{}a{}", "(a".repeat(300), ")*".repeat(300));
        let object = json!({ "deep": deep, "long": "a".repeat(200_000), "clause": "%.101f" });
        for (expression, is_own) in [
            ("''.matches(object.deep)", true),
            ("''.matches(object.long)", true),
            ("object.deep.replace('a', object.long) == ''", true),
            ("object.clause.format([1.0]) == ''", true),
            ("sign(quantity('1e42').add(quantity('2'))) == 1", true),
            ("sign(quantity('2').sub(quantity('1e42'))) == -1", true),
            ("sign(quantity('9e27').add(quantity('1n')).add(quantity('9e27'))) == 1", true),
            ("sign(quantity('1000000000000000000000000000000000000000001')) == 1", true),
            ("quantity('3e42').sub(quantity('1e42')).add(0) == quantity('2e42')", false),
            ("lists.range(2000000).size() == 0", false),
            ("''.matches(object.clause + '(')", false),
        ] {
            let list = json!([{ "name": "v", "expression": expression }]);
            let hidden = json!([{ "expression": "object.nothing == 1 && variables.v" }]);
            let note = format!("string({expression})");
            for mut spec in [
                json!({ "validations": list }),
                json!({ "matchConditions": list }),
                json!({ "variables": list, "validations": hidden }),
                json!({ "auditAnnotations": [{ "key": "k", "valueExpression": note }] }),
            ] {
                spec["failurePolicy"] = json!("Ignore");
                let found = decide(&spec, &object, None);
                assert_eq!(found.len(), usize::from(is_own), "{spec}");
                assert!(found.iter().all(|message| is_own_limit(message)), "{found:?}");
            }
        }
    }

    #[test]
    fn variables_are_found_without_a_direct_selection() {
        let variables = json!([
            { "name": "early", "expression": "dyn(variables)[?'f'].orValue(true)" },
            { "name": "f", "expression": "false" },
            { "name": "late", "expression": "dyn(variables)['f']" },
        ]);
        for (expression, is_own) in [
            ("dyn(variables)['f'] == true", false),
            ("[variables].all(v, !has(v.f) || v.f)", false),
            ("variables.f || dyn(variables).late == true", false),
            ("variables.late == true", false),
            ("variables != variables", false),
            ("variables.early == true", true),
            ("dyn(variables).all(v, v == true)", true),
        ] {
            let spec = json!({ "failurePolicy": "Ignore", "variables": variables,
                "validations": [{ "expression": expression }] });
            let found = decide(&spec, &json!({}), None);
            assert_eq!(found.len(), 1, "{expression}");
            assert_eq!(is_own_limit(&found[0]), is_own, "{found:?}");
        }
    }

    #[test]
    fn a_variable_that_is_never_reached_does_not_skip_the_policy() {
        let spec = json!({ "failurePolicy": "Ignore",
            "variables": [{ "name": "v", "expression": "object.s.contains(object.s)" }],
            "validations": [{ "expression": "object.s == '' && variables.v" }] });
        assert_eq!(decide(&spec, &json!({ "s": "a".repeat(40_000) }), None).len(), 1);
    }

    #[test]
    fn a_stored_pattern_that_no_longer_compiles_is_not_ignored() {
        let deep = format!("{}a{}", "(a".repeat(300), ")*".repeat(300));
        let request = json!({ "operation": "CREATE" });
        let subject = Subject::new(None, None, &request, None).unwrap();
        for (expression, denials) in [
            (format!("''.matches('{deep}')"), 1),
            (format!("''.find('{deep}') == ''"), 1),
            ("unknown()".to_owned(), 0),
        ] {
            let list = json!([{ "name": "v", "expression": expression }]);
            let reader = json!([{ "expression": "variables.v == true" }]);
            for mut spec in [
                json!({ "validations": list }),
                json!({ "matchConditions": list }),
                json!({ "variables": list, "validations": reader }),
            ] {
                spec["failurePolicy"] = json!("Ignore");
                let outcome = Policy::compile(&spec, Release::default()).decide(&subject).0;
                assert_eq!(outcome.decisions.len(), denials, "{spec}");
            }
        }
    }

    #[test]
    fn flatten_honours_a_large_depth() {
        let deep = (0..70).fold(json!(2), |inner, _| Json::Array(vec![inner]));
        let expression = "object.l.flatten(70) == [1, 2, 3] && object.l.flatten(69)[1] == [2]";
        let spec = json!({ "validations": [{ "expression": expression }] });
        assert!(decide(&spec, &json!({ "l": [1, deep, 3] }), None).is_empty());
    }

    #[test]
    fn a_pattern_from_the_object_may_repeat_a_large_class() {
        let expression = "'é'.matches(object.p) && !'☃'.matches(object.p)";
        let spec = json!({ "validations": [{ "expression": expression }] });
        assert!(decide(&spec, &json!({ "p": r"^[\pL\pN]{1,63}$" }), None).is_empty());
    }
}
