//! Deprecated items, which are kept for programs that were written against a release.

use crate::json::to_vec;

/// Appends `text` as a JSON string.
#[doc(hidden)]
#[deprecated(since = "0.1.5", note = "use `codec::json::to_vec`")]
pub fn push_string(out: &mut Vec<u8>, text: &str) {
    out.extend(to_vec(&text));
}
