//! The resources and types of the built-in kinds, recorded from kube-apiserver.
//!
//! `data/` holds one JSON line for each group version and each type. The Go program in `recorder/`
//! writes the lines of the types. A line is parsed on first use. A type that is defined in Rust
//! (flowcontrol, ObjectMeta and others) resolves to its Rust definition instead.

mod describe;
mod resources;
pub(crate) mod tags;
pub(crate) mod types;

use std::sync::{Arc, LazyLock};

use api::schema::TypeDef;
use features::{Availability, Features, Release};

use crate::resource::{Group, GroupVersion, Resource, Version};

pub use tags::is_tagged;
pub use tags::tag_options;
pub use types::wire_paths;

/// A built-in group version.
#[derive(Debug)]
pub struct RecordedVersion {
    group_version: GroupVersion,
    line: &'static str,
}

impl RecordedVersion {
    /// The group and version.
    #[must_use]
    pub fn group_version(&self) -> &GroupVersion {
        &self.group_version
    }

    /// Parses the resources of this group version, with the [`TypeDef`]s of a Kubernetes release.
    #[must_use]
    pub fn resources(&self, release: Release) -> Vec<Resource> {
        resources::parse(self.line, release)
    }
}

/// The built-in group versions in discovery order; a group's preferred version comes first.
#[must_use]
pub fn group_versions() -> &'static [RecordedVersion] {
    static VERSIONS: LazyLock<Vec<RecordedVersion>> = LazyLock::new(|| {
        let lines = include_str!("../data/resources.jsonl").lines();
        let version = |line| RecordedVersion { group_version: resources::key(line), line };
        lines.map(version).collect()
    });
    &VERSIONS
}

/// The built-in groups, in discovery order, with the resources that are served without
/// `--runtime-config`.
#[must_use]
pub fn groups(features: &Features) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for recorded in group_versions() {
        let GroupVersion { group, version } = recorded.group_version().clone();
        let mut resources = recorded.resources(features.release());
        resources.retain(|resource| {
            features.availability(&group, &version, &resource.plural) == Availability::ByDefault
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

/// Looks up a built-in type by its OpenAPI name, such as `io.k8s.api.core.v1.Pod`, with the fields
/// and validation tags of a Kubernetes release.
pub fn type_in(openapi_name: &str, release: Release) -> Option<&'static Arc<TypeDef>> {
    types::find(openapi_name, types::ReleaseScope::Of(release))
}

/// Looks up a built-in type with the fields of all releases.
#[must_use]
pub fn type_of_any_release(openapi_name: &str) -> Option<&'static Arc<TypeDef>> {
    types::find(openapi_name, types::ReleaseScope::AnyRelease)
}

/// `type_def` with the fields of all releases, as protobuf needs it.
#[must_use]
pub fn wire_type(type_def: &Arc<TypeDef>) -> Arc<TypeDef> {
    Arc::clone(type_of_any_release(&type_def.openapi_name).unwrap_or(type_def))
}

/// Whether kube-apiserver has a description for a field of a recorded type.
pub(crate) fn is_described(openapi_name: &str, field: &str) -> bool {
    types::is_described(openapi_name, field)
}

#[cfg(test)]
mod tests;
