//! Builds the ordered list of API groups for discovery.

use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

use api::meta::GroupVersionKind;
use crds::definition::version_order;
use features::{PerRelease, Release};
use openapi::recorded;
use openapi::resource::{Group, GroupVersion, Resource as Described, Version};

use crate::catalog::REVIEW_GROUPS;
use crate::resources::Resources;
use crate::resources::disabled::{is_disabled, is_group_disabled};

/// The API groups of a set of resources. They are computed when the first document needs them, so
/// that a change of one CRD does not rebuild the description of all others.
#[derive(Debug)]
pub(super) struct DiscoveryGroups {
    resources: Resources,
    listed: OnceLock<Vec<Group>>,
}

impl DiscoveryGroups {
    pub(super) fn new(resources: &Resources) -> Self {
        Self { resources: resources.clone(), listed: OnceLock::new() }
    }

    /// The emulated Kubernetes version.
    pub(super) fn release(&self) -> Release {
        self.resources.features().release()
    }

    pub(super) fn get(&self) -> &[Group] {
        self.listed.get_or_init(|| groups(&self.resources))
    }

    #[cfg(test)]
    pub(super) fn is_built(&self) -> bool {
        self.listed.get().is_some()
    }
}

type GroupsByName = BTreeMap<String, Vec<Version>>;

/// Returns the served groups in discovery order. Built-in groups come first, in kube-apiserver's
/// order, followed by the groups of CRDs, sorted by name.
fn groups(resources: &Resources) -> Vec<Group> {
    let mut groups = GroupsByName::new();
    for resource in resources.iter().filter(|resource| !resource.awaits_ca_bundle) {
        let GroupVersionKind { group, version, .. } = &resource.kind;
        add_resource(&mut groups, group, version, resource.described.clone());
    }
    for (GroupVersion { group, version }, described) in
        review_resources(resources.features().release())
    {
        add_resource(&mut groups, group, version, described.clone());
    }

    add_unstored_core_resources(&mut groups);
    remove_disabled(&mut groups, resources);

    let mut groups: Vec<Group> =
        groups.into_iter().map(|(name, versions)| Group { name, versions }).collect();
    let order = recorded::group_versions();
    let position = |group: &str| order.iter().position(|v| v.group_version().group == group);
    for group in &mut groups {
        if position(&group.name).is_none() {
            group.versions.sort_by_cached_key(|version| version_order(&version.name));
        }
    }

    groups.sort_by_cached_key(|group| match position(&group.name) {
        Some(position) => (position, String::new()),
        None => (order.len(), group.name.clone()),
    });
    groups
}

/// Adds ComponentStatuses and Bindings, which are not stored, and sorts the core resources by name.
fn add_unstored_core_resources(groups: &mut GroupsByName) {
    static UNSTORED: LazyLock<Vec<Described>> = LazyLock::new(|| {
        let core = GroupVersion::new("", "v1");
        let core = recorded::group_versions().iter().filter(|each| *each.group_version() == core);
        let resources = core.flat_map(|version| version.resources(Release::default()));
        resources.filter(|each| matches!(&*each.plural, "bindings" | "componentstatuses")).collect()
    });
    for described in &*UNSTORED {
        add_resource(groups, "", "v1", described.clone());
    }
    for version in groups.get_mut("").into_iter().flatten() {
        version.resources.sort_by(|a, b| a.plural.cmp(&b.plural));
    }
}

fn remove_disabled(groups: &mut GroupsByName, resources: &Resources) {
    groups.retain(|group, _| !is_group_disabled(resources, group));
    for (group, versions) in groups {
        for version in versions {
            version.resources.retain(|resource| !is_disabled(resources, group, &resource.plural));
        }
    }
}

/// Returns the review resources, such as TokenReview. Discovery lists them although they have no
/// storage.
fn review_resources(release: Release) -> &'static [(GroupVersion, Described)] {
    static REVIEWS: PerRelease<Vec<(GroupVersion, Described)>> = PerRelease::new(|release| {
        let recorded = recorded::group_versions().iter();
        let recorded = recorded
            .filter(|recorded| REVIEW_GROUPS.contains(&recorded.group_version().group.as_str()));
        let of_version = |recorded: &recorded::RecordedVersion| {
            let key = recorded.group_version().clone();
            recorded.resources(release).into_iter().map(move |described| (key.clone(), described))
        };
        recorded.flat_map(of_version).collect()
    });
    REVIEWS.get(release)
}

fn add_resource(groups: &mut GroupsByName, group: &str, version: &str, resource: Described) {
    let versions = groups.entry(group.to_owned()).or_default();
    let at = versions.iter().position(|known| known.name == version).unwrap_or_else(|| {
        versions.push(Version { name: version.to_owned(), resources: Vec::new() });
        versions.len() - 1
    });
    versions[at].resources.push(resource);
}
