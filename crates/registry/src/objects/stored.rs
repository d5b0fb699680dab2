//! Encodes objects for storage, and decodes them for the watch cache.
//!
//! The stored JSON is the served JSON without the resourceVersion. So the cache shares those bytes
//! where it can, and records the offset for the resourceVersion.

use std::sync::Arc;

use api::json::{Order, push_object, push_value};
use bytes::Bytes;
use codec::raw::RawTexts;
use serde_json::Value;
use storage::cache::{Decoder, Outline};
use storage::compressed::{decompress, is_compressed};
use storage::{Error, KeyValue};

use super::field_values::FieldValues;
use super::in_flight::{PreparedCacheEntry, UncachedWrites};
use super::outline::ObjectOutline;
use super::summary::{MetadataOffsets, ObjectSummary, precedes_resource_version};
use super::text_search::{UnparsedText, insert_unparsed};
use super::{Object, metadata};
use crate::resources::{Layout, Resource};
use crate::work;

/// Encodes an object for storage. The resourceVersion is left out, because it is derived from the
/// storage revision.
pub(super) fn encode(object: &Value, layout: Layout, raw: &RawTexts) -> Bytes {
    if raw.is_empty() {
        return encode_with_offsets(object, layout).0;
    }
    let mut object = object.clone();
    metadata::set(&mut object, "resourceVersion", Value::Null);
    Bytes::copy_from_slice(&raw.write(&object))
}

fn encode_with_offsets(object: &Value, layout: Layout) -> (Bytes, Option<MetadataOffsets>) {
    let order = if layout == Layout::Sorted { Order::Sorted } else { Order::Kept };
    let mut json = String::with_capacity(8 << 10);
    let mut offsets = None;

    let push_field = |json: &mut String, name: &str, field: &Value| {
        let ("metadata", Value::Object(fields)) = (name, field) else {
            return push_value(json, field, order);
        };
        let start = json.len();
        let mut version = None;
        let mut precedes = true;
        let fields = fields.iter().filter(|(name, _)| *name != "resourceVersion");
        push_object(json, fields, order, |json, name, field| {
            push_value(json, field, order);
            precedes &= precedes_resource_version(name, layout);
            if precedes {
                version = Some(json.len());
            }
        });
        offsets = version.map(|version| MetadataOffsets { metadata: start..json.len(), version });
    };

    match object {
        Value::Object(fields) => push_object(&mut json, fields.iter(), order, push_field),
        other => push_value(&mut json, other, order),
    }

    // Copied, so that the store does not retain the buffer's spare capacity.
    (Bytes::copy_from_slice(json.as_bytes()), offsets)
}

/// Encodes an object for storage. Also returns an `ObjectSummary` if the object can be served
/// directly from the stored bytes, and its kind has no `RawExtension` fields.
pub(super) fn encode_and_summarize(
    object: Value,
    resource: &Resource,
    raw: &RawTexts,
    fields: Option<UnparsedText<'_>>,
) -> Result<(Bytes, Option<Box<ObjectSummary>>), Error> {
    if !raw.is_empty() || !resource.raw.is_empty() {
        return Ok((insert_unparsed(encode(&object, resource.layout, raw), fields)?, None));
    }
    let (encoded, offsets) = encode_with_offsets(&object, resource.layout);
    let stored = insert_unparsed(encoded.clone(), fields)?;
    let summary = offsets.and_then(|mut offsets| {
        if !matches!(fields, Some(UnparsedText::SpecList(..))) {
            offsets.metadata.end += stored.len() - encoded.len();
        }
        ObjectSummary::of(&object, &stored, offsets, resource)
    });
    let is_same = |read: Value| encode(&read, resource.layout, raw) == encoded;
    let is_read_as_stored = !may_change_on_read(resource)
        || (object["apiVersion"] == resource.api_version()
            && resource.strategy.read_stored_if_changed(object).is_none_or(is_same));
    let summary = if is_read_as_stored { summary.map(Box::new) } else { None };
    Ok((stored, summary))
}

fn may_change_on_read(resource: &Resource) -> bool {
    !resource.is_typed() || resource.traits.changes_on_read
}

/// Decodes stored objects.
#[derive(Debug)]
pub struct ObjectDecoder {
    resource: Arc<Resource>,
    pub(super) in_flight: Arc<UncachedWrites>,
}

impl ObjectDecoder {
    pub(super) fn new(resource: &Arc<Resource>) -> Self {
        Self { resource: Arc::clone(resource), in_flight: Arc::default() }
    }
}

impl Decoder for ObjectDecoder {
    type Object = Object;

    fn decode(&self, stored: &KeyValue) -> Object {
        // The value can still be compressed if a library user opened the store directly on etcd,
        // without the backend wrapper that decompresses.
        if is_compressed(&stored.value)
            && let Ok(value) = decompress(stored.key.as_str(), stored.value.clone())
        {
            let plain = KeyValue { value, ..stored.clone() };
            return work::parse_stored(plain.value.len(), || self.parse(&plain));
        }
        let prepared = self.in_flight.take(stored).and_then(|prepared| match prepared {
            PreparedCacheEntry::Summary(summary) => {
                Some(summary.into_object(stored, &self.resource))
            }
            PreparedCacheEntry::Decoded(object) => object.copy_at_revision(stored.modified.0),
        });
        prepared.unwrap_or_else(|| work::parse_stored(stored.value.len(), || self.parse(stored)))
    }

    fn decode_deleted(&self, stored: &KeyValue, last: &Object) -> Object {
        last.copy_at_revision(stored.modified.0).unwrap_or_else(|| self.decode(stored))
    }

    fn outline(&self, object: &Object) -> Option<Box<dyn Outline<Object>>> {
        Some(Box::new(ObjectOutline::of(object)))
    }
}

impl ObjectDecoder {
    fn parse(&self, stored: &KeyValue) -> Object {
        let resource = &*self.resource;
        let sharing =
            || Some(ObjectSummary::read(&stored.value, resource)?.into_object(stored, resource));

        let raw = RawTexts::of_json(resource.raw, &stored.value);
        let may_change = may_change_on_read(resource);
        if !may_change
            && raw.is_empty()
            && let Some(object) = sharing()
        {
            return object;
        }

        let read = api::json::parse(&stored.value);
        let is_of_former_version = !resource.is_typed()
            && read.as_ref().is_some_and(|value| value["apiVersion"] != resource.api_version());
        let former = if is_of_former_version { read.as_ref() } else { None };
        let former_fields = former.and_then(|value| fields_of_former_version(value, resource));
        let value = match read {
            Some(value) => resource.read_stored(value),
            None => {
                // Cache an empty placeholder, so that the corrupt object can still be listed and
                // deleted.
                tracing::error!(
                    key = stored.key.as_str(),
                    "a stored object cannot be read: it is not JSON"
                );
                resource.zero()
            }
        };

        // If the read has changed nothing, the stored bytes can still be served.
        let is_as_stored = may_change && encode(&value, resource.layout, &raw) == stored.value;
        // Compare the values too, because an earlier version of this server may have stored the
        // same fields in another order.
        let is_outdated = may_change
            && !is_as_stored
            && api::json::parse(&stored.value).is_some_and(|read| read != value);
        let outdated = is_outdated.then(|| Box::new(stored.value.clone()));

        let shared = if is_as_stored { sharing() } else { None };
        let mut object = shared.unwrap_or_else(|| {
            let fields = resource.fields.cached();
            Object::from_value(value, Some(stored.modified.0), resource.layout, raw, Some(fields))
        });
        if former_fields.is_some() {
            object.fields = former_fields;
        }
        Object { is_of_former_version, outdated, ..object }
    }
}

/// Reads the selectable fields of an object in an earlier storage version. Like a GET, it uses that
/// version's schema, because the current storage version may lack a field or give it another
/// default.
fn fields_of_former_version(stored: &Value, resource: &Resource) -> Option<FieldValues> {
    let names = resource.fields.cached();
    if names.is_empty() {
        return None;
    }
    let mut decoded = stored.clone();
    resource.crd_versions.decode(&mut decoded).ok()?;
    FieldValues::of(names, resource.layout, &decoded)
}

#[cfg(test)]
mod tests;
