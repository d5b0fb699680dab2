//! Schema-aware operations on objects: field sets, comparison, merging and pruning.
//!
//! Values need not be in canonical form, because applied objects are used as sent.
//!
//! Upstream: `typed.TypedValue` in structured-merge-diff.

mod atomic;
mod compare;
mod fields;
mod item;
mod merge;
mod named;
mod node;
mod prune;
mod spelling;
mod validate;

pub use atomic::atomics;
pub use atomic::copy_atomics;
pub(crate) use compare::compare_objects;
pub use compare::{Comparison, compare};
pub use fields::field_set;
pub use merge::merge;
pub(crate) use named::{with_named_fields, with_whole_atomics};
pub(crate) use node::TraversalScope;
pub use prune::remove;
pub use spelling::with_sent_quantities;
pub(crate) use validate::are_valid;
pub use validate::{Duplicates, Invalid, ListFault, validate};
