//! Items for the other crates of the workspace. They may change in any commit.

use features::{Change, Features, Release};
use serde_json::Value as Json;

pub use crate::admission::policy::decide_with_ignored;
use crate::admission::{Conditions, Mutations, Policy};
use crate::authentication::{Expression, Subject, Wanted};
use crate::authorization::MatchCondition;
pub use crate::cel::bytes::with_url_alphabet;
pub use crate::cel::release::check_features;
pub use crate::cel::shards::{ShardError, ShardSelector};
pub use crate::cel::value::Value;
use crate::cel::{CompileError, Dialect, EvalError, Language, Program, Variable};
use crate::format::Format;
use crate::go_url;
pub use crate::own_limit::{is_compile_limit, is_own_limit};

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

/// Like [`MatchCondition::compile`], for a release and its feature gates.
///
/// # Errors
///
/// kube-apiserver's message for the compile error.
pub fn compile_for_authorizer(text: &str, features: Features) -> Result<MatchCondition, String> {
    MatchCondition::compile_as(text, features)
}

/// Like [`compile_as`], for an expression about a device, which may use `cel.bind`.
///
/// # Errors
///
/// [`CompileError`] listing the problems.
pub fn compile_for_device(
    text: &str,
    device: &Variable,
    release: Release,
) -> Result<Program, CompileError> {
    let language = Language { dialect: Dialect::Plain, release, has_bind: true };
    Program::compile_for(text, std::slice::from_ref(device), language)
}

/// Like [`Policy::compile`], to be evaluated as in a release.
#[must_use]
pub fn compile_policy(spec: &Json, release: Release) -> Policy {
    Policy::compile_as(spec, release)
}

/// Like [`Mutations::compile`], to be evaluated as in a release.
#[must_use]
pub fn compile_mutations(spec: &Json, release: Release) -> Mutations {
    Mutations::compile_as(spec, release)
}

/// Like [`Conditions::compile`] for a webhook, to be evaluated as in a release.
#[must_use]
pub fn compile_conditions(list: &Json, release: Release) -> Conditions {
    Conditions::compile_as(list, false, release)
}

/// Like [`Format::of_text`], with the rules of a release.
#[must_use]
pub fn text_format(name: &str, release: Release) -> Option<Format> {
    Format::of_text_in(name, release)
}

/// Like [`crate::url_problem`], with the rules of a release.
#[must_use]
pub fn url_problem_in(text: &str, release: Release) -> Option<String> {
    match go_url::check_one_port(text) {
        Err(error) if release.has(Change::OnePortInUrls) => Some(error.to_string()),
        _ => go_url::url_problem(text),
    }
}
