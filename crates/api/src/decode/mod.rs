//! Decodes JSON into canonical objects: first into a tree that keeps duplicate keys and their
//! order, then by the type's schema.

mod bytes;
mod canonical;
mod go_names;
mod syntax;
mod tree;

use serde::{Deserialize, Deserializer};

pub use bytes::{canonical_base64, decode_base64};
pub use canonical::in_place::decode_in_place;
pub(crate) use canonical::is_empty;
pub use canonical::zero_time::ZERO_TIME;
pub use canonical::{Decoded, Mismatch, check, decode, decode_value};
pub use go_names::declared_name;
pub use tree::{SyntaxError, Tree, kind_of, parse_json};

/// Deserializes `null` as an empty list, because Go writes a nil slice as `null`.
///
/// # Errors
///
/// The value is neither `null` nor a list of valid items.
pub fn null_as_empty<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}
