//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::lint::run::lint_in;
