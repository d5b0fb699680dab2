//! Defaulting, validation, admission and Tables for the built-in kinds, except for the validation
//! of flow control objects. These are pure functions over canonical JSON. The type definitions are
//! recorded from kube-apiserver, and are in the crate `openapi`.
//!
//! A new object passes these steps:
//!
//! 1. It is decoded with its type definition, and [`api::quantity`] normalizes its quantities.
//! 2. The type's defaults and [`BuiltInKind::fill`] are applied.
//! 3. It gets its name, UID and creation time.
//! 4. The [`admission`] plugins and [`BuiltInKind::prepare_create`] run.
//! 5. The caller allocates addresses and ports, and [`BuiltInKind::validate`] validates the object.
//! 6. Before it is stored, it is decoded once more to restore the field order.
//!
//! An update takes the same steps with the corresponding methods.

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
