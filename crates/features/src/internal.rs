//! Items for the other crates of the workspace. They may change in any commit.

use crate::flag::{major_and_minor, without_component};
use crate::table::changes::additions;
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

/// Whether a value of `--min-compatibility-version` takes CEL functions or formats from a release.
#[must_use]
pub fn lowers_compatibility(value: &str, release: Release) -> bool {
    let version = without_component(value.trim(), '=').and_then(major_and_minor);
    let mut offered = additions().filter(|added| *added < release.0);
    version.is_ok_and(|version| offered.any(|added| version < (1, u32::from(added))))
}

/// What a gate of [`Features::without_effect`] still does, as the end of a sentence about it.
#[must_use]
pub fn remaining_effect(gate: Gate) -> &'static str {
    match gate {
        Gate::ComponentFlagz | Gate::ComponentStatusz => "changes only the default roles here",
        Gate::MultiCIDRServiceAllocator => {
            "changes only the default roles and the allowed cluster IPs here"
        }
        Gate::AuthorizeWithSelectors
        | Gate::ConditionalAuthorization
        | Gate::InPlacePodVerticalScalingMemoryBackedVolumes => {
            "has only a part of its effect here"
        }
        _ => "has no effect here",
    }
}
