//! Finding items of lists: by key or, in lists of scalars, by value. Lists may have as many items as
//! a body has room for.

use std::collections::BTreeMap;

use serde_json::Value;

/// What an item is told apart by; `None` if it lacks its key.
pub(super) type Identity = Option<String>;

/// That of an item in a list with that key, or of scalars.
pub(super) fn identity(item: &Value, key: Option<&str>) -> Identity {
    match key {
        Some(key) => item.get(key).map(Value::to_string),
        None => Some(item.to_string()),
    }
}

/// Where the items of a list stand; of those that come twice, where the first does.
pub(super) struct Places<'k> {
    key: Option<&'k str>,
    places: BTreeMap<Identity, usize>,
}

impl<'k> Places<'k> {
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
