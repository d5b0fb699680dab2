//! Released functions that the product does not call; `clippy.toml` bans them.

use crate::fieldset::FieldSet;

impl FieldSet {
    /// The paths that are neither in the other set nor below one of its paths.
    #[must_use]
    pub fn recursive_difference(&self, other: &Self) -> Self {
        let mut difference = self.clone();
        difference.remove_recursively(other);
        difference
    }
}
