//! Limits the number of open streams to backends such as kubelets, and keeps a few users from using
//! them all up.

use crate::connections::tally::{self, PermitCounter};

/// The maximum number of open streams. Flow control does not limit them, and a single HTTP/2
/// connection can open hundreds.
const STREAMS_MAX: usize = 4096;
/// A user may open another stream only while `held < HELD_PER_FREE * free`, where `held` is the
/// user's open streams and `free` is the remaining capacity. So one user can take at most three
/// quarters of `STREAMS_MAX`.
const HELD_PER_FREE: usize = 3;

#[derive(Default)]
pub(super) struct StreamLimit(PermitCounter<String>);

/// A permit for one open stream, released on drop.
pub(super) type StreamPermit = tally::CountedPermit<String>;

impl StreamLimit {
    pub(super) fn take(&self, user: &str) -> Option<StreamPermit> {
        self.0.take(user.to_owned(), |all, own| own < HELD_PER_FREE * (STREAMS_MAX - all))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_can_take_only_three_quarters_of_the_free_streams() {
        let limit = StreamLimit::default();
        let all_of = |user| Vec::from_iter(std::iter::from_fn(|| limit.take(user)));
        let mut held = ["a", "b", "c", "d", "e", "f", "g", "h"].map(all_of);
        assert_eq!(held.each_ref().map(Vec::len), [3072, 768, 192, 48, 12, 3, 1, 0]);
        held[0].pop();
        assert!(limit.take("a").is_none() && limit.take("h").is_some());
        drop(held);
        assert_eq!(limit.0.holders(), 0);
        assert_eq!(all_of("h").len(), 3072);
    }
}
