//! Encodes a list in parts, so that a response can be streamed item by item.

use api::meta::{GroupVersionKind, ListMeta};
use api::schema::Described as _;
use serde_json::Value;

use super::{Message, envelope, wire, write};

const METADATA_FIELD: u32 = 1;
const ITEMS_FIELD: u32 = 2;

/// The bytes around the items of a list.
#[derive(Debug)]
pub struct ListEnvelope {
    /// The bytes before the first item.
    pub head: Vec<u8>,
    /// The bytes after the last item.
    pub tail: Vec<u8>,
}

impl ListEnvelope {
    /// `kind` is the list's kind, and `items_bytes` the sum of [`Self::item_len`] over its items.
    #[must_use]
    pub fn new(kind: &GroupVersionKind, metadata: &Value, items_bytes: usize) -> Self {
        let mut list_meta = Vec::new();
        if let Some(type_def) = ListMeta::type_def() {
            let write = |out: &mut Vec<u8>| write::message(out, type_def, metadata);
            wire::put_message(&mut list_meta, METADATA_FIELD, write);
        }

        let mut head = Vec::new();
        let length = list_meta.len() + items_bytes;
        envelope::put_head(&mut head, &kind.group_version(), &kind.kind, length);
        head.extend(list_meta);

        let mut tail = Vec::new();
        envelope::put_tail(&mut tail);
        Self { head, tail }
    }

    /// Appends an object's message as an item.
    pub fn push_item(out: &mut Vec<u8>, message: &Message<'_>) {
        wire::put_length(out, ITEMS_FIELD, message.encoded_len());
        message.push(out);
    }

    /// The number of bytes that [`Self::push_item`] appends.
    #[must_use]
    pub fn item_len(message_len: usize) -> usize {
        wire::bytes_field_len(message_len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_is_as_long_as_was_measured() {
        for length in [0, 1, 127, 128, 16_383, 16_384, 2_097_151, 2_097_152] {
            let message = vec![0; length].into();
            let mut out = Vec::new();
            ListEnvelope::push_item(&mut out, &message);
            assert_eq!(ListEnvelope::item_len(length), out.len(), "{length}");
        }
    }
}
