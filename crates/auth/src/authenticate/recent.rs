//! A bounded cache whose entries last ten seconds, for authenticated tokens and distributed claims.
//!
//! An entry expires as soon as the wall clock or the monotonic clock says so. Neither is enough
//! alone: the wall clock can step back, and the monotonic clock stops while the machine sleeps.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const TTL: Duration = Duration::from_secs(10);
const ENTRIES_MAX: usize = 4096;

/// The hash of a token.
pub(super) type Key = [u8; 32];

/// The values that were stored in the last ten seconds. Each `now` argument is in Unix seconds.
#[derive(Debug)]
pub(super) struct RecentValues<T>(Mutex<BTreeMap<Key, Entry<T>>>);

#[derive(Debug)]
struct Entry<T> {
    value: T,
    stored: Instant,
    expires_unix_seconds: i64,
}

impl<T> Entry<T> {
    fn is_current(&self, now: i64) -> bool {
        now < self.expires_unix_seconds && self.stored.elapsed() < TTL
    }
}

impl<T> Default for RecentValues<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> RecentValues<T> {
    pub(super) fn get(&self, key: &Key, now: i64) -> Option<T> {
        let mut entries = self.0.lock();
        let entry = entries.get(key)?;
        if entry.is_current(now) {
            return Some(entry.value.clone());
        }

        // Remove the expired entry, or a wall clock that steps back could make it valid again.
        entries.remove(key);
        None
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "callers pass the wall time, which can step back"
    )]
    pub(super) fn put(&self, key: Key, value: T, now: i64) {
        let mut entries = self.0.lock();
        if entries.len() >= ENTRIES_MAX {
            entries.retain(|_, entry| entry.is_current(now));
        }
        if entries.len() >= ENTRIES_MAX {
            // Keys are hashes, so this evicts an arbitrary entry.
            entries.pop_first();
        }

        let expires_unix_seconds = now + TTL.as_secs().cast_signed();
        entries.insert(key, Entry { value, stored: Instant::now(), expires_unix_seconds });
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256};

    use super::*;

    const KEY: Key = [0; 32];

    #[test]
    fn an_entry_ends_when_either_clock_says_so() {
        for (passed, now, expected) in [
            (Duration::ZERO, 10_009, Some(())),
            (Duration::ZERO, 10_010, None),
            (TTL, 10_000, None),
            (TTL, 10_000 - 3600, None),
        ] {
            let recent = RecentValues::default();
            recent.put(KEY, (), 10_000);
            recent.0.lock().get_mut(&KEY).unwrap().stored -= passed;
            assert_eq!(recent.get(&KEY, now), expected, "{passed:?} {now}");
        }
    }

    #[test]
    fn an_entry_that_has_ended_stays_ended_if_the_clock_steps_back() {
        let recent = RecentValues::default();
        recent.put(KEY, (), 10_000);
        assert_eq!(recent.get(&KEY, 10_010), None);
        assert_eq!(recent.get(&KEY, 10_010 - 3600), None);
    }

    #[test]
    fn the_number_of_entries_is_bounded() {
        let recent = RecentValues::default();
        for index in 0..ENTRIES_MAX + 10 {
            recent.put(Sha256::digest(index.to_string()).into(), (), 100);
        }
        assert_eq!(recent.0.lock().len(), ENTRIES_MAX);
        recent.put(KEY, (), 200);
        assert_eq!(recent.0.lock().len(), 1);
    }
}
