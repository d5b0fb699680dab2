//! Released functions that the product does not call; `clippy.toml` bans them.

use features::Release;

use crate::lint::run::lint_in;
use crate::lint::{Policy, Report, TooLarge};
use crate::{Configuration, Objects};

impl Objects {
    /// [`Self::bootstrap_in`] for the default release.
    #[must_use]
    pub fn bootstrap() -> Self {
        Self::bootstrap_in(Release::default())
    }
}

/// Lints `configuration` for the default release. Its seats are compared with those of `before`.
///
/// # Errors
///
/// [`TooLarge`]
pub fn lint(
    configuration: &Configuration,
    before: &Configuration,
    policy: &Policy,
) -> Result<Report, TooLarge> {
    lint_in(Release::default(), configuration, before, policy)
}
