//! Decides when the waiting pods are offered the room that has become free.

use std::time::Duration;

use simulation::internal::{Offer, Round, unscheduled_count};
use simulation::{Cluster, Id};
use tokio::time::Instant;

use crate::pause::pause_after;

/// A round is followed by a pause, or each pod that ends would cost work for each that waits. This
/// bounds the pause for each pod without a node, so that a few cause no delay on a busy machine.
const PAUSE_PER_POD_MAX: Duration = Duration::from_micros(200);

#[derive(Default)]
pub(super) struct Rounds {
    /// Whether a waiting pod may fit, by a change since the last round began.
    pub(super) is_wanted: bool,
    round: Round,
    /// The time that this round has taken, and the longest pause after it.
    took: Duration,
    pause_max: Duration,
    pause_end: Option<Instant>,
}

impl Rounds {
    /// When to call [`Self::advance`]; `None` if all free room has been offered.
    pub(super) fn due(&self, now: Instant) -> Option<Instant> {
        (self.is_wanted || !self.round.is_over()).then(|| self.pause_end.unwrap_or(now))
    }

    /// Makes offers for about so much `time`, to the pods that `take_part`.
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
            let pods = u32::try_from(unscheduled_count(cluster)).unwrap_or(u32::MAX);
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
