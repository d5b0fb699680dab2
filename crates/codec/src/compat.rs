//! Released functions that the product does not call; `clippy.toml` bans them.

use crate::json::to_vec;

/// Appends `text` as a JSON string.
#[doc(hidden)]
pub fn push_string(out: &mut Vec<u8>, text: &str) {
    out.extend(to_vec(&text));
}
