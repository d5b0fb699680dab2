//! Deprecated items, which are kept for programs that were written against a release.

use crate::fieldset::FieldSet;

impl FieldSet {
    /// The paths that are neither in the other set nor below one of its paths.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "use `patch::typed::remove` on the object, then `patch::typed::field_set`"
    )]
    pub fn recursive_difference(&self, other: &Self) -> Self {
        let mut difference = self.clone();
        difference.remove_recursively(other);
        difference
    }
}
