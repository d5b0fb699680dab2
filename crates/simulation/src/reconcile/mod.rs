//! What every controller uses to plan its writes, and how a plan is limited and executed.

pub(crate) mod bounds;
pub(crate) mod budget;
pub(crate) mod conditions;
pub(crate) mod event;
pub(crate) mod expected;
pub(crate) mod generation;
mod memory;
pub(crate) mod plan;
mod repeats;
mod report;
mod run;
mod step;
mod verbs;

pub use event::event_identity;
pub use memory::Memory;
pub use report::Recorded;
pub use run::Run;
pub use step::{Refusal, Step};
