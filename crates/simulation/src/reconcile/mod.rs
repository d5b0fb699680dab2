//! What every controller uses to plan its writes, and how a plan is limited and executed.

pub(crate) mod bounds;
pub(crate) mod budget;
pub(crate) mod conditions;
pub(crate) mod event;
pub(crate) mod expected;
pub(crate) mod generation;
pub(crate) mod plan;
pub(crate) mod run;
mod verbs;

pub use event::event_identity;
pub use run::{Memory, Recorded, Refusal, Run, Step};
