//! Finds likely mistakes in FlowSchemas and priority levels.
//!
//! Findings about matching are exact. All values that appear in no rule are classified alike, so it
//! is enough to try the values in the rules plus one other value. Lint sends these requests through
//! the server's own classifier, as a sample user of each subject.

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

/// Linting the configuration would need more trial requests than the limit allows.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "FlowSchema {0:?}: the rules up to here combine to more than the limit of {limit} requests to try",
    limit = prober::PROBES_MAX
)]
pub struct TooLarge(pub String);
