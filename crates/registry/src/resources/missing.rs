//! API versions that the flags would enable in kube-apiserver, but that this server does not
//! implement.

use std::sync::Arc;

use features::Release;
use features::ResourceName;
use openapi::resource::GroupVersion;

use super::{Resource, Resources};
use crate::RuntimeConfig;

/// Returns the resource versions that `config` would enable in kube-apiserver, but that this server
/// does not implement.
pub(super) fn enabled_but_unimplemented(
    release: Release,
    config: &RuntimeConfig,
    served: &Resources,
) -> Arc<[ResourceName]> {
    let is_enabled = |&(group, version, plural): &ResourceName| {
        config.enables(&GroupVersion::new(group, version), plural, false)
    };
    let later = release.later_versions().filter(|&(group, version, plural)| {
        // This API version is newer than the emulated Kubernetes version. So if the resource is
        // served at all, it is served in a beta version.
        let has_beta = served
            .iter()
            .any(|resource| resource.kind.group == group && resource.described.plural == plural);
        config.enables_newer_version((group, version, plural), has_beta)
    });
    release.missing_versions().filter(is_enabled).chain(later).collect()
}

/// Whether kube-apiserver, given the same flags, would serve a resource in this group version that
/// this server lacks.
#[must_use]
pub fn is_version_missing(resources: &Resources, group: &str, version: &str) -> bool {
    resources.missing.iter().any(|missing| missing.0 == group && missing.1 == version)
}

/// Returns the versions of a resource that kube-apiserver would serve with the same flags, but that
/// this server does not implement.
pub fn missing_versions_of(
    resources: &Resources,
    resource: &Resource,
) -> impl Iterator<Item = &'static str> {
    resources.missing.iter().filter_map(move |&(group, version, plural)| {
        let is_same = resource.kind.group == group && resource.described.plural == plural;
        (is_same && resource.is_typed()).then_some(version)
    })
}
