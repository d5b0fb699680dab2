//! The result of validating a value against a schema.

use validation::field::{Error, ErrorList};

/// Validation errors and a count of the checks made. If all alternatives of `anyOf` or `oneOf`
/// fail, the one with the highest count is taken as the closest match.
#[derive(Debug, Default)]
pub(super) struct ValidationOutcome {
    pub(super) errors: ErrorList,
    pub(super) matches: usize,
}

impl ValidationOutcome {
    pub(super) fn is_valid(&self) -> bool {
        self.errors.is_empty()
    }

    /// Counts one check and records its error, if any.
    pub(super) fn check(&mut self, error: Option<Error>) {
        self.matches += 1;
        self.extend(error);
    }

    pub(super) fn extend(&mut self, errors: impl IntoIterator<Item = Error>) {
        self.errors.extend(errors);
    }

    /// Whether the error limit is reached, so that validation can stop.
    pub(super) fn is_full(&self) -> bool {
        self.errors.is_truncated()
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.errors.extend(other.errors);
        self.matches += other.matches;
    }

    /// Returns the closest match: the first outcome with the highest count.
    pub(super) fn best(outcomes: Vec<Self>) -> Self {
        let mut best = Self::default();
        for outcome in outcomes {
            if best.errors.is_empty() || outcome.matches > best.matches {
                best = outcome;
            }
        }
        best
    }
}
