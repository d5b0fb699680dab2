//! Remembers when recent revisions were committed. The caller supplies the current time.

use std::collections::VecDeque;
use std::time::Duration;

use settings::config::Lag;
use storage::Revision;
use tokio::time::Instant;

/// The precision of the recorded commit times. Rounding them up lets nearby commits share one
/// entry, which bounds memory use.
const RESOLUTION: Duration = Duration::from_millis(1);

/// The commit times of the revisions that are at most [`Lag::MAX`] old.
pub(super) struct CommitTimes {
    /// Revisions up to this one were committed too long ago to need any delay.
    old: Revision,
    /// An entry `(revision, time)` means that all revisions up to `revision` were committed by
    /// `time`. Both values ascend.
    recent: VecDeque<(Revision, Instant)>,
}

impl CommitTimes {
    /// Creates an empty history, in which revisions up to `old` need no delay.
    pub(super) fn after(old: Revision) -> Self {
        Self { old, recent: VecDeque::new() }
    }

    /// Records that `revision` was committed by `now`, unless it already has a time. Also drops
    /// expired entries.
    pub(super) fn record_commit(&mut self, revision: Revision, now: Instant) {
        match self.recent.back_mut() {
            _ if revision <= self.old => {}
            Some((last, _)) if revision <= *last => {}
            Some((last, time)) if now <= *time => *last = revision,
            _ => self.recent.push_back((revision, now + RESOLUTION)),
        }
        while let Some(&(revision, time)) = self.recent.front()
            && time + Lag::MAX <= now
        {
            self.old = revision;
            self.recent.pop_front();
        }
    }

    /// When a revision was committed; `None` if it is too old to need any delay.
    pub(super) fn time_of(&mut self, revision: Revision, now: Instant) -> Option<Instant> {
        // Record the revision first, because a watch may see it before the background task that
        // records commit times does.
        self.record_commit(revision, now);
        if revision <= self.old {
            return None;
        }
        let at = self.recent.partition_point(|(last, _)| *last < revision);
        self.recent.get(at).map(|(_, time)| *time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commit_times_are_only_rounded_up_and_the_number_of_entries_is_bounded() {
        let start = Instant::now();
        let step = Duration::from_micros(100);
        let mut commits = CommitTimes::after(Revision(0));
        for number in 1..=300_000 {
            commits.record_commit(Revision(number.into()), start + step * number);
        }
        assert!(commits.recent.len() <= 10_001, "{}", commits.recent.len());
        let now = start + step * 300_000;
        for number in 200_001..=300_000 {
            let time = commits.time_of(Revision(number.into()), now).unwrap();
            let committed = start + step * number;
            assert!((committed..=committed + RESOLUTION).contains(&time), "{number}");
        }
        assert_eq!(commits.time_of(Revision(199_000), now), None);
    }

    #[test]
    fn the_first_observation_of_a_revision_sets_its_commit_time() {
        let start = Instant::now();
        let mut commits = CommitTimes::after(Revision(1));
        let first = commits.time_of(Revision(3), start);
        let later = start + Duration::from_secs(1);
        commits.record_commit(Revision(2), later);
        commits.record_commit(Revision(3), later);
        assert_eq!(first, Some(start + RESOLUTION));
        assert_eq!([2, 3].map(|number| commits.time_of(Revision(number), later)), [first; 2]);
        assert_eq!(commits.time_of(Revision(1), later), None);
    }
}
