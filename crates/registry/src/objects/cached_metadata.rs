//! The metadata of a cached object.

use std::collections::BTreeMap;

use api::json::{Members, find};
use api::meta::OwnerReference;
use api::time::Timestamp;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The metadata fields that selectors and the garbage collector use. The others stay text, because
/// parsed managedFields would take several times the memory of the object.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CachedMetadata {
    /// `metadata.name`
    pub name: String,
    /// `metadata.namespace`
    pub namespace: String,
    /// `metadata.uid`
    pub uid: String,
    /// `metadata.resourceVersion`
    pub resource_version: String,
    /// `metadata.deletionTimestamp`
    pub deletion_timestamp: Option<Timestamp>,
    /// `metadata.labels`
    pub labels: BTreeMap<String, String>,
    /// `metadata.ownerReferences`
    pub owner_references: Vec<OwnerReference>,
    /// `metadata.finalizers`
    pub finalizers: Vec<String>,
    /// A slice of the object's JSON, which may lack the resourceVersion.
    pub(super) json: Bytes,
}

/// A source of metadata fields: either JSON text split into its fields, or a parsed value.
pub(super) trait MetadataSource {
    /// A field, decoded; the default if it is absent or of another type.
    fn read<T: DeserializeOwned + Default>(&self, name: &str) -> T;
}

impl MetadataSource for Members<'_> {
    fn read<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        self.read(name)
    }
}

impl MetadataSource for Value {
    fn read<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        self.as_object()
            .and_then(|fields| T::deserialize(find(fields, name)?).ok())
            .unwrap_or_default()
    }
}

impl CachedMetadata {
    /// `members` must be the parsed fields of `json`.
    pub(super) fn read(members: &impl MetadataSource, json: Bytes) -> Self {
        let mut owner_references: Vec<_> = members.read("ownerReferences");
        owner_references.shrink_to_fit();
        Self {
            name: members.read("name"),
            namespace: members.read("namespace"),
            uid: members.read("uid"),
            resource_version: members.read("resourceVersion"),
            deletion_timestamp: members.read("deletionTimestamp"),
            labels: members.read("labels"),
            owner_references,
            finalizers: members.read("finalizers"),
            json,
        }
    }

    /// Returns a copy with a different resourceVersion. The `json` field is not updated.
    pub(super) fn at(&self, resource_version: String) -> Self {
        Self { resource_version, ..self.clone() }
    }

    /// Parses a field that is not cached; the default if it is absent. Each call scans the text.
    pub(crate) fn parse_field<T: DeserializeOwned + Default>(&self, name: &str) -> T {
        str::from_utf8(&self.json).ok().and_then(Members::parse).unwrap_or_default().read(name)
    }
}
