//! Indexes from attribute values to object keys.
//!
//! An index is built when a list first needs it, so writes pay only for those that are used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Entry;
use super::filter::{Attribute, Filter, Read};
use crate::backend::Key;

/// The maximum number of label indexes, since clients choose the label keys. Others are scanned.
pub(super) const LABEL_INDEXES_MAX: usize = 16;

static NO_KEYS: BTreeSet<Key> = BTreeSet::new();

#[derive(Debug)]
pub(super) struct Indexes<T>(BTreeMap<Attribute, Index<T>>);

#[derive(Debug)]
struct Index<T> {
    read: Read<T>,
    keys: BTreeMap<Box<str>, BTreeSet<Key>>,
}

impl<T> Default for Indexes<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> Indexes<T> {
    /// Updates the indexes for a change of the object at `key`.
    pub(super) fn update(&mut self, key: &Key, before: Option<&T>, after: Option<&T>) {
        for (attribute, index) in &mut self.0 {
            let [before, after] = [before, after].map(|object| (index.read)(object?, attribute));
            if before != after {
                before.into_iter().for_each(|value| index.remove(value, key));
                after.into_iter().for_each(|value| index.insert(value, key));
            }
        }
    }

    /// The smallest indexed set of keys that contains every match; `None` if no index applies.
    pub(super) fn candidates(
        &mut self,
        filter: &Filter,
        read: Read<T>,
        objects: &BTreeMap<Key, Arc<Entry<T>>>,
    ) -> Option<&BTreeSet<Key>> {
        for (attribute, _) in &filter.values {
            if !self.0.contains_key(attribute) && self.has_room_for(attribute) {
                self.0.insert(attribute.clone(), Index::build(attribute, read, objects));
            }
        }
        let sets = filter.values.iter().filter_map(|(attribute, value)| {
            Some(self.0.get(attribute)?.keys.get(value.as_str()).unwrap_or(&NO_KEYS))
        });
        sets.min_by_key(|keys| keys.len())
    }

    /// Whether each attribute of the filter has its index already.
    pub(super) fn covers(&self, filter: &Filter) -> bool {
        filter.values.iter().all(|(attribute, _)| self.0.contains_key(attribute))
    }

    fn has_room_for(&self, attribute: &Attribute) -> bool {
        let is_label = |attribute: &&Attribute| matches!(attribute, Attribute::Label(_));
        !is_label(&attribute) || self.0.keys().filter(is_label).count() < LABEL_INDEXES_MAX
    }
}

impl<T> Index<T> {
    fn build(attribute: &Attribute, read: Read<T>, objects: &BTreeMap<Key, Arc<Entry<T>>>) -> Self {
        let mut index = Self { read, keys: BTreeMap::new() };
        for (key, entry) in objects {
            if let Some(value) = read(&entry.object, attribute) {
                index.insert(value, key);
            }
        }
        index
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
