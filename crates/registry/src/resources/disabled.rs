//! Tracks which core resources and review resources, such as TokenReview, `--runtime-config`
//! disables.
//!
//! Other disabled resources are simply left out of [`Resources`]. That does not work for these two:
//! the server itself needs the core resources, and review resources are never in that list. Routing
//! and discovery check this module instead.

use openapi::resource::{GroupVersion, Resource as Described};

use super::Resources;
use crate::RuntimeConfig;
use crate::catalog::REVIEW_GROUPS;

#[derive(Debug, Default)]
pub(super) struct DisabledResources {
    /// The group and plural of each disabled resource.
    resources: Vec<(String, String)>,
    /// The groups in which every resource is disabled.
    groups: Vec<String>,
}

impl DisabledResources {
    /// Records which of a version's resources are disabled, for the core and review groups. Each of
    /// these groups has only one version.
    pub(super) fn record_disabled(
        &mut self,
        config: &RuntimeConfig,
        key: &GroupVersion,
        all: &[Described],
    ) {
        if !key.group.is_empty() && !REVIEW_GROUPS.contains(&key.group.as_str()) {
            return;
        }
        let off = all.iter().filter(|resource| !config.enables(key, &resource.plural, true));
        let off: Vec<_> =
            off.map(|resource| (key.group.clone(), resource.plural.clone())).collect();
        if !off.is_empty() && off.len() == all.len() {
            self.groups.push(key.group.clone());
        }
        self.resources.extend(off);
    }
}

/// Whether this is a core or review resource that `--runtime-config` has disabled.
#[must_use]
pub fn is_disabled(resources: &Resources, group: &str, plural: &str) -> bool {
    resources.disabled.resources.iter().any(|disabled| disabled.0 == group && disabled.1 == plural)
}

/// Whether [`is_disabled`] holds for every resource of a group.
#[must_use]
pub fn is_group_disabled(resources: &Resources, group: &str) -> bool {
    resources.disabled.groups.iter().any(|disabled| disabled == group)
}
