//! Objects as they are stored, cached and served.

mod abridged;
mod barrier;
mod cached_metadata;
mod encoded_cells;
mod excerpts;
mod field_values;
mod in_flight;
mod kept_versions;
pub mod metadata;
mod outline;
pub mod parts;
pub mod rows;
mod shapes;
mod store;
mod stored;
mod summary;
pub mod text_search;
pub mod undo;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use api::json::Members;
use api::schema::TypeDef;
use bytes::Bytes;
use codec::json;
use codec::protobuf::{self, Message, message_of_stored, message_of_text};
use codec::raw::RawTexts;
use serde::de::DeserializeOwned;
use serde_json::Value;
use storage::cache::{Attribute, Attributes};

use self::field_values::FieldValues;
use self::kept_versions::KeptVersions;
use self::rows::CachedRow;
use crate::resources::{Layout, Resource};
use crate::work;

pub use abridged::Abridged;
pub use cached_metadata::CachedMetadata;
pub use kept_versions::Encoding;
pub(crate) use kept_versions::{KeptConversion, KeptVersion};
pub(crate) use shapes::{FieldsText, ManagedFieldsCache};
pub(crate) use store::CommitConditions;
pub use store::{ObjectEntry, ObjectStore, StoreOpener, Stores};
pub use stored::ObjectDecoder;

/// The prefix of a resourceVersion that is spliced into stored JSON.
const VERSION_START: &[u8] = b",\"resourceVersion\":\"";

/// An object in the watch cache. It holds the object's JSON, whose bytes are shared with the store
/// and all readers, and the few parsed values that selectors need.
#[derive(Debug)]
pub struct Object {
    /// Its metadata.
    pub metadata: CachedMetadata,
    /// Whether the object was stored under an earlier storage version of its CRD.
    pub is_of_former_version: bool,
    pub(crate) layout: Layout,
    /// The object's JSON as a list item. If this is a slice of the stored bytes, its first byte may
    /// be a comma, and is replaced by `{` on output.
    json: Bytes,
    /// The offset at which to insert the resourceVersion, if `json` is a slice of the stored bytes.
    resource_version_offset: Option<usize>,
    /// The selectable fields; set only for objects that were read from the store or converted.
    fields: Option<FieldValues>,
    /// The original text of the object's `RawExtension` fields. It is kept only if serializing the
    /// parsed values would not reproduce it.
    raw: Option<Arc<RawTexts>>,
    /// Its protobuf in the storage version, encoded on first use.
    pub(crate) message: OnceLock<Option<Message<'static>>>,
    /// Cached data for the object's Table row. The first Table request sets it, if the data is
    /// small.
    row: OnceLock<Box<CachedRow>>,
    /// The object in the API versions in which it was listed or watched.
    pub(crate) versions: KeptVersions,
    /// The stored text of an object that was changed when it was read: a custom resource that was
    /// pruned, defaulted or converted, or a built-in object that its strategy modifies on read.
    outdated: Option<Box<Bytes>>,
}

impl Clone for Object {
    fn clone(&self) -> Self {
        Self {
            metadata: self.metadata.clone(),
            json: self.json.clone(),
            fields: self.fields.clone(),
            raw: self.raw.clone(),
            // A cloned message would share the bytes that it decodes with the original.
            message: OnceLock::new(),
            row: self.row.clone(),
            versions: KeptVersions::default(),
            outdated: self.outdated.clone(),
            ..*self
        }
    }
}

impl Object {
    /// Builds an `Object` that is not backed by stored bytes. The value keeps its resourceVersion,
    /// if it has one, and must already be decoded into canonical form.
    #[must_use]
    pub fn unstored(value: Value, layout: Layout) -> Self {
        Self::with_raw(value, None, layout, RawTexts::default())
    }

    /// Like [`Self::unstored`], for a custom resource that was converted to the version of
    /// `resource`. Its selectable fields are extracted, because many lists may select it.
    pub(crate) fn converted(value: Value, resource: &Resource) -> Self {
        let fields = Some(resource.fields.cached());
        Self::from_value(value, None, resource.layout, RawTexts::default(), fields)
    }

    /// Wraps a value together with the exact text of its `RawExtension` fields. `revision`, if
    /// given, becomes its resourceVersion.
    #[must_use]
    pub(crate) fn with_raw(
        value: Value,
        revision: Option<u64>,
        layout: Layout,
        raw: RawTexts,
    ) -> Self {
        Self::from_value(value, revision, layout, raw, None)
    }

    fn from_value(
        mut value: Value,
        revision: Option<u64>,
        layout: Layout,
        raw: RawTexts,
        fields: Option<&Arc<[String]>>,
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

        let raw = (!raw.is_empty()).then(|| Arc::new(raw));
        let json = match &raw {
            None => json::to_vec(&value),
            Some(raw) => raw.compacted().write(&value),
        };
        // Copied, so that the cache does not retain the buffer's spare capacity.
        let json = Bytes::copy_from_slice(&json);

        let members = std::str::from_utf8(&json).ok().and_then(Members::parse).unwrap_or_default();
        let metadata = members.get("metadata").and_then(|text| {
            Some(CachedMetadata::read(&Members::parse(text)?, json.slice_ref(text.as_bytes())))
        });
        let fields = fields.and_then(|names| FieldValues::read(names, layout, &members));
        Self { fields, raw, ..Self::of(metadata.unwrap_or_default(), layout, json.clone()) }
    }

    /// Whether reading the object has changed it from its stored form, for example by pruning,
    /// defaulting or conversion.
    pub(crate) fn is_outdated(&self) -> bool {
        self.outdated.is_some()
    }

    fn of(metadata: CachedMetadata, layout: Layout, json: Bytes) -> Self {
        Self {
            metadata,
            is_of_former_version: false,
            layout,
            json,
            resource_version_offset: None,
            fields: None,
            raw: None,
            message: OnceLock::new(),
            row: OnceLock::new(),
            versions: KeptVersions::default(),
            outdated: None,
        }
    }

    /// Returns the object as it is stored, without the changes that a read makes, but with its
    /// resourceVersion.
    pub(crate) fn as_stored(&self) -> Value {
        let Some(mut stored) = self.outdated.as_ref().and_then(|text| parse(text)) else {
            return self.item_value();
        };
        metadata::set(
            &mut stored,
            "resourceVersion",
            self.metadata.resource_version.clone().into(),
        );
        stored
    }

    /// Some built-in objects are modified when they are read, for example by removing a field. This
    /// returns such an object without those modifications, but with defaults applied. Updates start
    /// from this form, and subresources return it. Returns `None` for a custom resource or another
    /// version than the stored one, or if reading does not modify the object.
    #[must_use]
    pub fn undecorated(&self, resource: &Resource) -> Option<Value> {
        if !resource.is_typed() || !resource.is_stored_as_served() || !self.is_outdated() {
            return None;
        }
        let mut object = self.as_stored();
        resource.apply_defaults(&mut object);
        resource.drop_empty(&mut object);
        Some(object)
    }

    /// Returns the value that a field selector compares with; `None` if the field is not cached.
    /// `name` is the field's name in the storage version.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&str> {
        match name {
            "metadata.name" => Some(&self.metadata.name),
            "metadata.namespace" => Some(&self.metadata.namespace),
            _ => self.fields.as_ref()?.get(name),
        }
    }

    /// Returns the exact text of the `RawExtension` fields whose text cannot be reproduced from
    /// their value.
    #[must_use]
    pub fn raw(&self) -> RawTexts {
        self.raw.as_deref().cloned().unwrap_or_default()
    }

    /// Returns a copy of the object with `revision` as its resourceVersion.
    #[must_use]
    pub fn at(&self, revision: u64, resource: &Resource) -> Self {
        if resource.is_stored_as_served()
            && let Some(shared) = self.copy_at_revision(revision)
        {
            return shared;
        }
        Self::with_raw(self.value(resource), Some(revision), self.layout, self.raw())
    }

    /// Returns a copy with `revision` as its resourceVersion, without parsing anything but the
    /// metadata.
    fn copy_at_revision(&self, revision: u64) -> Option<Self> {
        let mut metadata = self.metadata.at(revision.to_string());
        let mut json = self.json.clone();
        if self.resource_version_offset.is_none() {
            let members = Members::parse(str::from_utf8(&self.metadata.json).ok()?)?;
            let old = text_search::range_in(&json, members.get("resourceVersion")?.as_bytes());
            let new = format!("\"{revision}\"");
            json = [&json[..old.start], new.as_bytes(), &json[old.end..]].concat().into();
            let start = self.metadata_range().start;
            metadata.json = json.slice(start..start + metadata.json.len() + new.len() - old.len());
        }
        Some(Self {
            is_of_former_version: self.is_of_former_version,
            resource_version_offset: self.resource_version_offset,
            fields: self.fields.clone(),
            raw: self.raw.clone(),
            outdated: self.outdated.clone(),
            ..Self::of(metadata, self.layout, json)
        })
    }

    /// Whether both have the same JSON.
    pub(crate) fn has_same_json_as(&self, other: &Self) -> bool {
        self.item_len() == other.item_len()
            && self.json_with_prefix("{") == other.json_with_prefix("{")
    }

    /// Returns the object encoded as protobuf, or `None` if the kind has no protobuf encoding.
    /// `RawExtension` fields keep the exact text that the client sent.
    #[must_use]
    pub fn message(&self, resource: &Resource) -> Option<Message<'_>> {
        let write = || {
            let type_def = protobuf::known::wire_type(&resource.kind)?;
            let of_value =
                || protobuf::message(type_def, &self.value(resource), self.raw.as_deref()).into();
            Some(self.transcode(type_def, resource).unwrap_or_else(of_value))
        };
        if resource.is_stored_as_served() {
            self.message.get_or_init(write).as_ref().map(Message::borrowed)
        } else if let Some(kept) = self.kept_encoding(resource, Encoding::Protobuf) {
            Some(Cow::Borrowed(kept).into())
        } else {
            write()
        }
    }

    /// Encodes the object as protobuf without parsing it into a value, if that is possible.
    fn transcode(
        &self,
        type_def: &'static TypeDef,
        resource: &Resource,
    ) -> Option<Message<'static>> {
        if !resource.is_stored_as_served() || self.raw.is_some() {
            return None;
        }
        let version = &self.metadata.resource_version;
        let of_stored = || message_of_stored(type_def, &self.json, self.metadata_range(), version);
        let of_text = || message_of_text(type_def, &self.json_with_prefix("{"));
        self.can_serve_stored_metadata(resource).then(of_stored).flatten().or_else(of_text)
    }

    /// The length of the object's JSON as a list item in the storage version. Built-in kinds omit
    /// `kind` and `apiVersion` there.
    #[must_use]
    pub fn item_len(&self) -> usize {
        let version = VERSION_START.len() + self.metadata.resource_version.len() + 1;
        self.json.len() + self.resource_version_offset.map_or(0, |_| version)
    }

    /// The length of the cached protobuf encoding (see [`Self::message`]), or `None` if no encoding
    /// is cached yet.
    #[must_use]
    pub fn kept_message_len(&self) -> Option<usize> {
        Some(self.message.get()?.as_ref()?.encoded_len())
    }

    /// Whether the stored value could not be read. Such an object is cached without content.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        self.metadata.uid.is_empty()
    }

    /// Parses the object as a list item in the storage version.
    pub fn item_value(&self) -> Value {
        parse(&self.json_with_prefix("{")).unwrap_or_default()
    }

    /// Deserializes the list item into a struct. To get a [`Value`], use [`Self::value`]
    /// instead, because `serde_json` misparses a JSON object that starts with one of its internal
    /// marker keys.
    ///
    /// # Errors
    ///
    /// If it is not a `T`.
    pub fn parse<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        work::parse_stored(self.json.len(), || serde_json::from_slice(&self.json_with_prefix("{")))
    }

    /// Appends the object's JSON to `out`, as a list item in the API version of `resource`.
    pub fn push_item_json(&self, resource: &Resource, out: &mut Vec<u8>) {
        if resource.is_stored_as_served() {
            self.push("{", out);
        } else if let Some(kept) = self.kept_encoding(resource, Encoding::Json) {
            out.extend_from_slice(kept);
        } else if self.push_in_other_version(resource, out).is_none() {
            Self::unstored(self.value(resource), self.layout).push("{", out);
        }
    }

    /// Returns the object's JSON, including `kind` and `apiVersion`.
    #[must_use]
    pub fn full_json(&self, resource: &Resource) -> Vec<u8> {
        // Reserve one more byte for the newline that ends a response.
        let mut out = Vec::with_capacity(resource.type_meta_json().len() + self.item_len() + 1);
        self.push_full_json(resource, &mut out);
        out
    }

    /// Appends [`Self::full_json`].
    pub fn push_full_json(&self, resource: &Resource, out: &mut Vec<u8>) {
        if resource.is_stored_as_served() {
            return self.push(self.json_prefix(resource), out);
        }
        if let Some(kept) = self.kept_encoding(resource, Encoding::Json) {
            out.extend_from_slice(resource.type_meta_json().as_bytes());
            return out.extend_from_slice(&kept[1..]);
        }
        if self.push_in_other_version(resource, out).is_some() {
            return;
        }
        let mut value = self.value(resource);
        if self.layout == Layout::Sorted {
            value.sort_all_objects();
        }
        out.extend(json::to_vec(&value));
    }

    /// Parses the object into a JSON value in the API version of `resource`, including `kind` and
    /// `apiVersion`.
    #[must_use]
    pub fn value(&self, resource: &Resource) -> Value {
        let stored = self.json_with_prefix(self.json_prefix(resource));
        resource.to_served(parse(&stored).unwrap_or_default())
    }

    /// Like [`Self::value`], but fields other than `metadata` may be missing.
    #[must_use]
    pub fn value_of_metadata(&self, resource: &Resource) -> Value {
        if self.resource_version_offset.is_none() || !resource.is_stored_as_served() {
            return self.value(resource);
        }
        let fields = parse(&self.metadata.json).unwrap_or_default();
        let mut value = Value::from_iter([("metadata", fields)]);
        metadata::set(&mut value, "resourceVersion", self.metadata.resource_version.clone().into());
        value
    }

    /// The start of the full JSON: `{`, plus `kind` and `apiVersion` for built-in kinds.
    fn json_prefix<'r>(&self, resource: &'r Resource) -> &'r str {
        if self.layout == Layout::Typed { resource.type_meta_json() } else { "{" }
    }

    fn json_with_prefix(&self, head: &str) -> Vec<u8> {
        let mut out = Vec::with_capacity(head.len() + self.item_len());
        self.push(head, &mut out);
        out
    }

    /// Appends the object's JSON to `out`, and writes `head` in place of its opening brace.
    fn push(&self, head: &str, out: &mut Vec<u8>) {
        let is_empty = self.json == "{}";
        out.extend_from_slice(if is_empty { head.trim_end_matches(',') } else { head }.as_bytes());
        self.push_range(1..self.json.len(), out);
    }

    /// Appends a part of the JSON, with the resourceVersion if it belongs there.
    fn push_range(&self, Range { start, end }: Range<usize>, out: &mut Vec<u8>) {
        let Some(at) = self.resource_version_offset.filter(|at| (start..end).contains(at)) else {
            return out.extend_from_slice(&self.json[start..end]);
        };
        let version = self.metadata.resource_version.as_bytes();
        for part in [&self.json[start..at], VERSION_START, version, b"\"", &self.json[at..end]] {
            out.extend_from_slice(part);
        }
    }
}

fn parse(json: &[u8]) -> Option<Value> {
    work::parse_stored(json.len(), || api::json::parse(json))
}

impl Attributes for Object {
    fn attribute(&self, attribute: &Attribute) -> Option<&str> {
        match attribute {
            Attribute::Field(name) => self.field(name),
            Attribute::Label(key) => self.metadata.labels.get(key).map(String::as_str),
        }
    }
}
