//! Sets of fields of an object, and their notation in `managedFields`.
//!
//! Upstream: `fieldpath.Set` in structured-merge-diff.

mod element;
pub(crate) mod fields_v1;
mod literal;
mod set;

pub use element::{Path, PathElement};
pub use fields_v1::FieldsError;
pub use fields_v1::fields_v1_text;
pub use literal::Literal;
pub(crate) use literal::{all_equal, equal};
pub use set::FieldSet;
pub(crate) use set::FieldSetBuilder;
