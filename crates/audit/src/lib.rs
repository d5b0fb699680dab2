//! The audit log of Kubernetes: which requests are told of, and in which words.
//!
//! [`policy`] decides how much of a request is told, [`Event`] is what is told of it at one stage,
//! and [`line`](mod@line) how that is written. [`read`](mod@read) reads such logs back. Everything here
//! is pure: no files, no clock, no waiting.

mod compact;
mod event;
pub mod line;
mod managed_fields;
pub mod policy;
pub mod read;
mod source;
mod stage;

pub use event::{Event, Facts, ObjectRef, Outcome};
pub use policy::{Plan, Policy};
pub use source::source_addresses;
pub use stage::{Level, Stage, Stages};
