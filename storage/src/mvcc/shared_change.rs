//! A handle to a past change, which refers to the index's values instead of copying them.

use super::KeyVersion;
use crate::backend::{Event, EventKind, Key, KeyValue};

/// A change whose values are shared with the index. It takes little memory once the index has
/// turned them into diffs, and stays readable after the index is compacted.
#[derive(Debug)]
pub struct SharedChange {
    pub(super) key: Key,
    pub(super) current: KeyVersion,
    pub(super) previous: Option<KeyVersion>,
}

impl SharedChange {
    pub(crate) fn event(&self) -> Event {
        let previous = self.previous.as_ref().and_then(|version| version.to_key_value(&self.key));
        if let Some(current) = self.current.to_key_value(&self.key) {
            return Event { kind: EventKind::Put, current, previous };
        }
        let current = KeyValue {
            key: self.key.clone(),
            value: previous.as_ref().map(|last| last.value.clone()).unwrap_or_default(),
            created: self.current.created,
            modified: self.current.revision,
        };
        Event { kind: EventKind::Delete, current, previous }
    }
}
