//! The `runtime.Unknown` envelope that carries an object's kind, and the framing of watch events.

use api::quote::go_quote as quote;

use super::wire::{BYTES, Cursor, put_bytes, put_length, put_message};
use super::{DecodeError, Message, PREFIX};
use api::meta::GroupVersionKind;

/// An object's `apiVersion` and `kind`, with its message still encoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Envelope {
    /// The API version, such as `v1`; empty if the body has none.
    pub api_version: String,
    /// The kind; empty if the body has none.
    pub kind: String,
    /// The object's message.
    pub raw: Vec<u8>,
}

impl Envelope {
    /// Decodes the envelope.
    ///
    /// # Errors
    ///
    /// If the prefix is missing or the bytes are not in the wire format.
    pub(crate) fn open(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.is_empty() {
            return Err(DecodeError::Empty);
        }
        let message = bytes.strip_prefix(&PREFIX).ok_or(DecodeError::Prefix)?;
        if message.is_empty() {
            return Err(DecodeError::EmptyBody);
        }

        let mut envelope =
            Self { api_version: String::new(), kind: String::new(), raw: Vec::new() };
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag("Unknown")? {
            match tag.number {
                1 => {
                    tag.expect(BYTES, "TypeMeta")?;
                    envelope.read_type_meta(cursor.bytes()?)?;
                }
                2 => {
                    tag.expect(BYTES, "Raw")?;
                    envelope.raw = cursor.bytes()?.to_vec();
                }
                3 => {
                    tag.expect(BYTES, "ContentEncoding")?;
                    cursor.bytes()?;
                }
                4 => {
                    tag.expect(BYTES, "ContentType")?;
                    cursor.bytes()?;
                }
                _ => cursor.skip(tag)?,
            }
        }

        Ok(envelope)
    }

    fn read_type_meta(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        let mut cursor = Cursor::new(bytes);
        while let Some(tag) = cursor.tag("TypeMeta")? {
            let (place, field) = match tag.number {
                1 => (&mut self.api_version, "APIVersion"),
                2 => (&mut self.kind, "Kind"),
                _ => {
                    cursor.skip(tag)?;
                    continue;
                }
            };
            tag.expect(BYTES, field)?;
            *place = String::from_utf8_lossy(cursor.bytes()?).into_owned();
        }
        Ok(())
    }

    /// The kind; missing parts come from `default`.
    ///
    /// # Errors
    ///
    /// If there is no kind or no version.
    pub(crate) fn kind(
        &self,
        default: Option<&GroupVersionKind>,
    ) -> Result<GroupVersionKind, DecodeError> {
        let (group, version) = match self.api_version.split_once('/') {
            None => ("", self.api_version.as_str()),
            // kube-apiserver ignores an `apiVersion` that it cannot parse.
            Some((_, version)) if version.contains('/') => ("", ""),
            Some(parts) => parts,
        };

        let mut found = GroupVersionKind::new(group, version, &self.kind);
        if let Some(default) = default {
            if found.kind.is_empty() {
                found.kind.clone_from(&default.kind);
            }
            if found.version.is_empty() {
                found.group.clone_from(&default.group);
                found.version.clone_from(&default.version);
            }
        }

        if found.kind.is_empty() {
            return Err(DecodeError::MissingKind(self.type_meta()));
        }
        if found.version.is_empty() {
            return Err(DecodeError::MissingVersion(self.type_meta()));
        }
        Ok(found)
    }

    /// Formats the TypeMeta as Go's `%#v` does, for error messages.
    fn type_meta(&self) -> String {
        format!(
            "runtime.TypeMeta{{APIVersion:{}, Kind:{}}}",
            quote(&self.api_version),
            quote(&self.kind)
        )
    }
}

/// Wraps a message in an envelope.
pub(super) fn seal(api_version: &str, kind: &str, raw: &Message<'_>) -> Vec<u8> {
    let mut out = Vec::with_capacity(api_version.len() + kind.len() + raw.encoded_len() + 32);
    put_head(&mut out, api_version, kind, raw.encoded_len());
    raw.push(&mut out);
    put_tail(&mut out);
    out
}

/// Appends the part of the envelope that precedes a message of `length` bytes.
pub(super) fn put_head(out: &mut Vec<u8>, api_version: &str, kind: &str, length: usize) {
    out.extend_from_slice(&PREFIX);
    put_message(out, 1, |out| {
        put_bytes(out, 1, api_version.as_bytes());
        put_bytes(out, 2, kind.as_bytes());
    });
    put_length(out, 2, length);
}

/// Appends the rest of the envelope: `contentEncoding` and `contentType`, which kube-apiserver
/// writes as empty strings.
pub(super) fn put_tail(out: &mut Vec<u8>) {
    put_bytes(out, 3, &[]);
    put_bytes(out, 4, &[]);
}

/// Encodes a watch event. `object` must be in its envelope; the event itself gets no envelope.
#[must_use]
pub fn watch_event(event_type: &str, object: &[u8]) -> Vec<u8> {
    let mut event = Vec::with_capacity(object.len() + 32);
    put_bytes(&mut event, 1, event_type.as_bytes());
    put_message(&mut event, 2, |out| put_bytes(out, 1, object));
    event
}

/// Wraps the message `raw` in an envelope and appends its [`watch_event`], copying `raw` only once.
pub fn push_watch_event(
    out: &mut Vec<u8>,
    event_type: &str,
    kind: &GroupVersionKind,
    raw: &Message<'_>,
) {
    let mut head = Vec::new();
    put_head(&mut head, &kind.group_version(), &kind.kind, raw.encoded_len());
    let mut tail = Vec::new();
    put_tail(&mut tail);

    let sealed_length = head.len() + raw.encoded_len() + tail.len();
    let mut object_head = Vec::new();
    put_length(&mut object_head, 1, sealed_length);

    put_bytes(out, 1, event_type.as_bytes());
    put_length(out, 2, object_head.len() + sealed_length);
    out.extend(object_head);
    out.extend(head);
    raw.push(out);
    out.extend(tail);
}

/// Frames a message for a stream with a 4-byte length prefix; `None` if it has 4 GiB or more.
#[must_use]
pub fn with_length(message: &[u8]) -> Option<Vec<u8>> {
    let length = u32::try_from(message.len()).ok()?;
    let mut frame = Vec::with_capacity(4 + message.len());
    frame.extend_from_slice(&length.to_be_bytes());
    frame.extend_from_slice(message);
    Some(frame)
}
