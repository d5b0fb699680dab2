//! Tracks the age of revisions. The caller supplies the time.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::backend::Revision;

/// How long a superseded revision stays readable and watchable even if it is compacted, as in
/// Kubernetes. The size limits of a cache's history can shorten this time.
pub const FRESH_FOR: Duration = Duration::from_secs(75);

/// The resolution of the timeline.
const BUCKET: Duration = Duration::from_secs(1);

/// When the store reached its recent revisions, to the second.
#[derive(Debug)]
pub(super) struct RevisionTimeline {
    /// The newest revision that is older than [`FRESH_FOR`].
    stale: Revision,
    /// One entry for each second in which the store changed: the start of that second, and the last
    /// revision written in it.
    buckets: VecDeque<(Instant, Revision)>,
}

impl RevisionTimeline {
    /// Creates an empty timeline. Revisions up to `stale` have an unknown age and count as old.
    pub(super) fn new(stale: Revision) -> Self {
        Self { stale, buckets: VecDeque::new() }
    }

    /// Records that a revision was reached.
    pub(super) fn record_revision(&mut self, now: Instant, revision: Revision) {
        match self.buckets.back_mut() {
            Some((start, last)) if now.saturating_duration_since(*start) < BUCKET => {
                *last = revision;
            }
            _ => self.buckets.push_back((now, revision)),
        }
        self.fresh_since(now);
    }

    /// Returns the revision that was current [`FRESH_FOR`] ago, rounded down to a whole bucket.
    /// History older than this revision may be discarded.
    pub(super) fn fresh_since(&mut self, now: Instant) -> Revision {
        while let Some((start, last)) = self.buckets.front()
            && now.saturating_duration_since(*start) >= FRESH_FOR + BUCKET
        {
            self.stale = *last;
            self.buckets.pop_front();
        }
        self.stale
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An arbitrary start time; the tests use only offsets from it.
    fn start() -> Instant {
        tokio::time::Instant::now().into_std()
    }

    #[test]
    fn a_revision_counts_as_recent_for_75_seconds_after_it_is_superseded() {
        let start = start();
        let mut timeline = RevisionTimeline::new(Revision(1));
        timeline.record_revision(start, Revision(2));
        timeline.record_revision(start + Duration::from_secs(10), Revision(3));
        assert_eq!(timeline.fresh_since(start + Duration::from_secs(75)), Revision(1));
        assert_eq!(timeline.fresh_since(start + Duration::from_secs(76)), Revision(2));
        assert_eq!(timeline.fresh_since(start + Duration::from_secs(85)), Revision(2));
        assert_eq!(timeline.fresh_since(start + Duration::from_secs(86)), Revision(3));
        assert_eq!(timeline.fresh_since(start + Duration::from_secs(999)), Revision(3));
    }

    #[test]
    fn the_timeline_is_bounded() {
        let start = start();
        let mut timeline = RevisionTimeline::new(Revision(1));
        for number in 0..200_000u64 {
            timeline.record_revision(start + Duration::from_millis(number), Revision(2 + number));
        }
        assert!(timeline.buckets.len() <= 77, "{}", timeline.buckets.len());
        let now = start + Duration::from_secs(200);
        let fresh_since = timeline.fresh_since(now).0;
        assert!((123_000..=125_001).contains(&fresh_since), "{fresh_since}");
    }
}
