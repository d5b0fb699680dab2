//! Deprecated items, kept so that programs written for earlier versions of this crate still
//! compile.

use features::Release;

use crate::lint::run::lint_in;
use crate::lint::{Policy, Report, TooLarge};
use crate::{Configuration, Objects};

impl Objects {
    /// Calls [`Self::bootstrap_in`] with the default Kubernetes version.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `insight::Objects::bootstrap_in`"
    )]
    pub fn bootstrap() -> Self {
        Self::bootstrap_in(Release::default())
    }
}

/// Lints `configuration` for the default Kubernetes version. `before` is the configuration before
/// the change, and is used to report levels that lose seats.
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
