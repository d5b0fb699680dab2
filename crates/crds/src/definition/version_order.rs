//! Kubernetes' ordering of API version names.

use std::cmp::Reverse;

/// A sort key that puts the preferred version first: `v2`, `v1`, `v1beta1`, `v1alpha1`, then other
/// names alphabetically. Matches Kubernetes' `CompareKubeAwareVersionStrings`, reversed.
#[must_use]
pub fn version_order(version: &str) -> (u8, Reverse<(u64, u64)>, String) {
    match parse_version(version) {
        Some((major, stage, minor)) => (stage, Reverse((major, minor)), String::new()),
        None => (3, Reverse((0, 0)), version.to_owned()),
    }
}

/// Splits `v2beta1` into major number, stage (0 stable, 1 beta, 2 alpha) and minor number.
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
