//! The `variables` of a policy. Each may refer to earlier ones, and is evaluated lazily.

use std::sync::Arc;

use api::json::Fields;
use features::Release;
use serde_json::Value as Json;

use super::subject::Scope;
use super::{Budget, Expression, Subject, Wanted};
use crate::cel::value::Value;
use crate::cel::{Computed, Dialect, Type};
use crate::own_limit::is_about_pattern;

/// The `variables` of a policy, compiled.
#[derive(Debug)]
pub(super) struct Variables {
    base: Scope,
    list: Vec<(String, Expression)>,
    types: Vec<(String, Type)>,
    ignores_failures: bool,
}

impl Variables {
    /// Compiles `spec.variables`. A variable that fails to compile has type `dyn`.
    pub(super) fn compile(spec: &Json, release: Release) -> Self {
        Self::compile_over(spec, Scope::new(spec["paramKind"].is_object(), release))
    }

    /// Compiles `spec.variables` in a given scope, such as one with concrete object types.
    pub(super) fn compile_over(spec: &Json, base: Scope) -> Self {
        let ignores_failures = spec["failurePolicy"] == "Ignore";
        let mut variables = Self { base, list: Vec::new(), types: Vec::new(), ignores_failures };
        for variable in spec.items("variables") {
            let (name, expression) = (variable.text("name"), variable.text("expression"));
            let scope = variables.scope();
            let expression =
                Expression::compile(expression, &scope, Wanted::Anything, Dialect::Plain);
            let result = expression.program.as_ref().ok();
            let ty = result.map_or_else(Type::anything, |program| known(&program.result_type));
            // A variable without an expression is not declared.
            if !variable.is_blank("expression") {
                variables.types.push((name.to_owned(), ty));
            }
            variables.list.push((name.to_owned(), expression));
        }
        variables
    }

    /// The scope of the policy's expressions, including `variables`.
    pub(super) fn scope(&self) -> Scope {
        self.base.clone().with_computed(&self.types)
    }

    /// Like `scope`, but leaves `variables` undeclared if the policy has none.
    pub(super) fn scope_of_some(&self) -> Scope {
        if self.list.is_empty() { self.base.clone() } else { self.scope() }
    }

    pub(super) fn problems(&self) -> impl Iterator<Item = (usize, &str)> {
        let all = self.list.iter().enumerate();
        all.filter_map(|(index, (_, expression))| Some((index, expression.problem()?)))
    }

    /// The values for one request, with no variable evaluated yet.
    pub(super) fn values<'v>(&'v self, subject: &Subject<'v>) -> Values<'v> {
        Values { variables: self, subject: subject.values(), computed: Computed::new() }
    }
}

/// The declared type of a variable: scalars, lists and maps keep theirs, the rest is `dyn`.
fn known(ty: &Type) -> Type {
    match ty {
        Type::List(list) => Type::list(known(&list.item), list.max),
        Type::Map(map) => Type::map(known(&map.key), known(&map.value), map.max),
        Type::Object(_) | Type::Optional(_) | Type::Opaque(_) | Type::Made(_) | Type::Type(_) => {
            Type::anything()
        }
        plain => plain.clone(),
    }
}

/// The values of a policy's variables for one request, cached as they are evaluated.
pub(super) struct Values<'v> {
    variables: &'v Variables,
    subject: Vec<Value<'v>>,
    computed: Computed<'v>,
}

impl<'v> Values<'v> {
    /// Evaluates an expression. The error is the message for the client.
    pub(super) fn evaluate(
        &mut self,
        expression: &'v Expression,
        budget: &mut Budget,
    ) -> Result<Value<'v>, String> {
        self.compute_for(expression, self.variables.list.len(), budget);
        let mut values = self.subject.clone();
        values.push(Value::Computed(Arc::new(self.computed.clone())));
        expression.evaluate(values, budget)
    }

    /// Evaluates the variables that an expression refers to, transitively. If it uses
    /// `variables` as a whole, those are the first `visible` ones.
    fn compute_for(&mut self, expression: &'v Expression, visible: usize, budget: &mut Budget) {
        let Ok(program) = &expression.program else { return };
        // `variables` is declared directly after the subject's variables.
        let (index, variables) = (self.subject.len(), self.variables);
        let count = if program.uses_whole(index) { visible } else { 0 };
        let indirect = variables.list[..count].iter().map(|(name, _)| name.as_str());
        for name in indirect.chain(program.members_of(index)) {
            if self.computed.contains_key(name) {
                continue;
            }
            // Among duplicate names, the last one wins.
            let Some(at) = self.variables.list.iter().rposition(|(known, _)| known == name) else {
                continue;
            };
            let (_, variable) = &self.variables.list[at];
            // The placeholder makes a self-reference fail instead of recursing forever.
            self.computed.insert(name.to_owned(), Err(format!("no such key: {name}")));
            self.compute_for(variable, at, budget);
            let value = self.compute(name, variable, budget);
            self.computed.insert(name.to_owned(), value);
        }
    }

    fn compute(
        &self,
        name: &str,
        variable: &'v Expression,
        budget: &mut Budget,
    ) -> Result<Value<'v>, String> {
        let failed =
            |how: &str, why: &str| format!("composited variable {name:?} fails to {how}: {why}");
        budget.hit_own_limit |= variable.problem().is_some_and(is_about_pattern);
        let program = variable.program.as_ref().map_err(|why| failed("compile", why))?;
        let mut values = self.subject.clone();
        let mut computed = self.computed.clone();
        if program.uses_whole(self.subject.len()) {
            // kube-apiserver finds later variables this way too, so they must not look absent.
            budget.hit_own_limit = true;
            for (later, _) in &self.variables.list {
                let unknown = || Err(format!("variable {later:?} is declared later"));
                computed.entry(later.clone()).or_insert_with(unknown);
            }
        }
        values.push(Value::Computed(Arc::new(computed)));
        let left_upstream = budget.left_upstream;
        let value = budget.spend(program, values);
        // kube-apiserver may never reach this variable, so its cost must not skip the policy.
        if self.variables.ignores_failures {
            budget.left_upstream = left_upstream;
        }
        value.map_err(|error| failed("evaluate", &error.to_string()))
    }
}
