//! The ways to fill in what a log leaves open about its clients.

use super::pace::{PACES, Pace};
use crate::text::{counted, seconds};
use crate::trace::SECOND;

/// One answer to each open question, for all clients at once. The default is the likeliest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::simulate) struct LogReading {
    /// An index into each client's candidate paces. The value [`PACES`] selects only the logged
    /// work.
    pub(super) pace: usize,
    /// Inverts the guess whether a client retries, where the log leaves that open.
    pub(super) swaps_retries: bool,
    /// Clients give up as early as the log allows.
    pub(super) gives_up: bool,
}

impl LogReading {
    /// How many questions the two readings answer differently.
    pub(in crate::simulate) fn distance(self, other: Self) -> usize {
        usize::from(self.pace != other.pace)
            + usize::from(self.swaps_retries != other.swaps_retries)
            + usize::from(self.gives_up != other.gives_up)
    }

    /// The readings that differ from the likeliest only in their pace.
    pub(super) fn other_paces() -> impl Iterator<Item = Self> {
        (1..=PACES).rev().map(|pace| Self { pace, ..Self::default() })
    }
}

/// What one client does in one reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ClientBehaviour {
    pub(super) pace: Pace,
    /// For how long a request is retried; 0 for no retries.
    pub(super) patience: u64,
    /// How long a request stays in a queue.
    pub(super) timeout: Option<u64>,
}

impl ClientBehaviour {
    /// Completes "if the client ..." with what differs from `other`. Also mentions retries if they
    /// differ from `likely`.
    pub(super) fn in_contrast_to(self, other: Self, likely: Self) -> String {
        let mut phrases = Vec::new();
        if self.pace != other.pace {
            phrases.push(match (self.pace, other.pace) {
                (Pace::Open, _) => "sends on a schedule".to_owned(),
                (Pace::Pool(workers, _), Pace::Pool(..)) => {
                    format!("has {}", counted(workers as u64, "worker"))
                }
                (Pace::Pool(..), Pace::Capped(_) | Pace::LoggedWork(..)) => {
                    "always has more work".to_owned()
                }
                (Pace::LoggedWork(..), Pace::Pool(..) | Pace::Capped(_)) => {
                    "had no more work than it sent".to_owned()
                }
                (Pace::Pool(workers, _), Pace::Open) => {
                    format!("has only {} with endless work", counted(workers as u64, "worker"))
                }
                (Pace::Capped(workers) | Pace::LoggedWork(workers, _), _) => {
                    format!("has only {}", counted(workers as u64, "worker"))
                }
            });
        }
        if self.patience != other.patience || self.patience != likely.patience {
            phrases.push(if self.patience > 0 { "retries" } else { "does not retry" }.to_owned());
        }
        if self.timeout != other.timeout {
            phrases.push(match self.timeout {
                Some(micros) => {
                    format!("gives up after {}", seconds(micros as f64 / SECOND as f64))
                }
                None => "waits as long as it takes".to_owned(),
            });
        }
        phrases.join(" and ")
    }
}
