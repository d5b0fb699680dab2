//! The metadata of a cached object.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::OnceLock;

use api::json::{Members, find};
use api::meta::{ObjectMeta, OwnerReference};
use api::time::Timestamp;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The metadata fields that selectors and the garbage collector use.
///
/// It dereferences to the whole [`ObjectMeta`], which is then parsed and kept. With managedFields
/// that takes several times the memory of the object, so the server reads other fields from
/// [`super::Object::value`]. It is not `Clone`, so that `metadata.clone()` is an `ObjectMeta`.
#[derive(Debug, Default)]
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
    whole: OnceLock<Box<ObjectMeta>>,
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
            whole: OnceLock::new(),
        }
    }

    pub(super) fn copy(&self) -> Self {
        Self {
            name: self.name.clone(),
            namespace: self.namespace.clone(),
            uid: self.uid.clone(),
            resource_version: self.resource_version.clone(),
            deletion_timestamp: self.deletion_timestamp,
            labels: self.labels.clone(),
            owner_references: self.owner_references.clone(),
            finalizers: self.finalizers.clone(),
            json: self.json.clone(),
            whole: self.whole.clone(),
        }
    }

    /// Returns a copy with a different resourceVersion. The `json` field is not updated.
    pub(super) fn at(&self, resource_version: String) -> Self {
        Self { resource_version, whole: OnceLock::new(), ..self.copy() }
    }

    /// `metadata.generation`, without parsing and keeping the other fields.
    pub(crate) fn read_generation(&self) -> i64 {
        let members = str::from_utf8(&self.json).ok().and_then(Members::parse);
        members.map_or(0, |members| members.read("generation"))
    }

    fn parse(&self) -> Box<ObjectMeta> {
        let stored = serde_json::from_slice(&self.json).unwrap_or_default();
        Box::new(ObjectMeta { resource_version: self.resource_version.clone(), ..stored })
    }
}

impl Deref for CachedMetadata {
    type Target = ObjectMeta;

    fn deref(&self) -> &ObjectMeta {
        self.whole.get_or_init(|| self.parse())
    }
}

impl DerefMut for CachedMetadata {
    fn deref_mut(&mut self) -> &mut ObjectMeta {
        self.whole.get_or_init(|| self.parse());
        #[expect(clippy::expect_used, reason = "set above")]
        self.whole.get_mut().expect("the metadata is parsed")
    }
}

impl PartialEq for CachedMetadata {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl PartialEq<ObjectMeta> for CachedMetadata {
    fn eq(&self, other: &ObjectMeta) -> bool {
        **self == *other
    }
}

impl serde::Serialize for CachedMetadata {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}
