//! Limits the open connections to backends, so that a few users cannot take all.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// Flow control does not limit them, and one HTTP/2 connection can ask for hundreds.
const STREAMS_MAX: usize = 4096;
/// A user may hold this many streams for each that is free: alone, three quarters of all.
const HELD_PER_FREE: usize = 3;

#[derive(Default)]
pub(super) struct StreamLimit(Arc<Mutex<Held>>);

#[derive(Default)]
struct Held {
    all: usize,
    /// Users without streams have no entry.
    by_user: BTreeMap<String, usize>,
}

/// The right to one stream, released on drop.
pub(super) struct Permit {
    held: Arc<Mutex<Held>>,
    user: String,
}

impl StreamLimit {
    pub(super) fn take(&self, user: &str) -> Option<Permit> {
        let mut held = self.0.lock();
        let own = held.by_user.get(user).copied().unwrap_or_default();
        if own >= HELD_PER_FREE * (STREAMS_MAX - held.all) {
            return None;
        }
        held.all += 1;
        held.by_user.insert(user.to_owned(), own + 1);
        Some(Permit { held: Arc::clone(&self.0), user: user.to_owned() })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut held = self.held.lock();
        held.all -= 1;
        match held.by_user.get_mut(&self.user) {
            Some(own) if *own > 1 => *own -= 1,
            _ => _ = held.by_user.remove(&self.user),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_user_leaves_a_quarter_of_what_was_free() {
        let limit = StreamLimit::default();
        let all_of = |user| Vec::from_iter(std::iter::from_fn(|| limit.take(user)));
        let mut held = ["a", "b", "c", "d", "e", "f", "g", "h"].map(all_of);
        assert_eq!(held.each_ref().map(Vec::len), [3072, 768, 192, 48, 12, 3, 1, 0]);
        held[0].pop();
        assert!(limit.take("a").is_none() && limit.take("h").is_some());
        drop(held);
        assert!(limit.0.lock().by_user.is_empty());
        assert_eq!(all_of("h").len(), 3072);
    }
}
