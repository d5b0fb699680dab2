//! Items for this crate's program and tests. They may change in any commit.

pub use crate::diff::oracle::Oracle;

/// `e2e diff --metrics`.
pub mod metrics {
    pub use crate::diff::metrics::{Comparison, FLAGS, Observed, launch};
}
