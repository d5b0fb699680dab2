//! Items for the other crates of the workspace. They may change in any commit.

use features::{Change, Release};

pub use crate::admission::policy::decide_with_ignored;
pub use crate::cel::bytes::with_url_alphabet;
pub use crate::cel::release::check_features;
pub use crate::cel::shards::{ShardError, ShardSelector};
pub use crate::cel::value::Value;
use crate::cel::{CompileError, Dialect, Language, Program, Variable};
use crate::go_url;
pub use crate::own_limit::{is_compile_limit, is_own_limit};

/// Like [`Program::compile_as`], for an expression about a device, which may use `cel.bind`.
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

/// Like [`crate::url_problem`], with the rules of a release.
#[must_use]
pub fn url_problem_in(text: &str, release: Release) -> Option<String> {
    match go_url::check_one_port(text) {
        Err(error) if release.has(Change::OnePortInUrls) => Some(error.to_string()),
        _ => go_url::url_problem(text),
    }
}
