//! `application/vnd.kubernetes.protobuf`: objects as protobuf messages in an envelope.
//!
//! There is no generated code: each `TypeDef` gives the field numbers. The output matches
//! kube-apiserver byte for byte: fields ordered by number, map entries ordered by key, and
//! non-pointer values written even when zero.

mod any;
pub(crate) mod envelope;
#[cfg(test)]
pub(super) mod generate;
pub mod known;
mod layout;
pub(crate) mod list;
pub(crate) mod metadata;
pub(crate) mod partial;
mod plan;
mod raw;
mod read;
mod repeated;
mod scalar;
mod sparse;
pub(crate) mod transcode;
mod wire;
mod write;

use api::decode::Tree;
use api::raw::RawMember;
use api::schema::TypeDef;
use serde_json::Value;

use super::raw::RawTexts;
use api::meta::GroupVersionKind;

pub(crate) use envelope::Envelope;
pub use envelope::{watch_event, with_length};

pub use envelope::push_watch_event;
pub use list::ListEnvelope;
pub use metadata::metadata_message;
pub use partial::partial_object_metadata;
pub use read::Lookup;
pub use sparse::Message;
pub use transcode::{message_of_stored, message_of_text};
pub use wire::WireError;

/// The prefix of every object: `k8s` and a zero byte.
pub const PREFIX: [u8; 4] = *b"k8s\0";

/// The maximum nesting depth, so that the object can be parsed again as JSON.
const LEVELS_MAX: usize = 127;

/// A decoding error, with kube-apiserver's message where it has one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input is empty.
    #[error("empty data")]
    Empty,
    /// The prefix is missing.
    #[error(
        "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]"
    )]
    Prefix,
    /// Nothing follows the prefix.
    #[error("empty body")]
    EmptyBody,
    /// No kind is given.
    #[error("Object 'Kind' is missing in '{0}'")]
    MissingKind(String),
    /// No version is given.
    #[error("Object 'apiVersion' is missing in '{0}'")]
    MissingVersion(String),
    /// No type is known for the kind.
    #[error("no kind {:?} is registered for version {:?}", .0.kind, .0.group_version())]
    NoKind(GroupVersionKind),
    /// The bytes are not in the wire format.
    #[error(transparent)]
    Wire(#[from] WireError),
    /// Embedded JSON is invalid.
    #[error("not JSON: {0}")]
    Json(String),
    /// A time is outside the range that RFC 3339 can represent.
    #[error("Time.MarshalJSON: year outside of range [0,9999]")]
    Time,
    /// Messages are nested too deeply.
    #[error("exceeded max depth")]
    TooDeep,
    /// The decoded object would be too large.
    #[error("the object has too many fields")]
    TooLarge,
}

/// Encodes an object in its envelope.
#[must_use]
pub fn encode(type_def: &TypeDef, kind: &GroupVersionKind, object: &Value) -> Vec<u8> {
    seal(kind, &message(type_def, object, None).into())
}

/// Encodes a list in its envelope; `kind` is the list's kind, `item` the type of its items.
#[must_use]
pub(crate) fn encode_list<'v>(
    item: &TypeDef,
    kind: &GroupVersionKind,
    metadata: &Value,
    items: impl IntoIterator<Item = &'v Value>,
) -> Vec<u8> {
    seal_list(kind, metadata, items.into_iter().map(|value| message(item, value, None)))
}

/// Encodes an object without an envelope, as needed for a list item. `texts` gives the original
/// bytes of its raw JSON fields.
#[must_use]
pub fn message(type_def: &TypeDef, object: &Value, texts: Option<&RawTexts>) -> Vec<u8> {
    let mut message = Vec::new();
    write::message(&mut message, type_def, object);
    match texts {
        Some(texts) => raw::write(type_def, &message, texts),
        None => message,
    }
}

/// Wraps a [`message`] in an envelope.
#[must_use]
pub fn seal(kind: &GroupVersionKind, message: &Message<'_>) -> Vec<u8> {
    envelope::seal(&kind.group_version(), &kind.kind, message)
}

/// Encodes a list of [`message`]s in its envelope; `kind` is the list's kind.
#[must_use]
pub(crate) fn seal_list(
    kind: &GroupVersionKind,
    metadata: &Value,
    messages: impl IntoIterator<Item = Vec<u8>>,
) -> Vec<u8> {
    let mut items = Vec::new();
    for message in messages {
        ListEnvelope::push_item(&mut items, &message.into());
    }
    let ListEnvelope { head, tail } = ListEnvelope::new(kind, metadata, items.len());
    [head, items, tail].concat()
}

/// Decodes an object in its envelope, without applying field defaults or normalizing quantities.
/// Missing parts of the kind come from `default`.
///
/// # Errors
///
/// [`DecodeError`] unless the bytes are an object of a type that `lookup` knows.
pub fn decode(
    bytes: &[u8],
    default: Option<&GroupVersionKind>,
    lookup: &Lookup<'_>,
) -> Result<(GroupVersionKind, Value), DecodeError> {
    let (kind, object) = decode_tree(&Envelope::open(bytes)?, default, lookup)?;
    Ok((kind, object.into_value()))
}

/// Like [`decode`], but returns a `Tree`, so that a request body can go through the same decoding
/// as JSON.
pub(crate) fn decode_tree(
    envelope: &Envelope,
    default: Option<&GroupVersionKind>,
    lookup: &Lookup<'_>,
) -> Result<(GroupVersionKind, Tree), DecodeError> {
    let (kind, object) = read::Reader::new(lookup).object(envelope, default)?;
    if levels(&object) > LEVELS_MAX { Err(DecodeError::TooDeep) } else { Ok((kind, object)) }
}

fn levels(tree: &Tree) -> usize {
    match tree {
        Tree::List(items) => 1 + items.iter().map(levels).max().unwrap_or(0),
        Tree::Object(members) => 1 + members.iter().map(|(_, it)| levels(it)).max().unwrap_or(0),
        _ => 0,
    }
}

/// Extracts the original text of the raw JSON fields `members` from an object in its envelope.
#[must_use]
pub fn raw_texts(bytes: &[u8], type_def: &TypeDef, members: &[RawMember]) -> RawTexts {
    if members.is_empty() {
        return RawTexts::default();
    }
    let envelope = Envelope::open(bytes);
    envelope.map(|envelope| raw::read(type_def, members, &envelope.raw)).unwrap_or_default()
}

#[cfg(test)]
mod tests;
