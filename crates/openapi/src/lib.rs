//! Builds the OpenAPI v2, OpenAPI v3 and discovery documents.
//!
//! The input is a list of the served API groups ([`resource::Group`]) in discovery order. Paths,
//! parameters and operation IDs are derived from each resource's verbs, and schemas from its
//! [`api::schema::TypeDef`]. Pure: no I/O and no HTTP types.

pub mod digest;
pub mod discovery;
pub mod marks;
pub mod recorded;
pub mod resource;
pub mod v2;
pub mod v3;

mod definitions;
mod document;
mod message;
mod naming;
mod nonresource_paths;
mod operation;
mod parameter;
mod paths;
mod subresource_paths;
#[cfg(test)]
mod testing;
