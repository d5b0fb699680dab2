//! Decides when the simulated scheduler retries the pending pods. A *round* is one scheduling
//! attempt for each of them.

use std::time::Duration;

use simulation::scheduler::{Offer, Round};
use simulation::{Cluster, Id};
use tokio::time::Instant;

use crate::runtime::pause::pause_after;

/// The longest pause after a round, per unscheduled pod. Without a pause, every pod that ends would
/// cause work for every pending pod. The limit keeps the pause short if there are few pods and the
/// round was slow only because the machine is busy.
const PAUSE_PER_POD_MAX: Duration = Duration::from_micros(200);

#[derive(Default)]
pub(super) struct Rounds {
    /// Whether a change since the start of the last round may have made a pending pod schedulable.
    pub(super) is_wanted: bool,
    round: Round,
    /// The time spent on the current round so far.
    took: Duration,
    /// The longest pause after the current round.
    pause_max: Duration,
    pause_end: Option<Instant>,
}

impl Rounds {
    /// When to call [`Self::advance`], or `None` if no round is running or wanted.
    pub(super) fn due(&self, now: Instant) -> Option<Instant> {
        (self.is_wanted || !self.round.is_over()).then(|| self.pause_end.unwrap_or(now))
    }

    /// Starts or continues a round if one is due, and works on it for about `time`. Pods for which
    /// `take_part` returns false are skipped.
    pub(super) fn advance(
        &mut self,
        cluster: &mut Cluster,
        time: Duration,
        take_part: impl Fn(&Id) -> bool,
    ) -> Vec<(Id, Offer)> {
        let begun = Instant::now();
        let mut offers = Vec::new();
        if self.due(begun).is_none_or(|due| begun < due) {
            return offers;
        }

        if self.round.is_over() {
            let pods = u32::try_from(cluster.unscheduled_count()).unwrap_or(u32::MAX);
            *self = Self {
                round: Round::new(cluster),
                pause_max: PAUSE_PER_POD_MAX * pods,
                ..Self::default()
            };
        }

        while begun.elapsed() < time
            && let Some(id) = self.round.next_pod()
        {
            if take_part(&id) {
                let offer = self.round.offer(cluster, &id);
                offers.push((id, offer));
            }
        }

        self.took += begun.elapsed();
        if self.round.is_over() {
            let pause = pause_after(self.took).min(self.pause_max);
            self.pause_end = Some(Instant::now() + pause);
        }
        offers
    }
}
