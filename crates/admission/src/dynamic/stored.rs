//! Caches the value that is built from each stored object, so that a reload parses only the changed
//! objects.

use std::sync::Arc;

use registry::catalog::Served;
use registry::objects::ObjectEntry;
use serde_json::Value;

use super::GROUP;

/// The objects of one resource, each with the value built from it, sorted by name.
#[derive(Debug)]
pub(super) struct ParsedObjects<T>(Vec<(ObjectEntry, Arc<T>)>);

impl<T> Default for ParsedObjects<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> ParsedObjects<T> {
    /// Builds the list for the currently cached objects, reusing the values of unchanged ones. Sets
    /// `has_dropped` if an earlier object was changed or deleted.
    pub(super) fn reloaded(
        &self,
        (served, plural): (&Served, &str),
        has_dropped: &mut bool,
        build: impl Fn(&Value) -> T,
    ) -> Self {
        let Some(store) = served.stores.find(GROUP, plural) else { return Self::default() };
        let mut before = self.0.iter().peekable();
        let mut now = Vec::new();
        for entry in store.cache.peek_list().entries.iter() {
            let is_same = |(known, _): &&(ObjectEntry, _)| Arc::ptr_eq(known, entry);
            while before.next_if(|it| it.0.key <= entry.key && !is_same(it)).is_some() {
                *has_dropped = true;
            }
            let built = match before.next_if(is_same) {
                Some((_, built)) => Arc::clone(built),
                None => Arc::new(build(&entry.object.value(&store.resource))),
            };
            now.push((Arc::clone(entry), built));
        }
        *has_dropped |= before.next().is_some();
        Self(now)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<T>> {
        self.0.iter().map(|(_, built)| built)
    }
}
