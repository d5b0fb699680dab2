//! Assumptions about client behaviour that an audit log neither confirms nor rules out.

use super::pace::{PACE_CANDIDATES, Pace};
use crate::text::{count_with_noun, format_seconds};
use crate::trace::SECOND;

/// One set of assumptions about pacing, retries and timeouts, applied to all clients. The default
/// is the likeliest set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::simulate) struct ClientAssumptions {
    /// The index of the `Pace` candidate to use for each client; 0 is the most likely. The special
    /// value [`PACE_CANDIDATES`] means that clients send only the calls in the log.
    pub(super) pace: usize,
    /// If it is unknown whether a client retries (`RetryPolicy::Unknown`), the default guess is
    /// that it does only if it is a worker pool. This flag inverts that guess. With
    /// `Pace::LoggedWork`, it also assumes retries for a client that resends most rejected calls on
    /// its own schedule.
    pub(super) inverts_retry_guess: bool,
    /// Assume that foreground clients have the shortest timeout that is consistent with the log.
    pub(super) uses_shortest_timeout: bool,
}

impl ClientAssumptions {
    /// Counts the assumptions in which `self` and `other` differ.
    pub(in crate::simulate) fn count_differences(self, other: Self) -> usize {
        usize::from(self.pace != other.pace)
            + usize::from(self.inverts_retry_guess != other.inverts_retry_guess)
            + usize::from(self.uses_shortest_timeout != other.uses_shortest_timeout)
    }

    /// Returns one set of assumptions for each non-default value of `pace`. All other fields keep
    /// their defaults.
    pub(super) fn with_each_alternative_pace() -> impl Iterator<Item = Self> {
        (1..=PACE_CANDIDATES).rev().map(|pace| Self { pace, ..Self::default() })
    }
}

/// How one client behaves under one set of assumptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClientBehaviour {
    pub(super) pace: Pace,
    /// A rejected request is retried for at most this many microseconds. 0 disables retries.
    pub(super) retry_window: u64,
    /// The client-side timeout in microseconds, after which a queued request is cancelled.
    pub(super) timeout: Option<u64>,
}

impl ClientBehaviour {
    /// Describes how this behaviour differs from `other`, as a phrase such as "has 4 workers and
    /// retries". The phrase also mentions retries if they differ from the default behaviour,
    /// `likely`.
    pub(super) fn describe_difference_from(self, other: Self, likely: Self) -> String {
        let mut phrases = Vec::new();
        if self.pace != other.pace {
            phrases.push(match (self.pace, other.pace) {
                (Pace::Open, _) => "sends on a schedule".to_owned(),
                (Pace::Pool(workers, _), Pace::Pool(..)) => {
                    format!("has {}", count_with_noun(workers as u64, "worker"))
                }
                (Pace::Pool(..), Pace::Capped(_) | Pace::LoggedWork(..)) => {
                    "always has more work".to_owned()
                }
                (Pace::LoggedWork(..), Pace::Pool(..) | Pace::Capped(_)) => {
                    "had no more work than it sent".to_owned()
                }
                (Pace::Pool(workers, _), Pace::Open) => {
                    format!(
                        "has only {} with endless work",
                        count_with_noun(workers as u64, "worker")
                    )
                }
                (Pace::Capped(workers) | Pace::LoggedWork(workers, _), _) => {
                    format!("has only {}", count_with_noun(workers as u64, "worker"))
                }
            });
        }

        if self.retry_window != other.retry_window || self.retry_window != likely.retry_window {
            phrases
                .push(if self.retry_window > 0 { "retries" } else { "does not retry" }.to_owned());
        }

        if self.timeout != other.timeout {
            phrases.push(match self.timeout {
                Some(micros) => {
                    format!("gives up after {}", format_seconds(micros as f64 / SECOND as f64))
                }
                None => "waits as long as it takes".to_owned(),
            });
        }

        phrases.join(" and ")
    }
}
