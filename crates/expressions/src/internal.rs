//! Items for the other crates of the workspace. They may change in any commit.

use features::Release;

pub use crate::admission::policy::decide_with_ignored;
pub use crate::cel::bytes::with_url_alphabet;
pub use crate::cel::release::check_features;
pub use crate::cel::shards::{ShardError, ShardSelector};
pub use crate::cel::value::Value;
use crate::cel::{CompileError, Dialect, Language, Program, Variable};
pub use crate::go_url::{UrlError, UrlParts, parse_request_uri, parse_url, parse_url_in};
pub use crate::own_limit::{is_compile_limit, is_own_limit};

/// Like [`Program::compile_as`], for a DRA device selector, which may use `cel.bind`.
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
