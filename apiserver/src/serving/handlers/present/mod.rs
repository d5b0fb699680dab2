//! Renders objects and lists for responses: in full, as Tables, or as metadata only.

mod list;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use api::meta::{GroupVersionKind, ObjectMeta};
use api::schema::Described as _;
use api::status::{Reason, Status};
use api::time::Timestamp;
use codec::accept::{Accepted, MetaVersion, Offer, Transform, negotiate_untyped};
use codec::{MediaType, json as text, protobuf};
use registry::objects::{Encoding, Object, parts, rows};
use registry::resources::Resource;
use registry::work::CpuCost;
use serde_json::{Value, json};

pub(super) use self::list::respond_with_list;
use super::read::ListPage;
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::HandlerReply;

/// The approximate size of a Table row or a PartialObjectMetadata, without the metadata.
const ROW_BYTES: usize = 256;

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
                api::quote::go_quote(other)
            ))),
        }
    }
}

/// The representation that a client asked for.
#[derive(Debug, Clone, Copy)]
pub(super) struct ResponseForm {
    pub(super) accepted: Accepted,
    pub(super) include_object: IncludeObject,
    /// The current time, from which a Table's Age column is computed.
    pub(super) now: Timestamp,
    /// Whether the audit log records the response. The log holds it as JSON, whatever media type
    /// the client asked for.
    pub(super) is_audited: bool,
}

/// Renders the objects of a resource.
#[derive(Debug, Clone, Copy)]
pub(super) struct ObjectPresenter<'a> {
    pub(super) resource: &'a Resource,
    pub(super) form: ResponseForm,
}

/// The metadata of a list.
#[derive(Debug, Default)]
pub(super) struct ListMeta {
    /// 0 for resources without resource versions.
    pub(super) resource_version: u64,
    pub(super) continue_token: String,
    pub(super) remaining_items: Option<usize>,
    pub(super) shard_selector: Option<String>,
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
        if let Some(selector) = &self.shard_selector {
            value["shardInfo"] = json!({ "selector": selector });
        }
        value
    }

    /// The list metadata of a custom resource: `continue` is always present, and keys are sorted.
    fn custom_resource_value(&self) -> Value {
        let mut value = self.value();
        value["continue"] = json!(self.continue_token);
        value.sort_all_objects();
        value
    }
}

impl<'a> ObjectPresenter<'a> {
    /// The presenter for a request.
    pub(super) fn of(
        request: &AuthorizedRequest,
        resource: &'a Resource,
        accepted: Accepted,
        now: Timestamp,
    ) -> Result<Self, Status> {
        let include_object = match accepted.transform {
            Transform::Table(_) => IncludeObject::parse(request.query.text("includeObject"))?,
            _ => IncludeObject::Metadata,
        };
        let is_audited = request.record.audit.tells(audit::Level::RequestResponse);
        Ok(Self { resource, form: ResponseForm { accepted, include_object, now, is_audited } })
    }

    /// The approximate size in bytes of an object in the requested representation.
    pub(super) fn size(&self, object: &Object) -> usize {
        match (self.form.accepted.transform, self.form.include_object) {
            (Transform::None, _) | (Transform::Table(_), IncludeObject::Object) => {
                object.item_len()
            }
            (Transform::Table(_), IncludeObject::None) => ROW_BYTES,
            _ => ROW_BYTES + parts::metadata_len(object),
        }
    }

    /// The encoding that a list or watch should keep in its objects before it renders them. There
    /// is one for whole objects of a built-in kind outside its storage version.
    pub(super) fn encoding_to_keep(&self) -> Option<Encoding> {
        let Accepted { media_type, transform, .. } = self.form.accepted;
        let is_converted = self.resource.is_typed() && !self.resource.is_stored_as_served();
        let encoding =
            if media_type == MediaType::Protobuf { Encoding::Protobuf } else { Encoding::Json };
        (is_converted && transform == Transform::None).then_some(encoding)
    }

    /// The estimated CPU cost of rendering an object.
    pub(super) fn cost(&self, object: &Object) -> CpuCost {
        let Accepted { media_type, transform, .. } = self.form.accepted;
        let size = self.size(object);
        if self.resource.is_typed() && !self.resource.is_stored_as_served() {
            let kept =
                self.encoding_to_keep().and_then(|it| object.kept_encoding(self.resource, it));
            return kept
                .map_or(CpuCost::parsing(object.item_len()), |it| CpuCost::copying(it.len()));
        }
        if media_type == MediaType::Protobuf
            && !matches!(transform, Transform::Table(_))
            && let Some(bytes) = object.kept_message_len()
        {
            // The cached protobuf message, or its metadata, is copied in a few pieces. That is
            // cheaper than assembling JSON, so the cost is halved. Base64 is decoded at most twice.
            return CpuCost::copying(bytes.min(size) / 2);
        }
        let is_copied = media_type != MediaType::Protobuf && self.resource.is_stored_as_served();
        let text = if is_copied { CpuCost::copying(size) } else { CpuCost::scanning(size) };
        match transform {
            Transform::Table(_) => text + rows::row_cost(object, self.resource),
            _ => text,
        }
    }

    /// The response for one object.
    pub(super) fn object(&self, code: u16, object: &Object) -> Result<HandlerReply, Status> {
        if let Some(body) = self.object_protobuf(object) {
            let audited =
                if self.form.is_audited { Some(self.object_text(object, true)?) } else { None };
            return Ok(HandlerReply::Protobuf {
                code,
                body: body.into(),
                audited: audited.map(Into::into),
            });
        }
        let text = self.object_text(object, true)?.into();
        Ok(HandlerReply::Json { code, text, accepted: self.form.accepted })
    }

    /// Renders one object as JSON. `columns` is whether a Table includes its column definitions.
    pub(super) fn object_text(&self, object: &Object, columns: bool) -> Result<Vec<u8>, Status> {
        let mut out = Vec::new();
        match self.form.accepted.transform {
            Transform::None => return Ok(object.full_json(self.resource)),
            Transform::Table(version) => {
                let resource_version = &object.metadata.resource_version;
                let metadata = if resource_version.is_empty() {
                    json!({})
                } else {
                    json!({ "resourceVersion": resource_version })
                };
                // Encode the Table with `null` as its only row, cut that off the end, and append
                // the real row.
                out = text::to_vec(&self.table(version, &metadata, &[Value::Null], columns));
                out.truncate(out.len() - "null]}".len());
                self.push_item_json(object, &mut out);
                out.extend_from_slice(b"]}");
            }
            Transform::PartialObjectMetadata(_) => self.push_item_json(object, &mut out),
            Transform::PartialObjectMetadataList(_) => {
                return Err(not_acceptable(format!(
                    "you requested PartialObjectMetadataList, but the requested object is not a \
                     list ({})",
                    self.resource.program_type(false)
                )));
            }
        }
        Ok(out)
    }

    /// Encodes one object in its protobuf envelope. `None` if the client did not ask for protobuf,
    /// or if the requested representation has no protobuf encoding.
    fn object_protobuf(&self, object: &Object) -> Option<Vec<u8>> {
        Some(protobuf::seal(&*self.protobuf_kind()?, &self.message(object)?))
    }

    /// The kind to name in the protobuf envelope of a single object. `None` unless the client asked
    /// for the object or its PartialObjectMetadata in protobuf.
    pub(super) fn protobuf_kind(&self) -> Option<Cow<'a, GroupVersionKind>> {
        let kind = match (self.form.accepted.media_type, self.form.accepted.transform) {
            (MediaType::Protobuf, Transform::None) => Cow::Borrowed(&self.resource.kind),
            (MediaType::Protobuf, Transform::PartialObjectMetadata(version)) => {
                Cow::Owned(meta_kind(version, "PartialObjectMetadata"))
            }
            _ => return None,
        };
        Some(kind)
    }

    /// The protobuf message of the object or of its metadata.
    pub(super) fn message<'o>(&self, object: &'o Object) -> Option<protobuf::Message<'o>> {
        if self.form.accepted.transform == Transform::None {
            return object.message(self.resource);
        }
        let from_value = || {
            let partial = self
                .partial_object_metadata(&object.value_of_metadata(self.resource), MetaVersion::V1);
            protobuf::message(protobuf::partial_object_metadata(), &partial, None)
        };
        let message =
            parts::metadata_message(object, self.resource).unwrap_or_else(|| from_value().into());
        debug_assert_eq!(message.to_vec(), from_value());
        Some(message)
    }

    /// Appends an object as a list item in JSON: the object itself, its Table row, or its metadata.
    fn push_item_json(&self, object: &Object, out: &mut Vec<u8>) {
        let start = out.len();
        let from_text = match self.form.accepted.transform {
            Transform::None => return object.push_item_json(self.resource, out),
            Transform::Table(version) => self.push_row(object, version, out),
            Transform::PartialObjectMetadata(version)
            | Transform::PartialObjectMetadataList(version) => {
                self.push_partial_object_metadata(object, version, out)
            }
        };
        if from_text.is_none() {
            out.truncate(start);
            return out.extend(self.item_from_value(object));
        }
        debug_assert_eq!(
            String::from_utf8_lossy(&out[start..]),
            String::from_utf8_lossy(&self.item_from_value(object))
        );
    }

    /// Renders a list item by parsing the whole object. This is the slow fallback.
    fn item_from_value(&self, object: &Object) -> Vec<u8> {
        let value = object.value(self.resource);
        text::to_vec(&match self.form.accepted.transform {
            Transform::None => value,
            Transform::Table(version) => self.row(&value, version),
            Transform::PartialObjectMetadata(version)
            | Transform::PartialObjectMetadataList(version) => {
                self.partial_object_metadata(&value, version)
            }
        })
    }

    /// Appends the object's Table row as JSON. This is a faster equivalent of [`Self::row`] that
    /// avoids parsing the whole object. Returns `None` if the fast path does not apply.
    fn push_row(&self, object: &Object, version: MetaVersion, out: &mut Vec<u8>) -> Option<()> {
        out.extend_from_slice(br#"{"cells":"#);
        rows::push_cells(object, self.resource, self.form.now, out)?;
        out.extend_from_slice(br#","object":"#);
        match self.form.include_object {
            IncludeObject::None => out.extend_from_slice(b"null"),
            IncludeObject::Metadata => self.push_partial_object_metadata(object, version, out)?,
            IncludeObject::Object if parts::is_written_as_its_value(object, self.resource) => {
                object.push_full_json(self.resource, out);
            }
            IncludeObject::Object => return None,
        }
        out.push(b'}');
        Some(())
    }

    /// Appends the object's PartialObjectMetadata as JSON. This is a faster equivalent of
    /// [`Self::partial_object_metadata`] that avoids parsing the object. Returns `None` if the fast
    /// path does not apply.
    fn push_partial_object_metadata(
        &self,
        object: &Object,
        version: MetaVersion,
        out: &mut Vec<u8>,
    ) -> Option<()> {
        out.extend_from_slice(br#"{"kind":"PartialObjectMetadata","apiVersion":""#);
        out.extend_from_slice(version.group_version().as_bytes());
        out.extend_from_slice(br#"","metadata":"#);
        parts::push_metadata(object, self.resource, out)?;
        out.push(b'}');
        Some(())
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
        let object = match self.form.include_object {
            IncludeObject::None => Value::Null,
            IncludeObject::Metadata => self.partial_object_metadata(value, version),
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
        self.resource.printer.cells(value, self.form.now)
    }

    fn partial_object_metadata(&self, value: &Value, version: MetaVersion) -> Value {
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

    /// Renders the object of a BOOKMARK event: an empty object with a resource version.
    pub(super) fn bookmark(
        &self,
        revision: u64,
        ends_initial_events: bool,
        columns: bool,
    ) -> Vec<u8> {
        let mut value = self.resource.zero();
        let mut metadata = json!({ "resourceVersion": revision.to_string() });
        if ends_initial_events {
            metadata["annotations"] = json!({ "k8s.io/initial-events-end": "true" });
        }
        value["metadata"] = metadata;
        if !self.resource.is_typed() {
            value.sort_all_objects();
        }

        match self.form.accepted.transform {
            Transform::None => text::to_vec(&value),
            Transform::Table(version) => {
                let metadata = json!({ "resourceVersion": revision.to_string() });
                // Send the metadata regardless of `includeObject`, because clients look there for
                // the annotation that marks the end of the initial events.
                let object = self.partial_object_metadata(&value, version);
                let row = json!({
                    "cells": self.cells(&value),
                    "object": object,
                });
                text::to_vec(&self.table(version, &metadata, &[row], columns))
            }
            Transform::PartialObjectMetadata(version)
            | Transform::PartialObjectMetadataList(version) => {
                text::to_vec(&self.partial_object_metadata(&value, version))
            }
        }
    }
}

impl super::ResourceRequest {
    /// The response with a page of the resource's objects.
    pub(super) async fn respond_with_list(
        &self,
        form: ResponseForm,
        page: ListPage,
    ) -> Result<HandlerReply, Status> {
        respond_with_list(&self.server.cpu, &self.request, &self.resource, form, page).await
    }

    /// Negotiates the response's representation from `Accept`. Handlers call this before they
    /// write, so that a failed negotiation has no side effects.
    pub(super) fn negotiate(&self, offer: &Offer) -> Result<Accepted, Status> {
        if self.resource.is_typed() {
            return self.request.negotiate(offer);
        }
        negotiate_untyped(&self.request.record.accept, offer).map_err(not_acceptable)
    }
}

fn meta_kind(version: MetaVersion, kind: &str) -> GroupVersionKind {
    let (group, version) = version.group_version().split_once('/').unwrap_or_default();
    GroupVersionKind::new(group, version, kind)
}

fn not_acceptable(message: String) -> Status {
    Status::media_type(406, Reason::NotAcceptable, message)
}
