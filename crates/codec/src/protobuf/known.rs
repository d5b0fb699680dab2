//! Protobuf encoding of kube-apiserver's built-in kinds.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, OnceLock};

use api::json::Fields as _;
use api::meta::aggregated::ApiGroupDiscoveryList;
use api::meta::discovery::{ApiGroup, ApiGroupList, ApiResourceList, ApiVersions};
use api::meta::status::Status;
use api::schema::{Described, TypeDef};
use features::{PerRelease, Release};
use openapi::recorded::{self, RecordedVersion};
use openapi::resource::Serves;
use serde_json::Value;

use super::{DecodeError, decode, encode, encode_list};
use crate::older_versions;
use api::meta::GroupVersionKind;

/// The group of metadata kinds; kube-apiserver does not serve it as an API group.
const META: &str = "meta.k8s.io";

/// The group that contains only the discovery documents.
const DISCOVERY: &str = "apidiscovery.k8s.io";

const DELETE_OPTIONS: &str = "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions";

/// The types of all kinds, by group, version and kind.
type Types = BTreeMap<(String, String, String), Arc<TypeDef>>;

static TYPES: PerRelease<Types> = PerRelease::new(|release| load(release, Arc::clone));

/// The types with the fields of all releases. Fields that the server's release lacks are dropped
/// from a protobuf body in a later step, as they are from a JSON body.
static WIRE_TYPES: LazyLock<Types> = LazyLock::new(|| load(Release::LATEST, recorded::wire_type));

type Adapt = fn(&Arc<TypeDef>) -> Arc<TypeDef>;

fn load(release: Release, adapt: Adapt) -> Types {
    let versions = recorded::group_versions().iter();
    let mut types = Types::new();
    types.extend(versions.flat_map(|version| load_version(version, release, adapt)));
    for (key, resource) in older_versions::flow_control() {
        types.insert((key.group, key.version, resource.kind), resource.type_def);
    }
    types
}

/// The types of a group version's resources, and of their aliases and subresources.
fn load_version(recorded: &RecordedVersion, release: Release, adapt: Adapt) -> Types {
    let mut types = BTreeMap::new();
    let key = recorded.group_version();
    for mut resource in recorded.resources(release) {
        resource.type_def = adapt(&resource.type_def);
        for (key, alias) in older_versions::aliases(key, &resource) {
            types.insert((key.group, key.version, alias.kind), alias.type_def);
        }
        for subresource in resource.subresources {
            let Serves::Object(type_def) = subresource.serves else { continue };
            let key = subresource.foreign.as_ref().unwrap_or(key);
            let name = (key.group.clone(), key.version.clone(), subresource.kind);
            types.insert(name, adapt(&type_def));
        }
        let name = (key.group.clone(), key.version.clone(), resource.kind);
        types.insert(name, resource.type_def);
    }
    types
}

/// The part of [`WIRE_TYPES`] that a kind's own group version defines. It has nearly every kind,
/// and spares a server's first protobuf request the loading of all other groups.
fn wire_types_of_version(kind: &GroupVersionKind) -> Option<&'static Types> {
    static BY_VERSION: LazyLock<Vec<OnceLock<Types>>> =
        LazyLock::new(|| vec![OnceLock::new(); recorded::group_versions().len()]);

    let (version, types) =
        recorded::group_versions().iter().zip(&*BY_VERSION).find(|(version, _)| {
            let key = version.group_version();
            key.group == kind.group && key.version == kind.version
        })?;
    Some(types.get_or_init(|| load_version(version, Release::LATEST, recorded::wire_type)))
}

/// Every kind, in the order of group, version and kind.
#[cfg(test)]
pub fn kinds() -> impl Iterator<Item = (GroupVersionKind, Arc<TypeDef>)> {
    TYPES.get(Release::default()).iter().map(|((group, version, kind), type_def)| {
        (GroupVersionKind::new(group, version, kind), Arc::clone(type_def))
    })
}

/// The type of a built-in kind in a release.
pub fn type_of(release: Release, kind: &GroupVersionKind) -> Option<Arc<TypeDef>> {
    find(TYPES.get(release), kind).cloned()
}

/// The type of a built-in kind for protobuf, with the fields of all releases.
pub fn wire_type(kind: &GroupVersionKind) -> Option<&'static Arc<TypeDef>> {
    let own = wire_types_of_version(kind).and_then(|types| find(types, kind));
    own.or_else(|| find(&WIRE_TYPES, kind))
}

fn find(types: &'static Types, kind: &GroupVersionKind) -> Option<&'static Arc<TypeDef>> {
    if kind.kind == "DeleteOptions" {
        // Every group version accepts DeleteOptions.
        return recorded::type_of_any_release(DELETE_OPTIONS);
    }
    let key = (kind.group.clone(), kind.version.clone(), kind.kind.clone());
    types.get(&key)
}

/// Decodes an object of any built-in kind; missing parts of its kind come from `expected`.
///
/// # Errors
///
/// [`DecodeError`] if the bytes are not such an object.
pub fn read(
    bytes: &[u8],
    expected: Option<&GroupVersionKind>,
) -> Result<(GroupVersionKind, Value), DecodeError> {
    decode(bytes, expected, &|kind| wire_type(kind).cloned())
}

/// Converts JSON text to protobuf; `None` if its kind has no protobuf encoding.
#[must_use]
pub fn write_text(text: &[u8]) -> Option<Vec<u8>> {
    write(&api::json::parse(text)?)
}

/// The kind that a document declares.
fn kind_of(document: &Value) -> GroupVersionKind {
    let (group, version) =
        document.text("apiVersion").rsplit_once('/').unwrap_or(("", document.text("apiVersion")));
    GroupVersionKind::new(group, version, document.text("kind"))
}

/// Encodes a document as the kind it declares; `None` if that has no protobuf encoding.
#[must_use]
pub fn write(document: &Value) -> Option<Vec<u8>> {
    let kind = kind_of(document);
    let of = |name: &str| GroupVersionKind { kind: name.to_owned(), ..kind.clone() };
    match (kind.group.as_str(), kind.kind.as_str()) {
        ("", "Status") => encode_as::<Status>(&kind, document),
        // The version is not matched, because `/api` and `/api/v1` return no `apiVersion`.
        ("", "APIVersions") => encode_as::<ApiVersions>(&kind, document),
        ("", "APIGroupList") => encode_as::<ApiGroupList>(&kind, document),
        ("", "APIGroup") => encode_as::<ApiGroup>(&kind, document),
        ("", "APIResourceList") => encode_as::<ApiResourceList>(&kind, document),
        (DISCOVERY, "APIGroupDiscoveryList") => encode_as::<ApiGroupDiscoveryList>(&kind, document),
        (META, "PartialObjectMetadata") => {
            Some(encode(super::partial_object_metadata(), &kind, document))
        }
        (META, "PartialObjectMetadataList") => {
            let items = document["items"].as_array()?;
            let item = super::partial_object_metadata();
            Some(encode_list(item, &kind, &document["metadata"], items))
        }
        (_, name) => match (wire_type(&kind), name.strip_suffix("List")) {
            (Some(type_def), _) => Some(encode(type_def, &kind, document)),
            (None, Some(item)) => {
                let item = wire_type(&of(item))?;
                let items = document["items"].as_array()?;
                Some(encode_list(item, &kind, &document["metadata"], items))
            }
            (None, None) => None,
        },
    }
}

fn encode_as<T: Described>(kind: &GroupVersionKind, document: &Value) -> Option<Vec<u8>> {
    T::type_def().map(|type_def| encode(type_def, kind, document))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_has_the_same_type_in_its_own_group_version_as_among_all() {
        for ((group, version, kind), expected) in &*WIRE_TYPES {
            let found = wire_type(&GroupVersionKind::new(group, version, kind));
            assert!(found == Some(expected), "{group}/{version} {kind}");
        }
    }
}
