//! Items for the other crates of the workspace. They may change in any commit.

use crate::flag::{major_and_minor, without_component};
use crate::table::dependencies::{CHECKED_SINCE, NEEDED_BY};
use crate::{Features, Gate, Release};

/// The pairs with which kube-apiserver refuses to start: a gate that is on, and one that it needs but is off.
pub fn unmet_dependencies(features: Features) -> impl Iterator<Item = (Gate, Gate)> {
    let pairs =
        NEEDED_BY.iter().flat_map(|(needed, gates)| gates.iter().map(|gate| (*gate, *needed)));
    pairs.filter(move |(gate, needed)| {
        features.release.0 >= CHECKED_SINCE && features.on(*gate) && !features.on(*needed)
    })
}

/// Whether a value of `--min-compatibility-version` is below its default, the preceding release.
#[must_use]
pub fn lowers_compatibility(value: &str, release: Release) -> bool {
    let version = without_component(value.trim(), '=').and_then(major_and_minor);
    version.is_ok_and(|version| version < (1, u32::from(release.0) - 1))
}
