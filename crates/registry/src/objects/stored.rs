//! An object's bytes in the store, and how the watch cache reads them.
//!
//! The stored JSON is the served JSON without the resourceVersion. So the cache shares those bytes
//! where it can, and records the offset for the resourceVersion.

use std::sync::Arc;

use bytes::Bytes;
use codec::json;
use codec::raw::RawTexts;
use serde::ser::{Serialize, Serializer};
use serde_json::Value;
use storage::KeyValue;
use storage::cache::Decoder;

use super::{Object, metadata};
use crate::resources::{Layout, Resource};

/// Encodes an object for storage, without its resourceVersion, which is the revision.
pub(super) fn encode(object: &Value, layout: Layout, raw: &RawTexts) -> Bytes {
    let json = if raw.is_empty() {
        json::to_vec(&Stored { value: object, layout, place: Place::Root })
    } else {
        let mut object = object.clone();
        metadata::set(&mut object, "resourceVersion", Value::Null);
        raw.write(&object)
    };
    // Copied, so that the store does not retain the buffer's spare capacity.
    Bytes::copy_from_slice(&json)
}

/// A value in the field order of its layout, without `metadata.resourceVersion`.
struct Stored<'a> {
    value: &'a Value,
    layout: Layout,
    place: Place,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Root,
    Metadata,
    Other,
}

impl Serialize for Stored<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { value, layout, place } = *self;
        match value {
            _ if (layout, place) == (Layout::Typed, Place::Other) => value.serialize(serializer),
            Value::Object(fields) => {
                let mut fields: Vec<_> = fields.iter().collect();
                fields.retain(|(name, _)| place != Place::Metadata || *name != "resourceVersion");
                if layout == Layout::Sorted {
                    fields.sort_unstable_by_key(|(name, _)| *name);
                }
                serializer.collect_map(fields.into_iter().map(|(name, value)| {
                    let is_metadata = place == Place::Root && name == "metadata";
                    let place = if is_metadata { Place::Metadata } else { Place::Other };
                    (name, Self { value, layout, place })
                }))
            }
            Value::Array(items) => serializer.collect_seq(items.iter().map(|value| Self {
                value,
                layout,
                place: Place::Other,
            })),
            scalar => scalar.serialize(serializer),
        }
    }
}

/// Decodes stored objects.
#[derive(Debug)]
pub struct ObjectDecoder {
    pub(super) resource: Arc<Resource>,
}

impl Decoder for ObjectDecoder {
    type Object = Object;

    fn decode(&self, stored: &KeyValue) -> Object {
        let resource = &*self.resource;
        let raw = RawTexts::of_json(resource.raw, &stored.value);
        let may_change = !resource.is_typed() || resource.strategy.traits().changes_on_read;
        if !may_change
            && raw.is_empty()
            && let Some(object) = Object::sharing(&stored.value, stored.modified.0, resource)
        {
            return object;
        }
        let read = api::json::parse(&stored.value);
        let is_of_former_version = !resource.is_typed()
            && read.as_ref().is_some_and(|value| value["apiVersion"] != resource.api_version());
        let value = match read {
            Some(value) => resource.read_stored(value),
            None => {
                // Listed without content, so that it can be seen and deleted.
                tracing::error!(
                    key = stored.key.as_str(),
                    "a stored object cannot be read: it is not JSON"
                );
                resource.zero()
            }
        };
        // A custom resource is served as stored unless its schema has changed since.
        let is_as_stored = may_change && encode(&value, resource.layout, &raw) == stored.value;
        // An earlier release may have stored the same value in another order.
        let is_outdated = may_change
            && !is_as_stored
            && api::json::parse(&stored.value).is_some_and(|read| read != value);
        let outdated = is_outdated.then(|| Box::new(stored.value.clone()));
        let shared =
            is_as_stored.then(|| Object::sharing(&stored.value, stored.modified.0, resource));
        let object = shared.flatten().unwrap_or_else(|| {
            let fields = resource.fields.cached();
            Object::encoded(value, Some(stored.modified.0), resource.layout, raw, Some(fields))
        });
        Object { is_of_former_version, outdated, ..object }
    }
}

/// Puts `fields` in place of the empty `fieldsV1` of a built-in object. Its metadata comes first,
/// and no label or annotation has an object as its value.
pub(super) fn with_fields(encoded: Bytes, fields: Option<&[u8]>) -> Bytes {
    const EMPTY: &[u8] = br#""fieldsV1":{}"#;
    let filled = fields.and_then(|fields| {
        let end = encoded.windows(EMPTY.len()).position(|window| window == EMPTY)? + EMPTY.len();
        Some([&encoded[..end - 2], fields, &encoded[end..]].concat())
    });
    filled.map_or(encoded, Bytes::from)
}

#[cfg(test)]
mod tests;
