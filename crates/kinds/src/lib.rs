//! Defaulting, validation, admission and Tables for the built-in kinds, except for the rules of
//! flow control. These are pure functions over canonical JSON; the types themselves are recorded
//! tables in the crate `openapi`.
//!
//! A new object is decoded with its type table, and [`api::quantity`] normalizes its quantities.
//! The table's defaults and [`BuiltInKind::fill`] are applied, and it gets its name, UID and creation
//! time. Then the [`admission`] plugins and [`BuiltInKind::prepare_create`] run, the caller allocates
//! addresses and ports, and [`BuiltInKind::validate`] validates it. Before it is stored, it is
//! decoded once more to restore the field order. An update takes the same steps with the
//! corresponding methods.

pub mod admission;
pub mod api_service;
mod built_in;
mod common;
mod compat;
pub mod convert;
pub mod defaults;
pub mod definition;
pub mod deletion;
pub mod deprecation;
pub mod eviction;
mod gated;
mod groups;
#[doc(hidden)]
pub mod internal;
mod kind;
pub mod raw;
mod row_fields;
pub mod rules;
mod selectable;
pub mod services;
mod simulated_addresses;
pub mod table;
mod table_choice;
mod traits;
pub mod warnings;

pub use built_in::BuiltInKind;
pub use selectable::{renamed_fields, selectable_fields, selector_error, selects_namespace};
