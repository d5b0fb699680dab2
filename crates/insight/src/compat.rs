//! Deprecated items, which are kept for programs that were written against a release.

use features::Release;

use crate::lint::run::lint_in;
use crate::lint::{Policy, Report, TooLarge};
use crate::{Configuration, Objects};

impl Objects {
    /// [`Self::bootstrap_in`] for the default release.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `insight::Objects::bootstrap_in`"
    )]
    pub fn bootstrap() -> Self {
        Self::bootstrap_in(Release::default())
    }
}

/// Lints `configuration` for the default release. Its seats are compared with those of `before`.
///
/// # Errors
///
/// [`TooLarge`]
#[deprecated(since = "0.1.5", note = "assumes Kubernetes 1.37; use `insight::lint::lint_in`")]
pub fn lint(
    configuration: &Configuration,
    before: &Configuration,
    policy: &Policy,
) -> Result<Report, TooLarge> {
    lint_in(Release::default(), configuration, before, policy)
}
