//! CEL with the Kubernetes libraries. The `cel` crate only parses. Type checking, cost estimation
//! and evaluation are done here, because they must match kube-apiserver, which types its variables,
//! rejects expressions by estimated cost and aborts them by actual cost.
//!
//! Anything unsupported is an error, usually at compile time; it is never ignored.
//!
//! This module does not read schemas: the caller declares each variable with a [`Type`].

mod authorization;
pub(crate) mod bytes;
mod check;
mod compare;
mod cost;
mod depth;
mod dialect;
mod effort;
mod estimate;
mod eval;
mod expr;
mod functions;
mod json;
mod list;
mod literals;
mod macros;
mod moment;
mod names;
mod object_literal;
mod origin;
mod own_thread;
mod parsed;
mod quantity;
pub(crate) mod release;
pub(crate) mod shards;
mod signature;
mod sizes;
mod source;
mod template;
#[cfg(test)]
mod tests;
mod token;
mod types;
mod value;
mod wording;

use std::collections::BTreeSet;

use features::Release;
use tasks::shortage::Shortage;

pub use authorization::{Access, Authority, Principal, ResourceAccess, Verdict};
pub(crate) use authorization::{Asked, Question};
pub use bytes::with_url_alphabet;
use check::Checker;
pub use cost::UNKNOWN;
pub use dialect::Dialect;
pub use eval::EvalError;
pub use moment::Moment;
pub(crate) use object_literal::{JSON_PATCH, OBJECT, misplaced_type_names};
pub use own_thread::unless_shortage;
pub use release::{check_features, check_release};
pub use shards::{ShardError, ShardSelector};
pub(crate) use types::{ANY, AUTHORIZER, RESOURCE_CHECK, is_reserved};
pub use types::{DynValues, FieldType, ListType, MapType, ObjectType, Type, escaped};
pub(crate) use value::Computed;
pub use value::Value;

/// The length limit of an expression, in code points.
const CHARACTERS_MAX: usize = 100_000;

/// A variable declaration.
#[derive(Debug, Clone)]
pub struct Variable {
    /// Its name.
    pub name: String,
    /// Its type.
    pub value_type: Type,
}

/// A compile error, such as `compilation failed: ERROR: <input>:1:5: undefined field 'z'` with a
/// source snippet. It may list several problems.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CompileError(pub(crate) CompileFailure);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CompileFailure {
    #[error("compilation failed: {0}")]
    Check(String),
    #[error("program instantiation failed: {0}")]
    Instantiation(String),
    #[error("")]
    Unexplained,
    #[error("the expression was not compiled, because {0}")]
    Shortage(Shortage),
}

impl From<Shortage> for CompileError {
    fn from(shortage: Shortage) -> Self {
        Self(CompileFailure::Shortage(shortage))
    }
}

/// A compiled, type-checked expression.
#[derive(Debug)]
pub struct Program {
    expression: expr::Expr,
    /// The type of the result.
    pub result_type: Type,
    /// The estimated worst-case cost, from the declared sizes of values.
    pub cost_max: u64,
    used: Vec<check::Usage>,
    members: BTreeSet<(usize, String)>,
}

impl Program {
    /// Parses and type-checks an expression, with the cost estimates and functions of `release`.
    ///
    /// # Errors
    ///
    /// [`CompileError`] listing the problems. It can also report a shortage, so wrap this call in
    /// [`unless_shortage`] if the error is kept or tolerated.
    pub fn compile(
        text: &str,
        variables: &[Variable],
        dialect: Dialect,
        release: Release,
    ) -> Result<Self, CompileError> {
        let characters = text.chars().count();
        if characters > CHARACTERS_MAX {
            let problem = format!(
                "expression code point size exceeds limit: size: {characters}, limit \
                 {CHARACTERS_MAX}"
            );
            return Err(CompileError(CompileFailure::Check(source::located(text, 0, &problem))));
        }
        own_thread::run(|| Self::compile_here(text, variables, dialect, release))?.unwrap_or_else(
            || {
                let problem = source::located(text, 0, "Syntax error: unreadable expression");
                Err(CompileError(CompileFailure::Check(problem)))
            },
        )
    }

    fn compile_here(
        text: &str,
        variables: &[Variable],
        dialect: Dialect,
        release: Release,
    ) -> Result<Self, CompileError> {
        let tree =
            parsed::tree(text).map_err(|problems| CompileError(CompileFailure::Check(problems)))?;
        let (parsed, places) = &*tree;

        let mut checker = Checker::new(text, places, variables, dialect, release);
        let checked = checker.check(parsed);
        let problems = checker.problems().map(CompileFailure::Check);
        let broken = checker.broken().map(CompileFailure::Instantiation);

        match (checked, problems.or(broken)) {
            (Some(checked), None) => {
                let (used, members) = checker.into_used();
                Ok(Self {
                    expression: checked.expr,
                    result_type: checked.ty,
                    cost_max: checked.cost,
                    used,
                    members,
                })
            }
            (_, problems) => Err(CompileError(problems.unwrap_or(CompileFailure::Unexplained))),
        }
    }

    /// Whether the expression refers to the variable at that index. References to a variable with a
    /// dot in its name, such as `authorizer.requestResource`, are not tracked.
    #[must_use]
    pub fn uses(&self, variable: usize) -> bool {
        self.used.get(variable).is_some_and(|used| used.references > 0)
    }

    /// Whether the expression does more with the variable at that index than select its fields.
    pub(crate) fn uses_whole(&self, variable: usize) -> bool {
        self.used.get(variable).is_some_and(|used| used.references > used.selections)
    }

    /// Whether the expression selects that field of the variable, with `.` or `.?`.
    #[must_use]
    pub(crate) fn uses_member(&self, variable: usize, member: &str) -> bool {
        self.members_of(variable).any(|name| name == member)
    }

    /// The fields that the expression selects from the variable at that index.
    pub(crate) fn members_of(&self, variable: usize) -> impl Iterator<Item = &str> {
        let of = self.members.iter().filter(move |(index, _)| *index == variable);
        of.map(|(_, name)| name.as_str())
    }

    /// Evaluates the expression, and returns the result with its cost: the actual CEL cost, or the
    /// real work in the same units if that is larger. `variables` are in declaration order, and
    /// reading the one at index `unbound` is an error. So is a cost above `cost_max`.
    pub fn evaluate<'v>(
        &'v self,
        variables: Vec<Value<'v>>,
        unbound: Option<usize>,
        cost_max: u64,
    ) -> (Result<Value<'v>, EvalError>, u64) {
        let (value, spent) = self.measure(variables, unbound, cost_max);
        (value, spent.charged)
    }

    /// Like [`Self::evaluate`], but returns the CEL cost separately from the charged cost,
    /// which also covers the real work.
    pub(crate) fn measure<'v>(
        &'v self,
        mut variables: Vec<Value<'v>>,
        unbound: Option<usize>,
        cost_max: u64,
    ) -> (Result<Value<'v>, EvalError>, eval::SpentCost) {
        // Loop variables are indexed after the declared ones, however many values were passed.
        variables.resize(self.used.len(), Value::Null);
        eval::evaluate(&self.expression, variables, unbound, cost_max)
    }
}
