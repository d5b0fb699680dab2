//! Borrowing: periodically recomputes each priority level's concurrency limit from its seat demand.
//! Upstream: `updateBorrowingLocked`.
//!
//! kube-apiserver has two quirks here. First, when there are enough seats for every level's minimum
//! demand, it distributes all of the server's seats among the limited levels, even the seats that
//! the exempt level is using. We do the same (see `DISTRIBUTE_EXEMPT_SEATS`).
//!
//! Second, its `target_seats` metric for the exempt level shows the value of a different level. We
//! report the exempt level's own minimum demand instead.

use crate::allocation::{Item, allocate};
use crate::config::Limits;
use crate::integrator::SeatDemandStatistics;

/// If true, seats that the exempt level is using are still distributed to the limited levels,
/// provided that there are enough seats for every level's minimum demand. kube-apiserver behaves
/// this way, although its design says to subtract those seats first.
const DISTRIBUTE_EXEMPT_SEATS: bool = true;

/// The limits and seat demand of one priority level, from which its new limit is computed.
#[derive(Debug, Clone, Copy)]
pub struct Borrower {
    /// Whether the level is exempt.
    pub exempt: bool,
    /// The level's limits before borrowing.
    pub limits: Limits,
    /// The level's seat demand.
    pub demand: SeatDemandStatistics,
    /// The concurrency limit before this adjustment (upstream: CurrentCL).
    pub current: u64,
}

/// The new target and concurrency limit of one priority level after a borrowing adjustment.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct AdjustedLevel {
    /// The number of seats that the level should get, based on its recent demand.
    pub target: f64,
    /// The new concurrency limit (upstream: CurrentCL).
    pub current: u64,
}

/// The result of one borrowing adjustment.
#[derive(Debug, Clone, PartialEq)]
pub struct Adjustment {
    /// The result for each level, in input order.
    pub levels: Vec<AdjustedLevel>,
    /// Each limited level gets its target multiplied by this factor, within its bounds. The factor
    /// is 0 and is not applied if no seats are left after the levels' minimum demands, or if the
    /// allocation fails.
    pub seat_fair_frac: f64,
}

impl Borrower {
    /// The level's minimum demand (upstream: MinCurrentCL). This is its peak demand, raised to its
    /// lower limit if needed. Unless the level is exempt, it is also capped at the nominal limit.
    fn minimum_demand(&self) -> u64 {
        let demand = self.demand.high_watermark;
        let needed = if self.exempt { demand } else { demand.min(self.limits.nominal) };
        needed.max(self.limits.min)
    }

    fn target(&self) -> f64 {
        let min_current = self.minimum_demand() as f64;
        if self.exempt { min_current } else { min_current.max(self.demand.smoothed) }
    }
}

/// Computes new concurrency limits. `nominal_sum` is the sum of all levels' nominal limits.
#[must_use]
pub fn adjust(nominal_sum: u64, levels: &[Borrower]) -> Adjustment {
    let limited = || levels.iter().filter(|level| !level.exempt);
    let exempt_sum: u64 =
        levels.iter().filter(|level| level.exempt).map(Borrower::minimum_demand).sum();
    let min_sum = limited().map(|level| level.limits.min).sum::<u64>() as f64;
    let min_current_sum = limited().map(Borrower::minimum_demand).sum::<u64>() as f64;
    let remaining = nominal_sum as f64 - exempt_sum as f64;

    let (currents, seat_fair_frac) = if remaining <= min_current_sum {
        (
            limited()
                .map(|level| {
                    limit_when_seats_are_scarce(level, remaining, min_sum, min_current_sum)
                })
                .collect(),
            0.0,
        )
    } else {
        let required_sum = if DISTRIBUTE_EXEMPT_SEATS { nominal_sum as f64 } else { remaining };
        distribute_seats_by_target(required_sum, &limited().collect::<Vec<_>>())
    };
    let mut currents = currents.into_iter();
    let adjusted = levels.iter().map(|level| {
        let current = if level.exempt { None } else { currents.next() };
        let current = current.unwrap_or_else(|| level.minimum_demand());
        AdjustedLevel { target: level.target(), current }
    });
    Adjustment { levels: adjusted.collect(), seat_fair_frac }
}

/// Computes a level's limit when there are too few seats for every level's minimum demand. The
/// level gets its lower limit, plus a proportional share of any seats that are left after all lower
/// limits.
fn limit_when_seats_are_scarce(
    level: &Borrower,
    remaining: f64,
    min_sum: f64,
    min_current_sum: f64,
) -> u64 {
    let min = level.limits.min;
    if remaining <= min_sum {
        return min;
    }
    let share = (remaining - min_sum) / (min_current_sum - min_sum);
    min + ((level.minimum_demand() - min) as f64 * share).round() as u64
}

fn distribute_seats_by_target(required_sum: f64, levels: &[&Borrower]) -> (Vec<u64>, f64) {
    let items: Vec<Item> = levels
        .iter()
        .map(|level| Item {
            target: level.target(),
            lower: level.minimum_demand() as f64,
            upper: level.limits.max as f64,
        })
        .collect();
    match allocate(required_sum, &items) {
        Ok(allocation) => {
            let currents = allocation.parts.iter().map(|part| part.round() as u64).collect();
            (currents, allocation.fair_prop)
        }
        Err(error) => {
            tracing::error!(%error, "borrowing failed; keeping the current concurrency limits");
            (levels.iter().map(|level| level.current).collect(), 0.0)
        }
    }
}
