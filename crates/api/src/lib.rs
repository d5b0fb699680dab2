//! The types on the wire and the table that describes them. No tasks, no clock, and no I/O
//! but [`text::read`].
//!
//! [`schema::TypeDef`] is the hub: strict decoding, defaulting, validation, patching, apply,
//! OpenAPI, protobuf and `kubectl explain` all read the same table. Built-in kinds get theirs from
//! `#[derive(Schema)]`; others from recorded tables or from a CRD.

// The derive names this crate by its public path, also from within.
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
