//! Writes paths and queries as Go does.

use https::escapes::{ESCAPED_IN_PATH, RESERVED};
use percent_encoding::utf8_percent_encode;

/// Escapes a decoded path.
#[must_use]
pub fn escape_path(path: &str) -> String {
    utf8_percent_encode(path, ESCAPED_IN_PATH).to_string()
}

/// Builds an escaped request target from a decoded path and query parameters, sorted by name.
#[must_use]
pub fn with_query(path: &str, mut parameters: Vec<(&str, &str)>) -> String {
    parameters.sort_by_key(|(name, _)| *name);
    let encode = |text| utf8_percent_encode(text, RESERVED).to_string().replace("%20", "+");
    let mut target = escape_path(path);
    for (index, (name, value)) in parameters.into_iter().enumerate() {
        target.push(if index == 0 { '?' } else { '&' });
        target.push_str(&format!("{}={}", encode(name), encode(value)));
    }
    target
}

/// Whether the path has a `.` or `..` segment, with which a server that normalizes paths could
/// resolve it to another path. Some servers also end a segment at `\` or `;`.
#[must_use]
pub fn has_dot_segment(path: &str) -> bool {
    path.split(['/', '\\', ';']).any(|segment| matches!(segment, "." | ".."))
}
