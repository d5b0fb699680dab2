//! Indexes from attribute values to object keys.
//!
//! An index is built when a list first needs it, so writes update only the indexes that lists have
//! used.
//!
//! Contention: a request that needs a new index waits while another request builds an index of the
//! same cache. Writes and other lists are not blocked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tuning::Tunable;

use super::Entry;
use super::filter::{Attribute, AttributeReader, Filter};
use super::history::PastEvent;
use crate::backend::{EventKind, Key};

/// The maximum number of label indexes per cache. A limit is needed because clients can select by
/// any label key. Once it is reached, a list that selects only by unindexed labels scans all
/// objects under its prefix.
pub(super) const LABEL_INDEXES_MAX: Tunable = Tunable::new(16);

static NO_KEYS: BTreeSet<Key> = BTreeSet::new();

#[derive(Debug)]
pub(super) struct AttributeIndexes<T>(BTreeMap<Attribute, AttributeIndex<T>>);

#[derive(Debug)]
pub(super) struct AttributeIndex<T> {
    read: AttributeReader<T>,
    keys: BTreeMap<Box<str>, BTreeSet<Key>>,
}

impl<T> Default for AttributeIndexes<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> AttributeIndexes<T> {
    /// Updates the indexes for a change of the object at `key`.
    pub(super) fn update(&mut self, key: &Key, before: Option<&T>, after: Option<&T>) {
        for (attribute, index) in &mut self.0 {
            index.update(attribute, key, before, after);
        }
    }

    /// Looks up each of the filter's conditions in its index, and returns the smallest set of keys
    /// found. Returns `None` if none of the conditions has an index.
    pub(super) fn candidates(&self, filter: &Filter) -> Option<&BTreeSet<Key>> {
        let sets = filter.values.iter().filter_map(|(attribute, value)| {
            Some(self.0.get(attribute)?.keys.get(value.as_str()).unwrap_or(&NO_KEYS))
        });
        sets.min_by_key(|keys| keys.len())
    }

    /// Whether `attribute` has no index yet, and adding one would stay within `LABEL_INDEXES_MAX`.
    pub(super) fn can_add_index(&self, attribute: &Attribute) -> bool {
        let is_label = |attribute: &&Attribute| matches!(attribute, Attribute::Label(_));
        !self.0.contains_key(attribute)
            && (!is_label(&attribute)
                || self.0.keys().filter(is_label).count() < LABEL_INDEXES_MAX.get())
    }

    pub(super) fn add(&mut self, attribute: &Attribute, index: AttributeIndex<T>) {
        self.0.insert(attribute.clone(), index);
    }
}

impl<T> AttributeIndex<T> {
    pub(super) fn build(
        attribute: &Attribute,
        read: AttributeReader<T>,
        objects: &[Arc<Entry<T>>],
    ) -> Self {
        let mut index = Self { read, keys: BTreeMap::new() };
        for entry in objects {
            index.update(attribute, &entry.key, None, Some(&entry.object));
        }
        index
    }

    /// Applies an event that happened while the index was built.
    pub(super) fn replay(&mut self, attribute: &Attribute, event: &PastEvent<T>) {
        let after = (event.kind == EventKind::Put).then_some(&event.current);
        let [before, after] = [event.previous.as_ref(), after]
            .map(|version| version?.attribute(attribute, self.read));
        self.move_key(event.key(), before, after);
    }

    fn update(&mut self, attribute: &Attribute, key: &Key, before: Option<&T>, after: Option<&T>) {
        let [before, after] = [before, after].map(|object| (self.read)(object?, attribute));
        self.move_key(key, before, after);
    }

    fn move_key(&mut self, key: &Key, before: Option<&str>, after: Option<&str>) {
        if before != after {
            before.into_iter().for_each(|value| self.remove(value, key));
            after.into_iter().for_each(|value| self.insert(value, key));
        }
    }

    fn insert(&mut self, value: &str, key: &Key) {
        match self.keys.get_mut(value) {
            Some(keys) => drop(keys.insert(key.clone())),
            None => drop(self.keys.insert(value.into(), BTreeSet::from([key.clone()]))),
        }
    }

    fn remove(&mut self, value: &str, key: &Key) {
        if self.keys.get_mut(value).is_some_and(|keys| keys.remove(key) && keys.is_empty()) {
            self.keys.remove(value);
        }
    }
}
