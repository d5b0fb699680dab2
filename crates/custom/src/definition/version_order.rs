//! The order of version names.

use std::cmp::Reverse;

/// The order in which the versions of a group are preferred: `v2`, `v1`, `v1beta1`, then others by
/// name.
#[must_use]
pub fn version_order(version: &str) -> (u8, Reverse<(u64, u64)>, String) {
    match parse_version(version) {
        Some((major, stage, minor)) => (stage, Reverse((major, minor)), String::new()),
        None => (3, Reverse((0, 0)), version.to_owned()),
    }
}

/// Major number, stage (0 for stable, 1 for beta, 2 for alpha) and minor number.
fn parse_version(version: &str) -> Option<(u64, u8, u64)> {
    let rest = version.strip_prefix('v')?;
    let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
    let major = rest[..digits].parse().ok()?;
    let (stage, minor) = match &rest[digits..] {
        "" => return Some((major, 0, 0)),
        rest => match (rest.strip_prefix("beta"), rest.strip_prefix("alpha")) {
            (Some(minor), _) => (1, minor),
            (_, Some(minor)) => (2, minor),
            _ => return None,
        },
    };
    Some((major, stage, minor.parse().ok()?))
}
