//! The `variables` of a policy. Each may refer to earlier ones, and is evaluated lazily.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::json::Fields;
use features::Release;
use serde_json::Value as Json;

use super::subject::VariableScope;
use super::{CostBudget, ExpectedType, Expression, Subject};
use crate::cel::Value;
use crate::cel::{Computed, Dialect, FieldType, ObjectType, Type};
use crate::own_limit::is_about_pattern;

/// The `variables` of a policy, compiled.
#[derive(Debug)]
pub(super) struct Variables {
    base: VariableScope,
    list: Vec<(String, Expression)>,
    /// The index in `list` of each name. Among duplicate names, the last one wins.
    indexes: BTreeMap<String, usize>,
    /// The type of `variables`.
    types: Arc<ObjectType>,
    ignores_failures: bool,
}

impl Variables {
    /// Compiles `spec.variables`. A variable that fails to compile has type `dyn`.
    pub(super) fn compile(spec: &Json, release: Release) -> Self {
        Self::compile_over(spec, VariableScope::new(spec["paramKind"].is_object(), release))
    }

    /// Compiles `spec.variables` in a given scope, such as one with concrete object types.
    pub(super) fn compile_over(spec: &Json, base: VariableScope) -> Self {
        let types = ObjectType { name: "kubernetes.variables".into(), fields: BTreeMap::new() };
        let mut variables = Self {
            base,
            list: Vec::new(),
            indexes: BTreeMap::new(),
            types: Arc::new(types),
            ignores_failures: spec["failurePolicy"] == "Ignore",
        };
        for variable in spec.items("variables") {
            variables.add(variable);
        }
        variables
    }

    fn add(&mut self, variable: &Json) {
        let name = variable.text("name");
        let text = variable.text("expression");
        let mut expression =
            Expression::compile(text, &self.scope(), ExpectedType::Anything, Dialect::Plain);
        let mut value_type = Type::anything();
        if let Ok(program) = &mut expression.program {
            value_type = declared_type(&program.result_type);
            // The exact type may hold a reference to `self.types`, which would force the
            // `Arc::make_mut` below to copy it.
            program.result_type = value_type.clone();
        }

        // A variable without an expression is not declared.
        if !variable.is_blank("expression") {
            let field = FieldType { json_name: name.to_owned(), value_type };
            Arc::make_mut(&mut self.types).fields.insert(name.to_owned(), field);
        }
        self.indexes.insert(name.to_owned(), self.list.len());
        self.list.push((name.to_owned(), expression));
    }

    /// The scope of the policy's expressions, including `variables`.
    pub(super) fn scope(&self) -> VariableScope {
        self.base.clone().with_computed(&self.types)
    }

    /// Like `scope`, but leaves `variables` undeclared if the policy has none.
    pub(super) fn scope_unless_empty(&self) -> VariableScope {
        if self.list.is_empty() { self.base.clone() } else { self.scope() }
    }

    pub(super) fn problems(&self) -> impl Iterator<Item = (usize, &str)> {
        let all = self.list.iter().enumerate();
        all.filter_map(|(index, (_, expression))| Some((index, expression.problem()?)))
    }

    /// The values for one request, with no variable evaluated yet.
    pub(super) fn values<'v>(&'v self, subject: &Subject<'v>) -> VariableValues<'v> {
        VariableValues { variables: self, subject: subject.values(), computed: Arc::default() }
    }
}

/// The declared type of a variable: scalars, lists and maps keep theirs, the rest is `dyn`.
fn declared_type(ty: &Type) -> Type {
    match ty {
        Type::List(list) => Type::list(declared_type(&list.item), list.max),
        Type::Map(map) => Type::map(declared_type(&map.key), declared_type(&map.value), map.max),
        Type::Object(_)
        | Type::Optional(_)
        | Type::Opaque(_)
        | Type::ObjectLiteral(_)
        | Type::Type(_) => Type::anything(),
        plain => plain.clone(),
    }
}

/// The values of a policy's variables for one request, cached as they are evaluated.
pub(super) struct VariableValues<'v> {
    variables: &'v Variables,
    subject: Vec<Value<'v>>,
    computed: Arc<Computed<'v>>,
}

impl<'v> VariableValues<'v> {
    /// Evaluates an expression. The error is the message for the client.
    pub(super) fn evaluate(
        &mut self,
        expression: &'v Expression,
        budget: &mut CostBudget,
    ) -> Result<Value<'v>, String> {
        self.compute_for(expression, budget);
        let mut values = self.subject.clone();
        values.push(Value::Computed(Arc::clone(&self.computed)));
        expression.evaluate(values, budget)
    }

    /// Evaluates the variables that an expression refers to, each after those that it needs.
    /// This is a loop, because recursion along a chain of variables could overflow the stack.
    fn compute_for(&mut self, expression: &'v Expression, budget: &mut CostBudget) {
        let Variables { list, indexes, .. } = self.variables;
        let mut unfinished = vec![(None, self.needed_by(expression, list.len()))];
        while let Some((_, needed)) = unfinished.last_mut() {
            if let Some(name) = needed.find(|name| !self.computed.contains_key(*name)) {
                let Some(&index) = indexes.get(name) else { continue };
                let (_, variable) = &list[index];
                // The placeholder makes a self-reference fail instead of looping forever.
                self.set(name, Err(format!("no such key: {name}")));
                unfinished.push((Some((name, variable)), self.needed_by(variable, index)));
            } else if let Some((Some((name, variable)), _)) = unfinished.pop() {
                let value = self.compute(name, variable, budget);
                self.set(name, value);
            }
        }
    }

    /// The names of the variables that an expression refers to. If the expression uses `variables`
    /// as a whole, the result includes the first `visible` variables.
    fn needed_by(
        &self,
        expression: &'v Expression,
        visible: usize,
    ) -> impl Iterator<Item = &'v str> + use<'v> {
        // `variables` is declared directly after the subject's variables.
        let index = self.subject.len();
        let variables = self.variables;
        expression.program.iter().flat_map(move |program| {
            let count = if program.uses_whole(index) { visible } else { 0 };
            let indirect = variables.list[..count].iter().map(|(name, _)| name.as_str());
            indirect.chain(program.members_of(index))
        })
    }

    fn set(&mut self, name: &str, value: Result<Value<'v>, String>) {
        Arc::make_mut(&mut self.computed).insert(name.to_owned(), value);
    }

    fn compute(
        &self,
        name: &str,
        variable: &'v Expression,
        budget: &mut CostBudget,
    ) -> Result<Value<'v>, String> {
        let failed =
            |how: &str, why: &str| format!("composited variable {name:?} fails to {how}: {why}");
        budget.hit_own_limit |= variable.problem().is_some_and(is_about_pattern);
        let program = variable.program.as_ref().map_err(|why| failed("compile", why))?;

        let mut values = self.subject.clone();
        let mut computed = Arc::clone(&self.computed);
        if program.uses_whole(self.subject.len()) {
            // In kube-apiserver, `variables` as a whole also contains the variables that are
            // declared later. Here they must give an error instead of looking absent.
            budget.hit_own_limit = true;
            for (later, _) in &self.variables.list {
                let unknown = || Err(format!("variable {later:?} is declared later"));
                Arc::make_mut(&mut computed).entry(later.clone()).or_insert_with(unknown);
            }
        }
        values.push(Value::Computed(computed));

        let left_upstream = budget.left_upstream;
        let value = budget.spend(program, values);
        // kube-apiserver may never evaluate this variable, so its cost must not count as
        // exhausting the budget, an error that `failurePolicy: Ignore` would ignore.
        if self.variables.ignores_failures {
            budget.left_upstream = left_upstream;
        }
        value.map_err(|error| failed("evaluate", &error.to_string()))
    }
}
