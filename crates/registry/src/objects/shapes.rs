//! Caches the managedFields of recently created objects. The key is the field manager and the
//! object's *shape*: which fields and list items it has.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;
use tuning::Tunable;

const SHAPES_MAX: Tunable = Tunable::new(16);

/// The serialized `fieldsV1` of a new object, which has only one managedFields entry.
pub(crate) type FieldsText = Arc<[u8]>;

/// Caches the managedFields of new objects. Objects with the same manager, fields and list items
/// get the same managedFields, so those form the cache key. Each value is a pair: the managedFields
/// entries with `fieldsV1` left empty, and the serialized `fieldsV1`.
#[derive(Debug, Default)]
pub(crate) struct ManagedFieldsCache(Mutex<BTreeMap<Vec<u8>, (Value, FieldsText)>>);

impl ManagedFieldsCache {
    pub(crate) fn get(&self, shape: &[u8]) -> Option<(Value, FieldsText)> {
        self.0.lock().get(shape).cloned()
    }

    pub(crate) fn insert(&self, shape: Vec<u8>, entries: Value, text: FieldsText) {
        let mut shapes = self.0.lock();
        if shapes.len() >= SHAPES_MAX.get() {
            shapes.clear();
        }
        shapes.insert(shape, (entries, text));
    }
}
