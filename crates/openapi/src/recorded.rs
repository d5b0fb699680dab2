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
use features::Release;

use crate::resource::{GroupVersion, Resource};

#[expect(deprecated, reason = "released paths")]
pub use crate::compat::groups;
#[doc(hidden)]
#[expect(deprecated, reason = "released paths")]
pub use crate::compat::tag_options;
pub use tags::tag_options_for;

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
    pub fn resources_in(&self, release: Release) -> Vec<Resource> {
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

/// Looks up a type of the default release by its OpenAPI name, such as `io.k8s.api.core.v1.Pod`.
#[must_use]
pub fn type_def(openapi_name: &str) -> Option<&'static Arc<TypeDef>> {
    type_in(openapi_name, Release::default())
}

/// Looks up a built-in type, with the fields and validation tags of a Kubernetes release.
#[doc(hidden)]
pub fn type_in(openapi_name: &str, release: Release) -> Option<&'static Arc<TypeDef>> {
    types::find(openapi_name, types::ReleaseScope::Of(release))
}

pub(crate) fn type_of_any_release(openapi_name: &str) -> Option<&'static Arc<TypeDef>> {
    types::find(openapi_name, types::ReleaseScope::AnyRelease)
}

/// For a field of a struct that is inlined in JSON but nested in protobuf, returns the protobuf
/// numbers of the enclosing messages, then its own. [`Field::number`] is 0 for such a field.
///
/// [`Field::number`]: api::schema::Field::number
#[must_use]
pub fn wire_path(openapi_name: &str, field: &str) -> Option<&'static [u32]> {
    types::wire_paths(openapi_name)?.get(field).map(Vec::as_slice)
}

/// Whether kube-apiserver has a description for a field of a recorded type.
pub(crate) fn is_described(openapi_name: &str, field: &str) -> bool {
    types::is_described(openapi_name, field)
}

#[cfg(test)]
mod tests;
