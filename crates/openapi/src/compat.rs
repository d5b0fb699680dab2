//! Deprecated items, which are kept for programs that were written against a release.

use std::collections::BTreeMap;
use std::sync::Arc;

use features::{Availability, Features, Release};

use crate::recorded::{RecordedVersion, group_versions, tag_options_for};
use crate::resource::{Group, GroupVersion, Resource, Version};

impl RecordedVersion {
    /// [`Self::resources_in`] for the default release.
    #[must_use]
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `openapi::recorded::RecordedVersion::resources_in`"
    )]
    pub fn resources(&self) -> Vec<Resource> {
        self.resources_in(Release::default())
    }
}

/// The built-in groups, in discovery order, with the resources that the default release serves by
/// default.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `openapi::recorded::RecordedVersion::resources_in`"
)]
pub fn groups() -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for recorded in group_versions() {
        let GroupVersion { group, version } = recorded.group_version().clone();
        let mut resources = recorded.resources_in(Release::default());
        resources.retain(|resource| {
            Features::default().availability(&group, &version, &resource.plural)
                == Availability::ByDefault
        });
        if resources.is_empty() {
            continue;
        }
        let version = Version { name: version, resources };
        match groups.last_mut() {
            Some(last) if last.name == group => last.versions.push(version),
            _ => groups.push(Group { name: group, versions: vec![version] }),
        }
    }
    groups
}

/// Calls [`tag_options_for`] with the default feature gates.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `openapi::recorded::tag_options_for`"
)]
pub fn tag_options() -> BTreeMap<String, bool> {
    tag_options_for(&Features::default())
}

impl Version {
    /// Whether both versions have the same resources. Types are compared by pointer, because a
    /// changed resource always gets a new `TypeDef`.
    #[must_use]
    #[doc(hidden)]
    #[deprecated(
        since = "0.1.5",
        note = "compare the items of `openapi::resource::Version::resources`"
    )]
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.resources.len() == other.resources.len()
            && self.resources.iter().zip(&other.resources).all(|(one, other)| {
                one.plural == other.plural && Arc::ptr_eq(&one.type_def, &other.type_def)
            })
    }
}
