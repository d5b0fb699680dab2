//! CEL in admission: the `matchConditions` of webhooks, and admission policies.

mod frame;
mod mutations;
mod policy;
mod subject;
mod type_check;
mod variables;

use api::json::Fields;
use features::Release;
use serde_json::Value as Json;

use crate::cel::Value;
pub use crate::cel::{Access, Authority, Principal, ResourceAccess, Verdict};
use crate::cel::{Dialect, EvalError, JSON_PATCH, OBJECT, Program, Type, is_reserved};
use crate::own_limit::{is_about_pattern, marked_if};

pub use mutations::{Change, Mutations};
pub use policy::{Annotation, Decision, Outcome, Part, Policy};
pub use subject::Subject;
use subject::VariableScope;
pub use type_check::{CheckedKind, TypeWarning, metadata_type, type_of_built_in, type_warnings};

/// The cost limit of one expression.
const CALL_COST_MAX: u64 = 1_000_000;
/// The cost limit of a policy's validations together, of its audit annotations together, and of
/// each mutation.
const POLICY_COST_MAX: u64 = 10_000_000;
/// The cost limit of one list of match conditions.
const CONDITIONS_COST_MAX: u64 = 2_500_000;

/// The result type that an expression must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ExpectedType {
    Bool,
    Text,
    /// A string or `null`, for an audit annotation.
    TextOrNull,
    /// An apply configuration: `Object{…}`.
    Object,
    /// A list of `JSONPatch` operations.
    Operations,
    Anything,
}

impl ExpectedType {
    fn accepts(self, ty: &Type) -> bool {
        match (self, ty) {
            (Self::Anything, _)
            | (Self::Bool, Type::Bool)
            | (Self::Text, Type::Text(_))
            | (Self::TextOrNull, Type::Text(_) | Type::Null) => true,
            (Self::Object, Type::ObjectLiteral(name)) => &**name == OBJECT,
            (Self::Operations, Type::List(list)) => {
                matches!(&list.item, Type::ObjectLiteral(name) if &**name == JSON_PATCH)
            }
            _ => false,
        }
    }

    fn shown(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Text => "string",
            Self::TextOrNull => "one of [string null_type]",
            Self::Object => OBJECT,
            Self::Operations => "list(JSONPatch)",
            Self::Anything => "dyn",
        }
    }
}

/// The source of an expression, and its program or compile error.
#[derive(Debug)]
struct Expression {
    text: String,
    program: Result<Program, String>,
}

/// The remaining cost budget.
#[derive(Debug)]
struct CostBudget {
    left: u64,
    /// The budget that kube-apiserver would have left. It deducts only the CEL cost, whereas `left`
    /// also accounts for the real work (see `cel::effort`).
    left_upstream: u64,
    /// Whether a limit that kube-apiserver does not have may have affected an evaluation. The flag
    /// is never cleared, because another error in an expression can hide the error of a variable.
    hit_own_limit: bool,
}

impl CostBudget {
    fn new(cost_max: u64) -> Self {
        Self { left: cost_max, left_upstream: cost_max, hit_own_limit: false }
    }

    /// Evaluates a program within the budget, and deducts its cost.
    fn spend<'v>(
        &mut self,
        program: &'v Program,
        values: Vec<Value<'v>>,
    ) -> Result<Value<'v>, EvalError> {
        let (value, spent) = program.measure(values, None, CALL_COST_MAX.min(self.left));
        self.hit_own_limit |= matches!(value, Err(EvalError::TooCostly))
            && self.left_upstream > 0
            && spent.cost <= CALL_COST_MAX.min(self.left_upstream);
        self.left = self.left.saturating_sub(spent.charged);
        self.left_upstream = self.left_upstream.saturating_sub(spent.cost);
        value
    }
}

impl Expression {
    fn compile(text: &str, scope: &VariableScope, wanted: ExpectedType, dialect: Dialect) -> Self {
        let program = Program::compile(text, scope.variables(), dialect, scope.release);
        let program = program.map_err(|error| error.to_string()).and_then(|program| {
            let ty = &program.result_type;
            if wanted.accepts(ty) {
                return Ok(program);
            }
            let given = match ty {
                Type::Null => "null_type".to_owned(),
                other => other.to_string(),
            };
            Err(format!("must evaluate to {} but got {given}", wanted.shown()))
        });
        Self { text: text.to_owned(), program }
    }

    fn problem(&self) -> Option<&str> {
        self.program.as_ref().err().map(String::as_str)
    }

    /// Evaluates the expression. The error is the message for the client.
    fn evaluate<'v>(
        &'v self,
        values: Vec<Value<'v>>,
        budget: &mut CostBudget,
    ) -> Result<Value<'v>, String> {
        let program =
            self.program.as_ref().map_err(|why| marked_if(is_about_pattern(why), why.clone()))?;
        budget.spend(program, values).map_err(|error| {
            if error == EvalError::TooCostly && budget.left_upstream == 0 && !budget.hit_own_limit {
                return "validation failed due to running out of cost budget, no further \
                        validation rules will be run"
                    .to_owned();
            }
            let message = format!("expression '{}' resulted in error: {error}", self.text);
            marked_if(budget.hit_own_limit, message)
        })
    }
}

/// Compiled `matchConditions`: a request matches only if all of them are true.
#[derive(Debug)]
pub struct Conditions(Vec<Expression>);

impl Conditions {
    /// Compiles a list of conditions, which may be absent. `params` says whether the variable
    /// `params` is declared.
    #[must_use]
    pub fn compile(list: &Json, params: bool, release: Release) -> Self {
        let scope = VariableScope::new(params, release);
        let compile = |condition: &Json| {
            let text = condition.text("expression").trim();
            Expression::compile(text, &scope, ExpectedType::Bool, Dialect::Plain)
        };
        Self(list.as_array().into_iter().flatten().map(compile).collect())
    }

    /// Whether there are no conditions, so that every request matches.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The compile errors, each with the index of its condition.
    pub fn problems(&self) -> impl Iterator<Item = (usize, &str)> {
        let all = self.0.iter().enumerate();
        all.filter_map(|(index, condition)| Some((index, condition.problem()?)))
    }

    /// Whether all conditions are true. A false condition takes precedence over errors in others.
    ///
    /// # Errors
    ///
    /// The messages of the conditions that failed to evaluate.
    pub fn hold(&self, subject: &Subject<'_>) -> Result<bool, String> {
        let mut budget = CostBudget::new(CONDITIONS_COST_MAX);
        let subject = subject.without_namespace();
        let mut failures = Vec::new();
        for condition in &self.0 {
            match condition.evaluate(subject.values(), &mut budget) {
                Ok(Value::Bool(true)) => {}
                Ok(_) => return Ok(false),
                Err(failure) => failures.push(failure),
            }
        }

        match &failures[..] {
            [] => Ok(true),
            [one] => Err(one.clone()),
            several => Err(format!("[{}]", several.join(", "))),
        }
    }
}

/// Whether the name is a CEL identifier and not a reserved word.
#[must_use]
pub fn is_identifier(name: &str) -> bool {
    let starts_well = name.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
    let is_known = |each: char| each.is_ascii_alphanumeric() || each == '_';
    starts_well && name.chars().all(is_known) && !is_reserved(name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn conditions(expressions: &[&str]) -> Conditions {
        let list: Vec<Json> =
            expressions.iter().map(|text| json!({ "name": "c", "expression": text })).collect();
        Conditions::compile(&Json::from(list), false, Release::default())
    }

    fn hold(expressions: &[&str]) -> Result<bool, String> {
        let object = json!({ "metadata": { "name": "a", "labels": { "x": "y" } }, "n": 3 });
        let request = json!({ "operation": "CREATE", "namespace": "default", "userInfo": { "username": "alice",
            "groups": ["dev"] }, "dryRun": false, "resource": { "group": "", "version": "v1",
            "resource": "pods" } });
        let namespace = json!({ "metadata": { "name": "default", "labels": { "team": "a" } } });
        let subject = Subject::new(Some(&object), None, &request, Some(&namespace));
        conditions(expressions).hold(&subject.unwrap())
    }

    #[test]
    fn conditions_see_the_object_and_the_request() {
        for expression in [
            "object.metadata.name == 'a' && object.n > 2",
            "oldObject == null",
            "request.operation == 'CREATE' && request.userInfo.username.startsWith('ali')",
            "'dev' in request.userInfo.groups && !request.dryRun",
            "request.resource.resource == 'pods'",
            // kube-apiserver does not pass the namespace to match conditions.
            "namespaceObject == null",
            "!has(object.spec)",
        ] {
            assert_eq!(hold(&[expression]), Ok(true), "{expression}");
        }
    }

    #[test]
    fn a_false_condition_takes_precedence_over_errors() {
        assert_eq!(hold(&[]), Ok(true));
        assert_eq!(hold(&["object.nothing == 1", "object.n == 2"]), Ok(false));
        let one = "expression 'object.nothing == 1' resulted in error: no such key: nothing";
        assert_eq!(hold(&["object.nothing == 1", "true"]), Err(one.to_owned()));
        let both = hold(&["object.nothing == 1", "object.nothing == 1"]);
        assert_eq!(both, Err(format!("[{one}, {one}]")));
    }

    #[test]
    fn unknown_names_and_non_boolean_conditions_do_not_compile() {
        let conditions = conditions(&["true", "1", "request.foo == 1", "authorizer.x()", "params"]);
        let problems: Vec<_> = conditions.problems().collect();
        assert_eq!(problems[0], (1, "must evaluate to bool but got int"));
        assert!(
            problems[1].1.starts_with("compilation failed: ERROR: <input>:1:8: undefined field")
        );
        assert_eq!(problems.iter().map(|(index, _)| *index).collect::<Vec<_>>(), [1, 2, 3, 4]);
    }

    #[test]
    fn evaluation_stops_at_the_cost_limit() {
        let long = "lists.range(2000).all(a, lists.range(2000).all(b, a + b >= 0))";
        let why = hold(&[long]).unwrap_err();
        assert!(why.ends_with("operation cancelled: actual cost limit exceeded"), "{why}");
        let why = hold(&[long, long, long]).unwrap_err();
        assert!(why.contains("running out of cost budget"), "{why}");
    }

    #[test]
    fn the_fields_of_a_request_have_no_escaped_names() {
        for expression in [
            "request.namespace == 'default'",
            "dyn(request).namespace == 'default'",
            "!has(dyn(request).__namespace__)",
        ] {
            assert_eq!(hold(&[expression]), Ok(true), "{expression}");
        }
        let error = hold(&["request.__namespace__ == 'default'"]).unwrap_err();
        assert!(error.contains("undefined field '__namespace__'"), "{error}");
    }

    #[test]
    fn a_budget_that_real_work_used_up_is_an_own_limit() {
        let compiled = conditions(&["[1].all(n, !''.matches(string(n)))", "[1].all(n, n > 0)"]);
        let laborious = &compiled.0[0];
        let plain = &compiled.0[1];
        for (spender, is_own) in [(laborious, true), (plain, false)] {
            let mut budget = CostBudget::new(1000);
            // After `spender` has run once, `plain` uses up the budget. On its own, `plain` never
            // hits a limit that only this server has.
            assert!(spender.evaluate(Vec::new(), &mut budget).is_ok());
            assert!(!budget.hit_own_limit);
            let why = (0..1000).find_map(|_| plain.evaluate(Vec::new(), &mut budget).err());
            let why = why.unwrap();
            assert_eq!(crate::own_limit::is_own_limit(&why), is_own, "{why}");
            assert_eq!(why.contains("running out of cost budget"), !is_own, "{why}");
        }
    }
}
