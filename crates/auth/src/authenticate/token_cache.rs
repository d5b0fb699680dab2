//! Caches successful token authentications for ten seconds, as kube-apiserver does.
//!
//! This avoids verifying a signature for every request. In return, the token of a deleted service
//! account stays valid for up to ten more seconds.
//!
//! Contention: each cache of tokens, JWT claims or webhook decisions is locked for one lookup, or
//! to remove the expired entries among at most a few thousand.

use sha2::{Digest as _, Sha256};

use super::recent::{Key, RecentValues};
use super::token::Known;

/// A cache of authenticated tokens, keyed by hash.
#[derive(Debug, Default)]
pub struct TokenCache {
    entries: RecentValues<Known>,
}

impl TokenCache {
    pub(super) fn get(&self, token: &str, audiences: &[String], now: i64) -> Option<Known> {
        self.entries.get(&key(token, audiences), now)
    }

    pub(super) fn put(&self, token: &str, audiences: &[String], found: &Known, now: i64) {
        self.entries.put(key(token, audiences), found.clone(), now);
    }
}

/// Hashes the token and audiences, each with its length so that different lists cannot collide.
fn key(token: &str, audiences: &[String]) -> Key {
    let mut context = Sha256::new();
    for text in std::iter::once(token).chain(audiences.iter().map(String::as_str)) {
        context.update(text.len().to_be_bytes());
        context.update(text.as_bytes());
    }
    context.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::super::token::TokenUser;
    use super::*;
    use crate::user::User;

    fn alice() -> Known {
        TokenUser::without_audiences(User::new("alice")).into()
    }

    #[test]
    fn valid_tokens_are_cached_for_ten_seconds() {
        let cache = TokenCache::default();
        cache.put("t", &[], &alice(), 100);
        assert_eq!(cache.get("t", &[], 109), Some(alice()));
        assert_eq!(cache.get("t", &[], 110), None);
        assert_eq!(cache.get("u", &[], 100), None);
    }

    #[test]
    fn audiences_are_part_of_the_cache_key() {
        let cache = TokenCache::default();
        let ab = ["ab".to_owned()];
        let a_b = ["a".to_owned(), "b".to_owned()];
        cache.put("t", &ab, &alice(), 100);
        assert_eq!(cache.get("t", &a_b, 100), None);
        assert_eq!(cache.get("t", &ab, 100), Some(alice()));
    }
}
