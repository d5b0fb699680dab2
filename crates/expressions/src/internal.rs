//! Items for the other crates of the workspace. They may change in any commit.

use features::Release;

pub use crate::admission::policy::decide_with_ignored;
pub use crate::cel::bytes::with_url_alphabet;
use crate::cel::{CompileError, Dialect, Program, Variable};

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
