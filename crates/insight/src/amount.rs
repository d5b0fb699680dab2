//! Decides whether a priority level's seats or queues change by over a tenth.

use apf::config::{LevelKind, share_sum};
use apf::seating::Allotment;

use crate::Configuration;

/// Exactly a tenth is not over a tenth, even after the rounding errors of floats.
const TENTH: f64 = 0.1 + 1e-12;

/// A number as the server uses it, and before it was rounded. A level of 9 seats can lose one of
/// them to the smallest new level, so a change counts only if it is large in both forms.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Amount {
    pub(crate) rounded: f64,
    exact: f64,
}

impl Amount {
    pub(crate) fn exactly(value: f64) -> Self {
        Self { rounded: value, exact: value }
    }

    pub(crate) fn falls_by_over_a_tenth_to(self, new: Self) -> bool {
        self.forms(new).iter().all(|(was, is)| was - is > was * TENTH)
    }

    pub(crate) fn rises_by_over_a_tenth_to(self, new: Self) -> bool {
        self.forms(new).iter().all(|(was, is)| is - was > was * TENTH)
    }

    pub(crate) fn changes_by_over_a_tenth_to(self, new: Self) -> bool {
        self.falls_by_over_a_tenth_to(new) || self.rises_by_over_a_tenth_to(new)
    }

    fn forms(self, new: Self) -> [(f64, f64); 2] {
        [(self.rounded, new.rounded), (self.exact, new.exact)]
    }
}

/// The seat limits of a priority level.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct SeatAmounts {
    pub(crate) nominal: Amount,
    pub(crate) least: Amount,
    /// `None` without a borrowing limit.
    pub(crate) most: Option<Amount>,
}

impl SeatAmounts {
    /// `seats_per_share` is that of the level's configuration.
    pub(crate) fn of(level: &Allotment, seats_per_share: f64) -> Self {
        let Allotment { spec, limits, .. } = level;
        let nominal = seats_per_share * f64::from(spec.nominal_concurrency_shares);
        let lendable = nominal * f64::from(spec.lendable_percent) / 100.0;
        let most = match spec.kind {
            LevelKind::Limited { borrowing_limit_percent: Some(percent), .. } => {
                Some(nominal + nominal * f64::from(percent) / 100.0)
            }
            LevelKind::Limited { borrowing_limit_percent: None, .. } | LevelKind::Exempt => None,
        };
        Self {
            nominal: Amount { rounded: limits.nominal as f64, exact: nominal },
            least: Amount { rounded: limits.min as f64, exact: nominal - lendable },
            most: most.map(|exact| Amount { rounded: limits.max as f64, exact }),
        }
    }
}

impl Configuration {
    pub(crate) fn seats_per_share(&self) -> f64 {
        let shares = share_sum(self.seating.levels().values().map(|level| &level.spec));
        self.server.seats as f64 / shares.max(1) as f64
    }
}
