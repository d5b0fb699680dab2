//! The keys under the prefix, and the mapping from etcd's revisions to the store's.
//!
//! | key | value |
//! | --- | --- |
//! | `format` | `apiserver objects 1 BASE`, and ` importing` until an import is complete |
//! | `head` | a random token, put with every normal write; older server versions leave it empty |
//! | `head:whole` | none; it is absent if a deletion may have come after the last put of `head` |
//! | `data:KEY` | the value of the store's key KEY |
//! | `fence:NAME` | none; it is put with every change that is committed with that fence |
//!
//! The etcd revision that created `format` maps to the store's revision BASE. BASE is 1 in a new
//! store, and the revision of the export in an imported store. A replica that detects a restore of
//! etcd raises BASE, so that no resourceVersion is ever reused.
//!
//! When etcd is out of space, it rejects every transaction that contains a put. A deletion then
//! cannot update `head`, so it deletes `head:whole` to signal that `head` is out of date. The next
//! normal write recreates `head:whole`.

use super::wire;
use crate::backend::{Error, Key, KeyValue, Revision};

const FORMAT: &str = "apiserver objects 1 ";
const IMPORTING: &str = " importing";

/// Builds the etcd keys of a store. It holds the key prefix, which ends with one slash.
#[derive(Debug, Clone)]
pub(super) struct KeyLayout(String);

impl KeyLayout {
    pub(super) fn new(prefix: &str) -> Self {
        let slashed = format!("/{}/", prefix.trim_matches('/'));
        Self(if slashed == "//" { "/".to_owned() } else { slashed })
    }

    fn key(&self, kind: &str, name: &str) -> Vec<u8> {
        [&self.0, kind, name].concat().into_bytes()
    }

    pub(super) fn format_key(&self) -> Vec<u8> {
        self.key("format", "")
    }

    pub(super) fn head_key(&self) -> Vec<u8> {
        self.key("head", "")
    }

    /// Returns the marker key `head:whole`, which exists as long as `head` reflects every change.
    pub(super) fn head_whole_key(&self) -> Vec<u8> {
        self.key("head:", "whole")
    }

    /// Returns the key range that covers the two bookkeeping keys `head` and `head:whole`.
    pub(super) fn head_bounds(&self) -> (Vec<u8>, Vec<u8>) {
        (self.head_key(), self.key("head:", "whole\0"))
    }

    pub(super) fn data_bounds(&self) -> (Vec<u8>, Vec<u8>) {
        (self.key("data:", ""), self.key("data;", ""))
    }

    pub(super) fn data_key(&self, key: &Key) -> Vec<u8> {
        self.key("data:", key.as_str())
    }

    pub(super) fn fence_key(&self, name: &str) -> Vec<u8> {
        self.key("fence:", name)
    }

    /// The half-open key range of the prefix.
    pub(super) fn bounds(&self) -> (Vec<u8>, Vec<u8>) {
        (self.0.clone().into_bytes(), format!("{}0", &self.0[..self.0.len() - 1]).into_bytes())
    }

    /// The store's key for an etcd key; `None` unless it is a `data:` key.
    pub(super) fn parse_data_key(&self, key: &[u8]) -> Option<Key> {
        let key = std::str::from_utf8(key).ok()?;
        key.strip_prefix(&self.0)?.strip_prefix("data:").map(Key::new)
    }

    pub(super) fn unusable_prefix_error(&self, why: &str) -> Error {
        Error::Corrupt(format!("the etcd prefix {} {why}", self.0))
    }

    pub(super) fn foreign_data_error(&self) -> Error {
        Error::Foreign(crate::ForeignData { prefix: self.0.clone() })
    }

    /// Parses the revision mapping from the etcd key `format`. Fails if the format is unknown or an
    /// import is incomplete.
    pub(super) fn read_revision_mapping(
        &self,
        format: &wire::KeyValue,
    ) -> Result<RevisionMapping, Error> {
        let text = String::from_utf8_lossy(&format.value);
        if text.ends_with(IMPORTING) {
            return Err(self.unusable_prefix_error("holds an import that is not complete: wait for it, or delete the prefix and import again"));
        }
        let base = text.strip_prefix(FORMAT).and_then(|base| base.parse().ok());
        let base = base.ok_or_else(|| {
            self.unusable_prefix_error("holds a format that this version does not know")
        })?;
        Ok(RevisionMapping {
            origin: format.create_revision,
            base,
            format_revision: format.mod_revision,
        })
    }
}

pub(super) fn format_value(base: Revision, is_importing: bool) -> bytes::Bytes {
    format!("{FORMAT}{base}{}", if is_importing { IMPORTING } else { "" }).into()
}

/// Converts between etcd's revisions and the store's, which differ by a constant offset: etcd's
/// revision `origin` is the store's revision `base`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct RevisionMapping {
    origin: u64,
    base: u64,
    /// The `mod_revision` of the etcd key `format`, which stores this mapping.
    pub(super) format_revision: u64,
}

impl RevisionMapping {
    /// Whether the mapping's base is greater than `revision`, so that no revision up to `revision`
    /// is handed out again.
    pub(super) fn starts_above(self, revision: Revision) -> bool {
        self.base > revision.0
    }

    pub(super) fn to_store(self, etcd: u64) -> Revision {
        Revision((etcd + self.base).saturating_sub(self.origin))
    }

    /// Converts a store revision to an etcd revision. The result is at least 1, because in an etcd
    /// comparison 0 means that the key does not exist.
    pub(super) fn to_etcd(self, ours: Revision) -> u64 {
        ours.0.saturating_add(self.origin).saturating_sub(self.base).max(1)
    }

    pub(super) fn to_store_entry(self, key: Key, stored: wire::KeyValue) -> KeyValue {
        let created = self.to_store(stored.create_revision);
        let modified = self.to_store(stored.mod_revision);
        KeyValue { key, value: stored.value.into(), created, modified }
    }
}

/// The state of the etcd key `head`, which is rewritten with each change except a deletion in a
/// full etcd. Its random token tells apart changes that got the same etcd revision before and after
/// a restore.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct HeadState {
    pub(super) revision: u64,
    /// etcd's version counter for the key `head`. It increases by one with each write to the key.
    pub(super) version: u64,
    token: [u8; 16],
}

impl HeadState {
    pub(super) fn new_token() -> bytes::Bytes {
        uuid::Uuid::new_v4().as_bytes().to_vec().into()
    }

    /// Whether this state equals `earlier`, or could have come after it without a restore of etcd.
    pub(super) fn equals_or_may_follow(self, earlier: Self) -> bool {
        self == earlier || (self.version > earlier.version && self.revision > earlier.revision)
    }
}

impl From<&wire::KeyValue> for HeadState {
    fn from(head: &wire::KeyValue) -> Self {
        let token = head.value[..].try_into().unwrap_or_default();
        Self { revision: head.mod_revision, version: head.version, token }
    }
}
