//! Finds what a configuration does that its author is unlikely to have meant.
//!
//! Findings about matching are exact. A rule can tell apart only the values that some rule names
//! and one that none does, so those are tried, as the least identity that each subject implies, on
//! the server's own classifier.

mod built_in;
mod clause;
mod gaps;
mod identity;
mod levels;
mod objects;
mod prober;
mod reach;
mod report;
mod rule;
pub(crate) mod run;
mod subjects;
mod ties;
mod values;

pub use self::run::lint_in;
#[expect(deprecated, reason = "released paths")]
pub use crate::compat::lint;
pub use report::{Finding, LevelSeats, Report, Witness};
pub use rule::{Policy, Rule, Severity, UnknownRule};
pub use values::{Impossible, impossible_values};

/// The configuration needs more tries than lint makes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "FlowSchema {0:?}: the rules up to here combine to more than the limit of {limit} requests to try",
    limit = prober::PROBES_MAX
)]
pub struct TooLarge(pub String);
