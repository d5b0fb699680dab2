//! Objects as they are stored, cached and served.

pub mod metadata;
mod store;

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use api::meta::ObjectMeta;
use bytes::Bytes;
use serde::Deserialize as _;
use serde_json::Value;
use storage::KeyValue;
use storage::cache::Decoder;

use crate::resources::{Layout, Resource};
use codec::raw::RawTexts;
use codec::{json, protobuf};

pub use store::{ObjectEntry, ObjectStore, StoreOpener, Stores};

/// An object in the watch cache. Its JSON is encoded once and shared by all readers.
#[derive(Debug, Clone)]
pub struct Object {
    /// Its parsed metadata.
    pub metadata: ObjectMeta,
    /// It was stored under an earlier storage version of its CRD.
    pub is_of_former_version: bool,
    layout: Layout,
    /// Its JSON as a list item, including the resourceVersion.
    json: Bytes,
    /// Its raw JSON fields as sent, where that differs from their usual encoding.
    raw: Option<Arc<RawTexts>>,
    /// Its protobuf in the storage version, encoded on first use.
    message: OnceLock<Option<Box<[u8]>>>,
}

impl Object {
    /// Wraps a canonical value without setting a resourceVersion.
    #[must_use]
    pub fn unstored(value: Value, layout: Layout) -> Self {
        Self::with_raw(value, None, layout, RawTexts::default())
    }

    /// An object with its raw JSON, at a revision if it is stored.
    #[must_use]
    pub fn with_raw(
        mut value: Value,
        revision: Option<u64>,
        layout: Layout,
        raw: RawTexts,
    ) -> Self {
        if let Some(revision) = revision {
            metadata::set_resource_version(&mut value, revision);
        }
        match (&mut value, layout) {
            (Value::Object(fields), Layout::Typed) => {
                fields.shift_remove("kind");
                fields.shift_remove("apiVersion");
            }
            (value, Layout::Sorted) => value.sort_all_objects(),
            _ => {}
        }
        let metadata = ObjectMeta::deserialize(&value["metadata"]).unwrap_or_default();
        let raw = (!raw.is_empty()).then(|| Arc::new(raw));
        let json = match &raw {
            None => json::to_vec(&value),
            Some(raw) => raw.compacted().write(&value),
        };
        // Copied, so that the cache does not retain the buffer's spare capacity.
        let json = Bytes::copy_from_slice(&json);
        Self { metadata, is_of_former_version: false, layout, json, raw, message: OnceLock::new() }
    }

    /// Its raw JSON fields as sent, where the value alone cannot reproduce them.
    #[must_use]
    pub fn raw(&self) -> RawTexts {
        self.raw.as_deref().cloned().unwrap_or_default()
    }

    /// The object at another revision.
    #[must_use]
    pub fn at(&self, revision: u64, resource: &Resource) -> Self {
        Self::with_raw(self.value(resource), Some(revision), self.layout, self.raw())
    }

    /// Its protobuf, with raw JSON as sent; `None` if the kind has no protobuf encoding.
    #[must_use]
    pub fn message(&self, resource: &Resource) -> Option<Cow<'_, [u8]>> {
        let write = || {
            let type_def = protobuf::known::type_of(&resource.kind)?;
            Some(protobuf::message(&type_def, &self.value(resource), self.raw.as_deref()))
        };
        if resource.is_stored_as_served() {
            self.message.get_or_init(|| write().map(Box::from)).as_deref().map(Cow::Borrowed)
        } else {
            write().map(Cow::Owned)
        }
    }

    /// Its JSON as a list item in the storage version. Built-in kinds omit `kind` and `apiVersion`
    /// there.
    #[must_use]
    pub fn item_json(&self) -> &Bytes {
        &self.json
    }

    /// Appends its JSON as a list item in the version of `resource`.
    pub fn push_item_json(&self, resource: &Resource, out: &mut Vec<u8>) {
        if resource.is_stored_as_served() {
            out.extend_from_slice(&self.json);
        } else {
            let served = Self::unstored(self.value(resource), self.layout);
            out.extend_from_slice(served.item_json());
        }
    }

    /// Its JSON with `kind` and `apiVersion`.
    #[must_use]
    pub fn full_json(&self, resource: &Resource) -> Vec<u8> {
        if resource.is_stored_as_served() {
            return self.stored_json(resource.type_meta_json());
        }
        let mut value = self.value(resource);
        if self.layout == Layout::Sorted {
            value.sort_all_objects();
        }
        json::to_vec(&value)
    }

    /// The stored JSON with `kind` and `apiVersion`. [`Layout::Typed`] takes them from `head`,
    /// which ends with a comma.
    fn stored_json(&self, head: &str) -> Vec<u8> {
        if self.layout == Layout::Sorted {
            return self.json.to_vec();
        }
        let mut out = Vec::with_capacity(head.len() + self.json.len());
        out.extend_from_slice(head.as_bytes());
        match self.json.get(1..) {
            Some(b"}") | None => {
                out.pop();
                out.push(b'}');
            }
            Some(fields) => out.extend_from_slice(fields),
        }
        out
    }

    /// Its value in the version of `resource`, with `kind` and `apiVersion`.
    #[must_use]
    pub fn value(&self, resource: &Resource) -> Value {
        let stored = self.stored_json(resource.type_meta_json());
        resource.to_served(serde_json::from_slice(&stored).unwrap_or_default())
    }
}

/// Decodes stored objects.
#[derive(Debug)]
pub struct ObjectDecoder {
    resource: Arc<Resource>,
}

impl Decoder for ObjectDecoder {
    type Object = Object;

    fn decode(&self, stored: &KeyValue) -> Object {
        let read = serde_json::from_slice::<Value>(&stored.value);
        let is_of_former_version = !self.resource.is_typed()
            && read.as_ref().is_ok_and(|value| value["apiVersion"] != self.resource.api_version());
        let value = match read {
            Ok(value) => self.resource.read_stored(value),
            Err(error) => {
                // Listed without content, so that it can be seen and deleted.
                tracing::error!(%error, key = stored.key.as_str(), "a stored object cannot be read");
                self.resource.zero()
            }
        };
        let raw = RawTexts::of_json(self.resource.raw, &stored.value);
        let object = Object::with_raw(value, Some(stored.modified.0), self.resource.layout, raw);
        Object { is_of_former_version, ..object }
    }
}
