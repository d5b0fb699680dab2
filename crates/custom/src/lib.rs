//! CustomResourceDefinitions (CRDs): parsing and validating them, and applying their structural
//! schemas to custom resources.
//!
//! A custom resource is decoded as JSON. Then [`Schema::prune`] removes unknown fields,
//! [`Schema::apply_defaults`] sets defaults, and [`Schema::validate`] checks the schema and its CEL
//! validation rules. Server-side apply uses [`Schema::type_def`], and the OpenAPI documents use
//! [`Schema::openapi_v2`] and [`Schema::openapi_v3`].
//!
//! Pure: no I/O, no HTTP and no clock. No schema or object causes a panic, and the cost of CEL
//! expressions is bounded.

mod compat;
pub mod definition;
mod float;
#[doc(hidden)]
pub mod internal;
mod rules;
pub mod schema;

#[doc(hidden)]
pub use compat::{admission, authentication, cel, label_problem};
#[expect(deprecated, reason = "released paths")]
pub use definition::{
    Definition, DefinitionError, Version, validate_create, validate_status_update, validate_update,
};
pub use schema::{Schema, SchemaError};
