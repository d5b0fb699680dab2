//! The wire types of the API, and the `TypeDef` tables that describe them. This crate starts no
//! tasks, and opens files only in [`text::read`] and `text::read_bytes`.
//!
//! Strict decoding, defaulting, validation, patching, server-side apply, OpenAPI, protobuf and
//! `kubectl explain` all read a type's [`schema::TypeDef`]. Rust structs get theirs from
//! `#[derive(Schema)]`. Other types get theirs from the recorded tables in `openapi`, or from a
//! CRD.

// The derive generates paths that start with `::api`, which must also resolve inside this crate.
extern crate self as api;

mod byte_set;
pub mod decode;
pub mod field_selector;
pub mod flowcontrol;
#[doc(hidden)]
pub mod internal;
pub mod json;
pub mod meta;
pub mod protobuf;
pub mod quantity;
pub mod query;
pub mod quote;
mod raw;
pub mod schema;
pub mod selector;
pub mod status;
pub mod strconv;
pub mod text;
pub mod time;

pub use api_derive::Schema;
