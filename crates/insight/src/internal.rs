//! Internal API for the other crates in this workspace, with no stability guarantee.

pub use crate::suggest::build::{GivenSize, suggest_with_size};
