//! What a check found, and how well the value fits.

use validation::field::Error;

/// With errors of so many bytes nobody needs more.
const ERROR_BYTES_MAX: usize = 1 << 20;

/// The errors, and the number of checks that were made: of alternatives that all fail, the one with
/// the most checks is the one that was meant.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    pub(super) errors: Vec<Error>,
    pub(super) matches: usize,
    error_bytes: usize,
}

impl Outcome {
    pub(super) fn is_valid(&self) -> bool {
        self.errors.is_empty()
    }

    /// Notes a check that may have failed.
    pub(super) fn check(&mut self, error: Option<Error>) {
        self.matches += 1;
        self.extend(error);
    }

    pub(super) fn extend(&mut self, errors: impl IntoIterator<Item = Error>) {
        for error in errors {
            self.error_bytes += error.to_string().len();
            self.errors.push(error);
        }
    }

    /// Whether enough is wrong to look no further.
    pub(super) fn is_full(&self) -> bool {
        self.error_bytes >= ERROR_BYTES_MAX
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.errors.extend(other.errors);
        self.error_bytes += other.error_bytes;
        self.matches += other.matches;
    }

    /// The first of those with the most checks.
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
