//! Replays recorded cases: runs each step, normalises the response, and compares it with the
//! recording.

pub(crate) mod kubectl;
mod names;
mod normalised;
mod outcome;
pub(crate) mod partial;
mod preconditions;
mod run;
mod settle;
mod stream;
mod variables;

use std::path::Path;

pub use kubectl::Tool;
pub use outcome::{CaseOutcome, StepKey, StepOutcome, Verdict};
pub(crate) use run::{Observation, ObservedStep, observe};

use crate::case;
use crate::error::Error;
use crate::target::Target;

/// Settings of a replay.
#[derive(Debug, Clone)]
pub struct Options {
    /// Only cases whose name contains this string are replayed.
    pub only: String,
    /// The kubectl to use. Without one, cases that need it are skipped.
    pub kubectl: Option<Tool>,
}

/// Replays the cases of one file in order, and calls `on_case` after each.
///
/// # Errors
///
/// If the file cannot be read or parsed. A failing case is an outcome, not an error.
pub fn file(
    target: &Target,
    path: &Path,
    options: &Options,
    mut on_case: impl FnMut(&CaseOutcome),
) -> Result<Vec<CaseOutcome>, Error> {
    let mut outcomes = Vec::new();
    for case in case::load(path)? {
        if !case.name.contains(&options.only) {
            continue;
        }
        let outcome = if case.needs_kubectl() && options.kubectl.is_none() {
            CaseOutcome::skipped(&case)
        } else {
            run::case(target, &case, options.kubectl.as_ref())
        };
        on_case(&outcome);
        outcomes.push(outcome);
    }
    Ok(outcomes)
}
