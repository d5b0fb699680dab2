//! An index of list items by merge key or scalar value, to avoid quadratic time on large lists.

use std::collections::BTreeMap;

use serde_json::Value;

/// An item's merge key or scalar value, as JSON; `None` if it lacks its key.
pub(super) type ItemIdentity = Option<String>;

/// The identity of a list item. `key` is the merge key, or `None` for a list of scalars.
pub(super) fn identity(item: &Value, key: Option<&str>) -> ItemIdentity {
    match key {
        Some(key) => item.get(key).map(Value::to_string),
        None => Some(item.to_string()),
    }
}

/// Maps each item of a list to the index of its first occurrence.
pub(super) struct ItemIndex<'k> {
    key: Option<&'k str>,
    places: BTreeMap<ItemIdentity, usize>,
}

impl<'k> ItemIndex<'k> {
    pub(super) fn of(items: &[Value], key: Option<&'k str>) -> Self {
        let mut places = Self { key, places: BTreeMap::new() };
        for (place, item) in items.iter().enumerate() {
            places.add(item, place);
        }
        places
    }

    pub(super) fn add(&mut self, item: &Value, place: usize) {
        self.places.entry(identity(item, self.key)).or_insert(place);
    }

    pub(super) fn find(&self, item: &Value) -> Option<usize> {
        self.places.get(&identity(item, self.key)).copied()
    }
}
