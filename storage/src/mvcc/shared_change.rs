//! Handles to past versions and changes, which refer to the index's values instead of copying them.
//! With a handle, diffs can be computed and applied after the index is unlocked.

use super::KeyVersion;
use super::content::VersionValue;
use crate::backend::{Event, EventKind, Key, KeyValue, Revision};

/// A version of a key whose value is shared with the index.
#[derive(Debug, Clone)]
pub(crate) struct SharedVersion {
    pub(crate) key: Key,
    pub(crate) modified: Revision,
    pub(super) created: Revision,
    pub(super) value: VersionValue,
}

impl SharedVersion {
    /// The full size of the value.
    pub(crate) fn bytes(&self) -> usize {
        self.value.len()
    }

    /// Rebuilds the value, if it is stored as a diff.
    pub(crate) fn into_key_value(self) -> KeyValue {
        let Self { key, modified, created, value } = self;
        KeyValue { key, value: value.value(), created, modified }
    }
}

/// A change whose values are shared with the index. It takes little memory once the index has
/// turned them into diffs, and stays readable after the index is compacted.
#[derive(Debug)]
pub struct SharedChange {
    pub(super) key: Key,
    pub(super) current: KeyVersion,
    pub(super) previous: Option<KeyVersion>,
}

impl SharedChange {
    fn kind(&self) -> EventKind {
        if self.current.value.is_some() { EventKind::Put } else { EventKind::Delete }
    }

    /// The new version. For a deletion, it has the last value and the revision of the deletion.
    pub(crate) fn current(&self) -> SharedVersion {
        let value = self.values().next().cloned();
        SharedVersion {
            key: self.key.clone(),
            modified: self.current.revision,
            created: self.current.created,
            value: value.unwrap_or_else(|| VersionValue::new(bytes::Bytes::new())),
        }
    }

    pub(crate) fn previous(&self) -> Option<SharedVersion> {
        self.previous.as_ref()?.share(&self.key)
    }

    pub(crate) fn event(&self) -> Event {
        let previous = self.previous().map(SharedVersion::into_key_value);
        Event { kind: self.kind(), current: self.current().into_key_value(), previous }
    }

    /// The full size of the new or the previous value, whichever is larger.
    pub(crate) fn bytes(&self) -> usize {
        self.values().map(VersionValue::len).max().unwrap_or_default()
    }

    /// Whether the new or the previous value is encrypted or compressed.
    pub(crate) fn has_opaque_value(&self) -> bool {
        self.values().any(VersionValue::is_opaque)
    }

    /// Tries to store the value that an update has overwritten as a diff against the new value.
    pub(crate) fn replace_previous_with_diff(&self) {
        if let Some(current) = &self.current.value
            && let Some(KeyVersion { value: Some(previous), .. }) = &self.previous
        {
            previous.replace_with_diff(current);
        }
    }

    /// The new value and then the previous value, where they exist.
    fn values(&self) -> impl Iterator<Item = &VersionValue> {
        let previous = self.previous.as_ref().and_then(|version| version.value.as_ref());
        self.current.value.iter().chain(previous)
    }
}
