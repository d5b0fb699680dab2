//! Patches, server-side apply and field ownership. Pure functions over [`api::schema::TypeDef`] and
//! JSON values; no I/O, and the time is an argument.
//!
//! Input objects must be in canonical form ([`api::decode::decode`], then
//! [`api::schema::TypeDef::apply_defaults`]). The results of the three patch formats must be
//! decoded again, because a patch can write any value anywhere.

mod duplicates;
mod error;
pub mod fieldset;
pub mod go_text;
#[cfg(test)]
mod growth;
mod json_patch;
pub mod managed;
mod merge_patch;
pub mod strategic;
pub mod typed;

pub use duplicates::note_duplicates;
pub use error::{PatchError, Patched};
pub use json_patch::json_patch;
pub use merge_patch::merge_patch;
