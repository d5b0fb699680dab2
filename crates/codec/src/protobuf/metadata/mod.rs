//! Encodes an object's stored metadata as the message `PartialObjectMetadata`.
//!
//! [`super::transcode`] writes the same bytes, but is too slow for lists of metadata. Most of the
//! metadata is the `fieldsV1` of managedFields, which is JSON in protobuf too. This module does not
//! parse that text, and copies it only into the response. For unusual metadata it returns `None`,
//! and the caller uses the general encoder.

#[cfg(test)]
mod tests;

use std::ops::Range;

use bytes::Bytes;

use super::scalar::put_timestamp;
use super::sparse::{Message, MessageBuilder};
use super::wire::{bytes_field_len, put_bytes, put_integer, put_length, put_message};
use crate::json::{JsonReader, Text};

/// Encodes `json`, which must be the valid JSON of an `ObjectMeta` without unknown fields.
/// `resource_version` is used if the JSON has none.
#[must_use]
pub fn metadata_message(json: &Bytes, resource_version: &str) -> Option<Message<'static>> {
    let mut out = MessageBuilder::default();
    put_metadata(&mut out, json, 0..json.len(), resource_version)?;
    Some(out.finish())
}

/// Writes the metadata that lies at `range` of `json` as field 1.
pub(super) fn put_metadata(
    out: &mut MessageBuilder,
    json: &Bytes,
    range: Range<usize>,
    resource_version: &str,
) -> Option<()> {
    let mut reader = JsonReader::new(&json[range.clone()]);
    let metadata = MetadataFields::read(&mut reader, resource_version)?;
    if !reader.rest().is_empty() {
        return None;
    }

    let gaps_len: usize = metadata.managers.iter().map(|manager| manager.fields_v1.len()).sum();
    out.encoded.reserve(range.len() - gaps_len);
    out.gaps.reserve_exact(metadata.managers.len());
    let start = out.begin(1);
    metadata.put_all_but_managers(&mut out.encoded);
    for manager in &metadata.managers {
        manager.put(out, 17, json);
    }
    out.end(start);
    Some(())
}

/// The fields of an `ObjectMeta`.
#[derive(Default)]
struct MetadataFields<'a> {
    name: Text<'a>,
    generate_name: Text<'a>,
    namespace: Text<'a>,
    self_link: Text<'a>,
    uid: Text<'a>,
    resource_version: Text<'a>,
    generation: i64,
    creation_timestamp: Option<i64>,
    deletion_timestamp: Option<i64>,
    grace_period: Option<i64>,
    labels: Vec<(Text<'a>, Text<'a>)>,
    annotations: Vec<(Text<'a>, Text<'a>)>,
    owners: Vec<OwnerFields<'a>>,
    finalizers: Vec<Text<'a>>,
    managers: Vec<ManagerFields<'a>>,
}

impl<'a> MetadataFields<'a> {
    fn read(reader: &mut JsonReader<'a>, resource_version: &'a str) -> Option<Self> {
        let resource_version = resource_version.as_bytes().into();
        let mut fields = Self { resource_version, ..Self::default() };

        reader.object(|reader, name| {
            match &*name {
                b"name" => fields.name = reader.string()?,
                b"generateName" => fields.generate_name = reader.string()?,
                b"namespace" => fields.namespace = reader.string()?,
                b"selfLink" => fields.self_link = reader.string()?,
                b"uid" => fields.uid = reader.string()?,
                b"resourceVersion" => fields.resource_version = reader.string()?,
                b"generation" => fields.generation = reader.value()?,
                b"creationTimestamp" => fields.creation_timestamp = Some(reader.unix_seconds()?),
                b"deletionTimestamp" => fields.deletion_timestamp = Some(reader.unix_seconds()?),
                b"deletionGracePeriodSeconds" => fields.grace_period = reader.value()?,
                b"labels" => fields.labels = reader.sorted_map()?,
                b"annotations" => fields.annotations = reader.sorted_map()?,
                b"ownerReferences" => fields.owners = reader.array(OwnerFields::read)?,
                b"finalizers" => fields.finalizers = reader.array(JsonReader::string)?,
                b"managedFields" => fields.managers = reader.array(ManagerFields::read)?,
                _ => return None,
            }
            Some(())
        })?;

        Some(fields)
    }

    fn put_all_but_managers(&self, out: &mut Vec<u8>) {
        put_bytes(out, 1, &self.name);
        put_bytes(out, 2, &self.generate_name);
        put_bytes(out, 3, &self.namespace);
        put_bytes(out, 4, &self.self_link);
        put_bytes(out, 5, &self.uid);
        put_bytes(out, 6, &self.resource_version);
        put_integer(out, 7, self.generation);

        match self.creation_timestamp {
            Some(time) => put_timestamp(out, 8, time),
            None => put_bytes(out, 8, &[]),
        }
        if let Some(time) = self.deletion_timestamp {
            put_timestamp(out, 9, time);
        }
        if let Some(seconds) = self.grace_period {
            put_integer(out, 10, seconds);
        }

        put_map(out, 11, &self.labels);
        put_map(out, 12, &self.annotations);
        for owner in &self.owners {
            put_message(out, 13, |out| owner.put(out));
        }
        for finalizer in &self.finalizers {
            put_bytes(out, 14, finalizer);
        }
    }
}

/// The fields of an `OwnerReference`.
#[derive(Default)]
struct OwnerFields<'a> {
    kind: Text<'a>,
    name: Text<'a>,
    uid: Text<'a>,
    api_version: Text<'a>,
    controller: Option<bool>,
    block_owner_deletion: Option<bool>,
}

impl<'a> OwnerFields<'a> {
    fn read(reader: &mut JsonReader<'a>) -> Option<Self> {
        let mut fields = Self::default();
        reader.object(|reader, name| {
            match &*name {
                b"kind" => fields.kind = reader.string()?,
                b"name" => fields.name = reader.string()?,
                b"uid" => fields.uid = reader.string()?,
                b"apiVersion" => fields.api_version = reader.string()?,
                b"controller" => fields.controller = reader.value()?,
                b"blockOwnerDeletion" => fields.block_owner_deletion = reader.value()?,
                _ => return None,
            }
            Some(())
        })?;
        Some(fields)
    }

    fn put(&self, out: &mut Vec<u8>) {
        put_bytes(out, 1, &self.kind);
        put_bytes(out, 3, &self.name);
        put_bytes(out, 4, &self.uid);
        put_bytes(out, 5, &self.api_version);
        if let Some(is_controller) = self.controller {
            put_integer(out, 6, is_controller.into());
        }
        if let Some(blocks) = self.block_owner_deletion {
            put_integer(out, 7, blocks.into());
        }
    }
}

/// The fields of a `ManagedFieldsEntry`.
#[derive(Default)]
struct ManagerFields<'a> {
    manager: Text<'a>,
    operation: Text<'a>,
    api_version: Text<'a>,
    time: Option<i64>,
    fields_type: Text<'a>,
    /// Empty if the field is absent.
    fields_v1: &'a [u8],
    subresource: Text<'a>,
}

impl<'a> ManagerFields<'a> {
    fn read(reader: &mut JsonReader<'a>) -> Option<Self> {
        let mut fields = Self::default();
        reader.object(|reader, name| {
            match &*name {
                b"manager" => fields.manager = reader.string()?,
                b"operation" => fields.operation = reader.string()?,
                b"apiVersion" => fields.api_version = reader.string()?,
                b"time" => fields.time = Some(reader.unix_seconds()?),
                b"fieldsType" => fields.fields_type = reader.string()?,
                b"fieldsV1" if fields.fields_v1.is_empty() => {
                    fields.fields_v1 = reader.skip_fields_v1()?;
                }
                b"subresource" => fields.subresource = reader.string()?,
                _ => return None,
            }
            Some(())
        })?;
        Some(fields)
    }

    /// Writes the entry, which was read from `json`, as the field `number`.
    fn put(&self, message: &mut MessageBuilder, number: u32, json: &Bytes) {
        let start = message.begin(number);
        let out = &mut message.encoded;
        put_bytes(out, 1, &self.manager);
        put_bytes(out, 2, &self.operation);
        put_bytes(out, 3, &self.api_version);
        if let Some(time) = self.time {
            put_timestamp(out, 4, time);
        }
        put_bytes(out, 6, &self.fields_type);

        if !self.fields_v1.is_empty() {
            put_length(out, 7, bytes_field_len(self.fields_v1.len()));
            message.put_gap(1, json.slice_ref(self.fields_v1), false);
        }
        put_bytes(&mut message.encoded, 8, &self.subresource);
        message.end(start);
    }
}

fn put_map(out: &mut Vec<u8>, number: u32, entries: &[(Text<'_>, Text<'_>)]) {
    for (key, value) in entries {
        put_length(out, number, bytes_field_len(key.len()) + bytes_field_len(value.len()));
        put_bytes(out, 1, key);
        put_bytes(out, 2, value);
    }
}
