//! Finds the caches that a key belongs to, without scanning the caches of all resources.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Weak};

/// Caches by their key prefix. The references are weak, so that an unused cache is freed.
pub(super) struct CachesByPrefix<C: ?Sized>(BTreeMap<Box<[u8]>, Vec<Weak<C>>>);

impl<C: ?Sized> Default for CachesByPrefix<C> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<C: ?Sized> CachesByPrefix<C> {
    /// Adds a cache, and forgets those that have been freed.
    pub(super) fn add(&mut self, prefix: &str, cache: &Arc<C>) {
        self.0.retain(|_, caches| {
            caches.retain(|cache| cache.strong_count() > 0);
            !caches.is_empty()
        });
        self.0.entry(prefix.as_bytes().into()).or_default().push(Arc::downgrade(cache));
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Arc<C>> {
        self.0.values().flatten().filter_map(Weak::upgrade)
    }

    /// Returns every cache whose prefix matches `key`.
    pub(super) fn caches_for_key(&self, key: &str) -> impl Iterator<Item = Arc<C>> {
        let prefixes =
            std::iter::successors(self.longest_matching_prefix(key.as_bytes()), |(prefix, _)| {
                self.longest_matching_prefix(prefix.split_last()?.1)
            });
        prefixes.flat_map(|(_, caches)| caches).filter_map(Weak::upgrade)
    }

    /// Whether both keys belong to the same caches.
    pub(super) fn have_same_caches(&self, one: &str, other: &str) -> bool {
        let prefix =
            |key: &str| self.longest_matching_prefix(key.as_bytes()).map(|(prefix, _)| prefix);
        prefix(one) == prefix(other)
    }

    /// The longest prefix that the key begins with, and its caches.
    fn longest_matching_prefix(&self, mut key: &[u8]) -> Option<(&[u8], &[Weak<C>])> {
        loop {
            let mut up_to_key = self.0.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
            let (prefix, caches) = up_to_key.next_back()?;
            if key.starts_with(prefix) {
                return Some((prefix, caches));
            }
            // `prefix` does not match. Any match sorts before it, and so must be a prefix of both
            // `prefix` and `key`. Search again with the part that they have in common.
            key = &key[..prefix.iter().zip(key).take_while(|(a, b)| a == b).count()];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn lookup_returns_exactly_the_caches_whose_prefix_matches_the_key(
            prefixes in proptest::collection::vec("[ab/]{0,4}", 0..12),
            key in "[ab/]{0,6}",
        ) {
            let caches: Vec<_> = prefixes.into_iter().map(Arc::new).collect();
            let mut routes = CachesByPrefix::default();
            caches.iter().for_each(|cache| routes.add(cache, cache));
            let mut found: Vec<_> = routes.caches_for_key(&key).collect();
            let mut expected = caches.clone();
            expected.retain(|prefix| key.starts_with(prefix.as_str()));
            found.sort();
            expected.sort();
            proptest::prop_assert_eq!(found, expected);
        }
    }
}
