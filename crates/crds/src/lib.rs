//! CustomResourceDefinitions (CRDs): parsing and validating them, and applying their structural
//! schemas to custom resources.
//!
//! A custom resource is decoded as JSON. Then its [`schema::Schema`] removes unknown fields
//! (`prune`), sets defaults (`apply_defaults`), and checks the schema and its CEL validation rules
//! (`validate`). Server-side apply uses its `type_def`, and the OpenAPI documents its `openapi_v2`
//! and `openapi_v3`.
//!
//! Pure: no I/O, no HTTP and no clock. No schema or object causes a panic, and the cost of CEL
//! expressions is bounded.

pub mod definition;
pub mod float;
pub mod rules;
pub mod schema;
