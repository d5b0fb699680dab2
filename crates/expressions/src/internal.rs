//! Items for the other crates of the workspace. They may change in any commit.

use features::Release;

pub use crate::admission::policy::decide_with_ignored;
use crate::authentication::{Expression, Subject, Wanted};
pub use crate::cel::bytes::with_url_alphabet;
use crate::cel::{CompileError, Dialect, EvalError, Program, Value, Variable};

/// Like [`Program::compile`], with the estimates and the functions' behaviour of a release.
///
/// # Errors
///
/// [`CompileError`] listing the problems.
pub fn compile_as(
    text: &str,
    variables: &[Variable],
    release: Release,
) -> Result<Program, CompileError> {
    Program::compile_as(text, variables, Dialect::Plain, release)
}

/// Like [`Program::evaluate`], but reading the variable at index `unbound` is an error.
pub fn evaluate_without<'v>(
    program: &'v Program,
    variables: Vec<Value<'v>>,
    unbound: Option<usize>,
    cost_max: u64,
) -> (Result<Value<'v>, EvalError>, u64) {
    program.evaluate_without(variables, unbound, cost_max)
}

/// Like [`Expression::compile`], for the JWT authenticators of a release.
///
/// # Errors
///
/// kube-apiserver's message for the compile error.
pub fn compile_for_tokens(
    text: &str,
    subject: Subject,
    wanted: Wanted,
    release: Release,
) -> Result<Expression, String> {
    Expression::compile_as(text, subject, wanted, release)
}
