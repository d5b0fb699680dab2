//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::fieldset::fields_v1::fields_v1_text;
pub use crate::managed::apply::{Merged, apply_and_compare};
pub use crate::managed::entries::join_updates;
pub use crate::managed::update::updated_entries_with;
pub use crate::strategic::shown::{remainder_after_merge, unknown_fields};
