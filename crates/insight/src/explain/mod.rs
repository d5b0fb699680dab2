//! Explains which FlowSchema and priority level requests get, for a single [`request()`] or a whole
//! audit [`log()`].

mod attempt;
mod log;
mod request;

pub use attempt::{Attempt, Verdict};
pub use log::{Landing, LogExplanation, Move, log};
pub(crate) use request::GIVE_METRICS;
pub use request::{Explanation, Placement, request};
