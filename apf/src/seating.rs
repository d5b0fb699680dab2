//! Divides the server's seats among the priority levels. Each level's nominal limit comes from its
//! `nominalConcurrencyShares`, and borrowing then adjusts the limit to the level's demand.
//! Upstream: `finishQueueSetReconfigsLocked`, `updateBorrowingLocked`.
//!
//! This module only computes limits. The caller reports each level's demand, and applies the
//! resulting [`Allotment::configuration`] to the level.

use std::collections::BTreeMap;

use crate::borrowing::{Borrower, adjust};
use crate::config::{LevelInUse, LevelKind, LevelSpec, Limits, share_sum};
use crate::integrator::SeatDemandStatistics;
use crate::queueset::{Configuration, Intake};

/// The current division of the server's seats among all priority levels.
#[derive(Debug, Clone)]
pub struct Seating {
    server_limit: u64,
    levels: BTreeMap<String, Allotment>,
}

/// One priority level's seat limits, and the demand that they were computed from.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Allotment {
    /// The level's parsed spec.
    pub spec: LevelSpec,
    /// The limits before borrowing.
    pub limits: Limits,
    /// The concurrency limit after borrowing (upstream: CurrentCL).
    pub current: u64,
    /// The seats that the level should get based on its demand, as of the last borrowing
    /// adjustment.
    pub target: f64,
    /// The seat demand at the last adjustment.
    pub demand: SeatDemandStatistics,
    /// The most seats that one request may get. As in kube-apiserver, the last value is kept if the
    /// level switches from `Queue` to `Reject`.
    pub max_seats: Option<u64>,
}

impl Seating {
    /// Starts with `server_limit` seats and no levels.
    #[must_use]
    pub const fn new(server_limit: u64) -> Self {
        Self { server_limit, levels: BTreeMap::new() }
    }

    /// The levels by name.
    #[must_use]
    pub const fn levels(&self) -> &BTreeMap<String, Allotment> {
        &self.levels
    }

    /// Returns the sum of all levels' nominal limits. Each limit is rounded up, so the sum can
    /// slightly exceed the server's limit.
    #[must_use]
    pub(crate) fn nominal_sum(&self) -> u64 {
        self.levels.values().map(|level| level.limits.nominal).sum()
    }

    /// Computes the limits of the levels in `in_use`, and forgets every other level. Call
    /// [`Self::adjust`] afterwards.
    pub fn configure(&mut self, in_use: &BTreeMap<String, LevelInUse>) {
        let share_sum = share_sum(in_use.values().map(|level| &level.spec));
        let levels = in_use.iter().map(|(name, LevelInUse { spec, .. })| {
            let limits = Limits::of(spec, self.server_limit, share_sum);
            let before = self.levels.get(name);
            let half_lent = limits.nominal - (limits.nominal - limits.min) / 2;
            let allotment = Allotment {
                spec: *spec,
                limits,
                current: before.map_or(half_lent, |before| before.current),
                target: 0.0,
                demand: SeatDemandStatistics::default(),
                max_seats: limits.max_seats(spec).or(before.and_then(|before| before.max_seats)),
            };
            (name.clone(), allotment)
        });
        self.levels = levels.collect();
    }

    /// Recomputes each level's limit from its demand, and returns the value of the `seat_fair_frac`
    /// metric. Calls `demand` once per level, in name order.
    pub fn adjust(&mut self, mut demand: impl FnMut(&str) -> SeatDemandStatistics) -> f64 {
        let borrowers = self.levels.iter().map(|(name, level)| Borrower {
            exempt: level.spec.is_exempt(),
            limits: level.limits,
            demand: demand(name),
            current: level.current,
        });
        let borrowers: Vec<Borrower> = borrowers.collect();
        let adjustment = adjust(self.nominal_sum(), &borrowers);
        let adjusted = adjustment.levels.iter().zip(&borrowers);
        for (level, (adjusted, borrower)) in self.levels.values_mut().zip(adjusted) {
            level.current = adjusted.current;
            level.target = adjusted.target;
            level.demand = borrower.demand;
        }
        adjustment.seat_fair_frac
    }
}

impl Allotment {
    /// The configuration of the level's queue set.
    #[must_use]
    pub fn configuration(&self) -> Configuration {
        let intake = match (self.spec.kind, self.spec.queuing()) {
            (LevelKind::Exempt, _) => Intake::Exempt,
            (LevelKind::Limited { .. }, None) => Intake::Reject,
            (LevelKind::Limited { .. }, Some(queuing)) => Intake::Queue {
                dealer: queuing.dealer,
                queue_length_limit: u64::from(queuing.queue_length_limit),
            },
        };
        Configuration { intake, concurrency_limit: self.current }
    }
}

#[cfg(test)]
mod tests;
