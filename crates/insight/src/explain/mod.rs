//! Where requests go, and why: one [`request()`], or all of an audit [`log()`].

mod attempt;
mod log;
mod request;

pub use attempt::{Attempt, Verdict};
pub use log::{Landing, LogExplanation, Move, log};
pub use request::{Explanation, Placement, request};
