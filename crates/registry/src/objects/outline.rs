//! What the watch cache keeps of an old version of an object, besides the store's diff.

use api::json::Members;
use storage::KeyValue;
use storage::cache::Outline;

use super::field_values::FieldValues;
use super::{CachedMetadata, Object};
use crate::resources::Layout;

/// The identity, labels and selectable fields of an object.
#[derive(Debug)]
pub(super) struct ObjectOutline {
    /// The name, the namespace, the UID, and then the key and value of each label, joined.
    text: Box<str>,
    /// The end offset of each part of `text`.
    ends: Box<[usize]>,
    fields: Option<FieldValues>,
    /// `None` unless the object was served directly from its stored bytes.
    shape: Option<ServedShape>,
}

/// The parts of `text` that precede the labels.
const IDENTITY_FIELDS: [&str; 3] = ["metadata.name", "metadata.namespace", "metadata.uid"];

/// Where the parts of an object lie in its stored bytes. With this, only its metadata must be
/// parsed again.
#[derive(Debug)]
struct ServedShape {
    layout: Layout,
    /// The length of [`Object::json`], which is the end of the stored bytes.
    json_bytes: usize,
    /// This and the following offsets are relative to [`Object::json`].
    resource_version_offset: usize,
    metadata: std::ops::Range<usize>,
}

impl ObjectOutline {
    pub(super) fn of(object: &Object) -> Self {
        let CachedMetadata { name, namespace, uid, labels, .. } = &object.metadata;
        let labels = labels.iter().flat_map(|(key, value)| [key, value]);
        let parts = [name, namespace, uid].into_iter().chain(labels);

        let mut text = String::with_capacity(parts.clone().map(String::len).sum());
        let mut ends = Vec::with_capacity(parts.clone().count());
        for part in parts {
            text.push_str(part);
            ends.push(text.len());
        }
        Self {
            text: text.into(),
            ends: ends.into(),
            fields: object.fields.clone(),
            shape: ServedShape::of(object),
        }
    }

    fn part(&self, index: usize) -> &str {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.text[start..self.ends[index]]
    }
}

impl ServedShape {
    fn of(object: &Object) -> Option<Self> {
        let resource_version_offset = object.resource_version_offset?;
        if object.is_of_former_version || object.is_outdated() {
            return None;
        }
        Some(Self {
            layout: object.layout,
            json_bytes: object.json.len(),
            resource_version_offset,
            metadata: object.metadata_range(),
        })
    }
}

impl Outline<Object> for ObjectOutline {
    fn field(&self, name: &str) -> Option<&str> {
        match IDENTITY_FIELDS.iter().position(|field| *field == name) {
            Some(index) => Some(self.part(index)),
            None => self.fields.as_ref()?.get(name),
        }
    }

    fn label(&self, key: &str) -> Option<&str> {
        let mut keys = (IDENTITY_FIELDS.len()..self.ends.len()).step_by(2);
        keys.find(|index| self.part(*index) == key).map(|index| self.part(index + 1))
    }

    fn restore(&self, stored: &KeyValue) -> Option<Object> {
        let shape = self.shape.as_ref()?;
        let json = stored.value.slice(stored.value.len().checked_sub(shape.json_bytes)?..);
        let metadata_json = json.slice(shape.metadata.clone());
        let members = Members::parse(str::from_utf8(&metadata_json).ok()?)?;
        let mut metadata = CachedMetadata::read(&members, metadata_json.clone());
        metadata.resource_version = stored.modified.0.to_string();
        Some(Object {
            resource_version_offset: Some(shape.resource_version_offset),
            fields: self.fields.clone(),
            ..Object::of(metadata, shape.layout, json)
        })
    }
}
