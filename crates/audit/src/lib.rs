//! Kubernetes audit policies, events and log formats.
//!
//! [`policy`] decides the level at which a request is logged. An [`Event`] records the request at
//! one stage, and [`line`](mod@line) formats events. The crate opens no files and reads no
//! clock.

mod event;
pub mod line;
mod managed_fields;
pub mod policy;
mod source;
mod stage;

pub use event::{Event, Facts, ObjectRef, Outcome};
pub use policy::{Plan, Policy};
pub use source::source_addresses;
pub use stage::{Level, Stage, Stages};
