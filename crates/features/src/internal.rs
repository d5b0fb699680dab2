//! Items for the other crates of the workspace. They may change in any commit.

use crate::flag::{major_and_minor, without_component};
use crate::table::dependencies::{CHECKED_SINCE, NEEDED_BY};
use crate::table::gates::ON_FROM_COMPATIBILITY;
use crate::table::resources::{ADMISSION, FLOW_CONTROL, MISSING_VERSIONS, RESOURCES};
use crate::{Features, Gate, Release};

/// A group, a version and a plural.
pub type ResourceName = (&'static str, &'static str, &'static str);

/// The versions of this server's resources that kube-apiserver can serve in a release, but that
/// this server does not implement.
pub fn missing_versions(release: Release) -> impl Iterator<Item = ResourceName> {
    let rows = MISSING_VERSIONS.iter().filter(move |(.., minors)| minors.contains(&release.0));
    rows.flat_map(|&(group, version, plurals, _)| {
        plurals.iter().map(move |plural| (group, version, *plural))
    })
}

/// The resource versions that Kubernetes adds after `release`.
pub fn later_versions(release: Release) -> impl Iterator<Item = ResourceName> {
    // Admission policies are left out because no admission rule can match them. The old flow
    // control versions are left out because they are this project's addition, not Kubernetes'.
    let rows = RESOURCES.iter().filter(move |row| {
        row.since > release.0 && ![ADMISSION, FLOW_CONTROL].contains(&row.group)
    });
    rows.flat_map(|row| row.resources.iter().map(move |plural| (row.group, row.version, *plural)))
}

/// The unmet dependencies that make kube-apiserver refuse to start. Each pair is an enabled gate
/// and a disabled gate that it needs.
pub fn unmet_dependencies(features: Features) -> impl Iterator<Item = (Gate, Gate)> {
    let pairs =
        NEEDED_BY.iter().flat_map(|(needed, gates)| gates.iter().map(|gate| (*gate, *needed)));
    pairs.filter(move |(gate, needed)| {
        features.release.0 >= CHECKED_SINCE && features.on(*gate) && !features.on(*needed)
    })
}

/// Applies `--min-compatibility-version` to the defaults of gates that `--feature-gates` has not
/// set.
#[must_use]
pub fn with_compatibility(mut features: Features, value: &str) -> Features {
    let Ok(version) = without_component(value.trim(), '=').and_then(major_and_minor) else {
        return features;
    };
    for &(gate, since) in ON_FROM_COMPATIBILITY {
        let is_set = features.named.contains(gate) || features.named.contains(Gate::AllBeta);
        if !is_set && features.release.0 >= since {
            features = features.with(gate, version >= (1, u32::from(since)));
        }
    }
    features
}

/// Describes the effect that a gate from [`Features::without_effect`] has in this server. The text
/// completes a sentence that starts with the gate's name.
#[must_use]
pub fn remaining_effect(gate: Gate) -> &'static str {
    match gate {
        Gate::ComponentFlagz | Gate::ComponentStatusz => "changes only the default roles here",
        Gate::MultiCIDRServiceAllocator => {
            "changes only the default roles and ServiceCIDR, and the allowed cluster IPs here"
        }
        Gate::AuthorizeWithSelectors
        | Gate::ConditionalAuthorization
        | Gate::InPlacePodVerticalScalingMemoryBackedVolumes
        | Gate::WebhookRoundTripLoadBalancing => "has only a part of its effect here",
        _ => "has no effect here",
    }
}
