//! The concurrency limits of a priority level before borrowing.

use super::level::{LevelKind, LevelSpec};

/// In a priority level with queues, a single request may use at most this fraction of the level's
/// nominal seats, rounded up.
const MAX_SEATS_FRACTION: f64 = 0.15;

/// A level's limits, in seats.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Limits {
    /// The level's share of the server's seats (upstream: NominalCL).
    pub nominal: u64,
    /// The limit when the level has lent all its lendable seats (upstream: MinCL).
    pub min: u64,
    /// The limit when the level has borrowed as much as it may (upstream: MaxCL).
    pub max: u64,
}

/// Returns the sum of `nominalConcurrencyShares` over all given levels.
#[must_use]
pub fn share_sum<'a>(specs: impl IntoIterator<Item = &'a LevelSpec>) -> u64 {
    specs.into_iter().map(|spec| u64::from(spec.nominal_concurrency_shares)).sum()
}

impl Limits {
    /// Computes a level's limits, as kube-apiserver's `finishQueueSetReconfigsLocked` does.
    /// `share_sum` is the sum of all levels' shares.
    #[must_use]
    pub fn of(spec: &LevelSpec, server_concurrency_limit: u64, share_sum: u64) -> Self {
        let shares = f64::from(spec.nominal_concurrency_shares);
        let nominal = server_concurrency_limit as f64 * shares / share_sum.max(1) as f64;
        let nominal = nominal.ceil() as u64;
        let borrowing = match spec.kind {
            LevelKind::Limited { borrowing_limit_percent: Some(percent), .. } => {
                percent_of(nominal, percent)
            }
            LevelKind::Limited { borrowing_limit_percent: None, .. } | LevelKind::Exempt => {
                server_concurrency_limit
            }
        };
        let lendable = percent_of(nominal, spec.lendable_percent);
        Self { nominal, min: nominal.saturating_sub(lendable), max: nominal + borrowing }
    }

    /// Returns the maximum number of seats for a single request in this level. Returns `None` if
    /// the level has no queues.
    #[must_use]
    pub fn max_seats(&self, spec: &LevelSpec) -> Option<u64> {
        spec.queuing().map(|queuing| max_seats(self.nominal, queuing.dealer.hand_size()))
    }
}

fn max_seats(nominal: u64, hand_size: u32) -> u64 {
    let fraction = (MAX_SEATS_FRACTION * nominal as f64).ceil() as u64;
    fraction.min(nominal / u64::from(hand_size)).max(1)
}

fn percent_of(seats: u64, percent: u32) -> u64 {
    (seats as f64 * f64::from(percent) / 100.0).round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::load_test_vectors;

    #[test]
    fn max_seats_per_request_match_upstream() {
        for case in load_test_vectors("limits")["maxSeats"].as_array().unwrap() {
            let hand_size = u32::try_from(case["handSize"].as_u64().unwrap()).unwrap();
            let seats = max_seats(case["nominalCL"].as_u64().unwrap(), hand_size);
            assert_eq!(Some(seats), case["maxSeats"].as_u64(), "{case}");
        }
    }
}
