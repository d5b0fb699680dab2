//! Renders objects and lists for responses: in full, as Tables, or as metadata only.

use api::meta::ObjectMeta;
use api::schema::Described as _;
use api::status::{Reason, Status};
use bytes::Bytes;
use serde_json::{Value, json};

use crate::serving::request::Authorized;
use crate::serving::response::Reply;
use api::time::Timestamp;
use codec::accept::{Accepted, MetaVersion, Offer, Transform, negotiate_untyped};
use codec::{MediaType, json as text, protobuf};
use registry::objects::{Object, ObjectEntry};
use registry::resources::{GroupVersionKind, Resource};

/// The `includeObject` parameter: how much of each object a Table row includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IncludeObject {
    None,
    Metadata,
    Object,
}

impl IncludeObject {
    pub(super) fn parse(text: &str) -> Result<Self, Status> {
        match text {
            "None" => Ok(Self::None),
            "" | "Metadata" => Ok(Self::Metadata),
            "Object" => Ok(Self::Object),
            other => Err(Status::bad_request(format!(
                "Unable to convert to Table as requested: includeObject: Invalid value: {}: must \
                 be 'Metadata', 'Object', 'None', or empty",
                validation::text::go_quote(other)
            ))),
        }
    }
}

/// Renders objects in the representation that a client asked for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Presenter<'a> {
    pub(super) resource: &'a Resource,
    pub(super) accepted: Accepted,
    pub(super) include_object: IncludeObject,
    pub(super) now: Timestamp,
    /// Whether the audit log records the response, which it always does in JSON.
    pub(super) is_audited: bool,
}

/// The metadata of a list.
#[derive(Debug, Default)]
pub(super) struct ListMeta {
    /// 0 for resources without resource versions.
    pub(super) resource_version: u64,
    pub(super) continue_token: String,
    pub(super) remaining_items: Option<usize>,
}

impl ListMeta {
    /// The list metadata of a built-in resource.
    fn value(&self) -> Value {
        let mut value = json!({});
        if self.resource_version != 0 {
            value["resourceVersion"] = json!(self.resource_version.to_string());
        }
        if !self.continue_token.is_empty() {
            value["continue"] = json!(self.continue_token);
        }
        if let Some(remaining) = self.remaining_items {
            value["remainingItemCount"] = json!(remaining);
        }
        value
    }

    /// The list metadata of a custom resource: `continue` is always present, and keys are sorted.
    fn sorted(&self) -> Value {
        let mut value = self.value();
        value["continue"] = json!(self.continue_token);
        value.sort_all_objects();
        value
    }
}

impl<'a> Presenter<'a> {
    /// The presenter for a request.
    pub(super) fn of(
        request: &Authorized,
        resource: &'a Resource,
        accepted: Accepted,
        now: Timestamp,
    ) -> Result<Self, Status> {
        let include_object = match accepted.transform {
            Transform::Table(_) => IncludeObject::parse(request.query.text("includeObject"))?,
            _ => IncludeObject::Metadata,
        };
        let is_audited = request.record.audit.tells(audit::Level::RequestResponse);
        Ok(Self { resource, accepted, include_object, now, is_audited })
    }

    /// The response for one object.
    pub(super) fn object(&self, code: u16, object: &Object) -> Result<Reply, Status> {
        if let Some(body) = self.object_protobuf(object) {
            return Ok(self.protobuf(code, body, || object.full_json(self.resource)));
        }
        Ok(Reply::Json {
            code,
            text: self.object_text(object, true)?.into(),
            accepted: self.accepted,
        })
    }

    /// Renders one object as JSON. `columns` is whether a Table includes its column definitions.
    pub(super) fn object_text(&self, object: &Object, columns: bool) -> Result<Vec<u8>, Status> {
        match self.accepted.transform {
            Transform::None => Ok(object.full_json(self.resource)),
            Transform::Table(version) => {
                let resource_version = &object.metadata.resource_version;
                let metadata = if resource_version.is_empty() {
                    json!({})
                } else {
                    json!({ "resourceVersion": resource_version })
                };
                let rows = vec![self.row(&object.value(self.resource), version)];
                Ok(text::to_vec(&self.table(version, &metadata, &rows, columns)))
            }
            Transform::PartialObjectMetadata(version) => {
                let value = object.value_of_metadata(self.resource);
                Ok(text::to_vec(&self.partial(&value, version)))
            }
            Transform::PartialObjectMetadataList(_) => Err(not_acceptable(format!(
                "you requested PartialObjectMetadataList, but the requested object is not a list \
                 ({})",
                self.resource.program_type(false)
            ))),
        }
    }

    /// The response for a list.
    pub(super) fn list(&self, entries: &[ObjectEntry], meta: &ListMeta) -> Result<Reply, Status> {
        if let Some(body) = self.list_protobuf(entries, meta) {
            return Ok(self.protobuf(200, body, || self.plain_list(entries, meta)));
        }
        let text: Bytes = match self.accepted.transform {
            Transform::None => self.plain_list(entries, meta).into(),
            Transform::Table(version) => {
                let mut values = self.values(entries);
                if let Some(sort_key) = self.resource.printer.sort_key() {
                    // The sort is stable, so ties stay in name order.
                    values.sort_by_key(sort_key);
                }
                let rows: Vec<_> = values.iter().map(|value| self.row(value, version)).collect();
                text::to_vec(&self.table(version, &meta.value(), &rows, true)).into()
            }
            Transform::PartialObjectMetadataList(version) => {
                let values =
                    entries.iter().map(|entry| entry.object.value_of_metadata(self.resource));
                let items: Vec<Value> = values.map(|value| self.partial(&value, version)).collect();
                // Only for this kind, kube-apiserver writes empty `items` as null in JSON and YAML.
                let says_null = items.is_empty() && self.accepted.media_type != MediaType::Protobuf;
                text::to_vec(&json!({
                    "kind": "PartialObjectMetadataList",
                    "apiVersion": version.group_version(),
                    "metadata": meta.value(),
                    "items": if says_null { Value::Null } else { items.into() },
                }))
                .into()
            }
            Transform::PartialObjectMetadata(_) => {
                return Err(not_acceptable(format!(
                    "you requested PartialObjectMetadata, but the requested object is a list ({})",
                    self.resource.program_type(true)
                )));
            }
        };
        Ok(Reply::Json { code: 200, text, accepted: self.accepted })
    }

    fn is_whole_protobuf(&self) -> bool {
        self.accepted.media_type == MediaType::Protobuf
            && self.accepted.transform == Transform::None
    }

    /// One object in its protobuf envelope, if the client asked for full objects in protobuf.
    pub(super) fn object_protobuf(&self, object: &Object) -> Option<Vec<u8>> {
        let message = self.is_whole_protobuf().then(|| object.message(self.resource))??;
        Some(protobuf::seal(&self.resource.kind, &message))
    }

    /// Builds a list from the objects' encoded messages, if the client asked for full protobuf.
    fn list_protobuf(&self, entries: &[ObjectEntry], meta: &ListMeta) -> Option<Vec<u8>> {
        if !self.is_whole_protobuf() {
            return None;
        }
        let messages = entries.iter().map(|entry| entry.object.message(self.resource));
        let messages = messages.collect::<Option<Vec<_>>>()?;
        let GroupVersionKind { group, version, .. } = &self.resource.kind;
        let kind = GroupVersionKind::new(group, version, &self.resource.described.list_kind);
        Some(protobuf::seal_list(&kind, &meta.value(), messages))
    }

    fn protobuf(&self, code: u16, body: Vec<u8>, json: impl FnOnce() -> Vec<u8>) -> Reply {
        Reply::Protobuf { code, body: body.into(), audited: self.is_audited.then(|| json().into()) }
    }

    fn values(&self, entries: &[ObjectEntry]) -> Vec<Value> {
        entries.iter().map(|entry| entry.object.value(self.resource)).collect()
    }

    /// Builds a JSON list from the objects' stored JSON.
    fn plain_list(&self, entries: &[ObjectEntry], meta: &ListMeta) -> Vec<u8> {
        let bytes: usize = entries.iter().map(|entry| entry.object.item_len() + 1).sum();
        let mut out = Vec::with_capacity(bytes + 256);
        let kind = text::to_vec(&self.resource.described.list_kind);
        let api_version = text::to_vec(&self.resource.api_version());
        if self.resource.is_typed() {
            let metadata = text::to_vec(&meta.value());
            let head = [&b"{\"kind\":"[..], &kind, b",\"apiVersion\":", &api_version];
            head.iter().for_each(|part| out.extend_from_slice(part));
            out.extend_from_slice(b",\"metadata\":");
            out.extend_from_slice(&metadata);
            out.push(b',');
            self.push_items(entries, &mut out);
        } else {
            out.extend_from_slice(b"{\"apiVersion\":");
            out.extend_from_slice(&api_version);
            out.push(b',');
            self.push_items(entries, &mut out);
            let metadata = text::to_vec(&meta.sorted());
            let tail = [&b",\"kind\":"[..], &kind, b",\"metadata\":", &metadata];
            tail.iter().for_each(|part| out.extend_from_slice(part));
        }
        out.push(b'}');
        out
    }

    fn push_items(&self, entries: &[ObjectEntry], out: &mut Vec<u8>) {
        out.extend_from_slice(b"\"items\":[");
        for (index, entry) in entries.iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            entry.object.push_item_json(self.resource, out);
        }
        out.push(b']');
    }

    fn table(
        &self,
        version: MetaVersion,
        metadata: &Value,
        rows: &[Value],
        columns: bool,
    ) -> Value {
        let definitions =
            if columns { self.resource.printer.column_definitions() } else { Value::Null };
        let says_null = rows.is_empty() && self.resource.printer.says_null_of_none();
        json!({
            "kind": "Table",
            "apiVersion": version.group_version(),
            "metadata": metadata,
            "columnDefinitions": definitions,
            "rows": if says_null { Value::Null } else { rows.into() },
        })
    }

    fn row(&self, value: &Value, version: MetaVersion) -> Value {
        let object = match self.include_object {
            IncludeObject::None => Value::Null,
            IncludeObject::Metadata => self.partial(value, version),
            IncludeObject::Object => value.clone(),
        };
        let conditions =
            self.resource.printer.row_conditions(value).map(|list| ("conditions", list));
        [("cells", self.cells(value).into())]
            .into_iter()
            .chain(conditions)
            .chain([("object", object)])
            .collect()
    }

    fn cells(&self, value: &Value) -> Vec<Value> {
        self.resource.printer.cells(value, self.now)
    }

    fn partial(&self, value: &Value, version: MetaVersion) -> Value {
        let mut metadata = self.resource.printer.metadata(value);
        if let Some(type_def) = ObjectMeta::type_def() {
            type_def.put_in_order(&mut metadata);
        }
        json!({
            "kind": "PartialObjectMetadata",
            "apiVersion": version.group_version(),
            "metadata": metadata,
        })
    }

    /// A bookmark: an object of nothing but a resource version.
    pub(super) fn bookmark(&self, revision: u64, ends_initial_events: bool) -> Vec<u8> {
        let mut value = self.resource.zero();
        let mut metadata = json!({ "resourceVersion": revision.to_string() });
        if ends_initial_events {
            metadata["annotations"] = json!({ "k8s.io/initial-events-end": "true" });
        }
        value["metadata"] = metadata;
        if !self.resource.is_typed() {
            value.sort_all_objects();
        }
        match self.accepted.transform {
            Transform::None => text::to_vec(&value),
            Transform::Table(version) => {
                let metadata = json!({ "resourceVersion": revision.to_string() });
                // Clients look for the annotation, whatever they asked to be included.
                let object = self.partial(&value, version);
                let row = json!({
                    "cells": self.cells(&value),
                    "object": object,
                });
                text::to_vec(&self.table(version, &metadata, &[row], false))
            }
            Transform::PartialObjectMetadata(version)
            | Transform::PartialObjectMetadataList(version) => {
                text::to_vec(&self.partial(&value, version))
            }
        }
    }
}

impl super::Call<'_> {
    /// The representation of the response, chosen before anything is changed.
    pub(super) fn negotiate(&self, offer: &Offer) -> Result<Accepted, Status> {
        if self.resource.is_typed() {
            return self.request.negotiate(offer);
        }
        negotiate_untyped(&self.request.record.accept, offer).map_err(not_acceptable)
    }
}

fn not_acceptable(message: String) -> Status {
    Status::media_type(406, Reason::NotAcceptable, message)
}
