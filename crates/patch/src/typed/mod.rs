//! Objects seen through their type: which fields they have, what differs between two of them,
//! merging one into another, and taking fields out.
//!
//! Values need not be in canonical form: what a client applies is taken as it was written.

mod atomic;
mod compare;
mod fields;
mod item;
mod merge;
mod named;
mod node;
mod prune;
mod validate;

pub use atomic::atomics;
pub(crate) use compare::compare_objects;
pub use compare::{Comparison, compare};
pub use fields::field_set;
pub use merge::merge;
pub use named::{with_named_fields, with_whole_atomics};
pub(crate) use node::Scope;
pub use prune::{extract, remove};
pub(crate) use validate::validate_stored;
pub use validate::{Duplicates, Invalid, validate};
