//! Warns when requests wait in a priority level whose limit is zero. They wait even on an idle
//! server, which looks like a hang.

use std::time::Duration;

use crate::controller::ADJUSTMENT_PERIOD;
use crate::moment::Moment;

const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// Why a level has no seats.
#[derive(Debug, Clone, Copy)]
pub(super) enum NoSeatsCause {
    AllLent,
    NoShares,
}

/// Rate-limits the warning about requests that wait in a level without seats to once a minute.
#[derive(Debug, Default)]
pub(super) struct NoSeatsWarning {
    cause: Option<NoSeatsCause>,
    logged: Option<Moment>,
}

impl NoSeatsWarning {
    pub(super) fn set_limits(&mut self, nominal: u64, current: u64) {
        self.cause = match (nominal, current) {
            (0, 0) => Some(NoSeatsCause::NoShares),
            (_, 0) => Some(NoSeatsCause::AllLent),
            _ => None,
        };
    }

    /// Returns the cause if a warning should be logged now, and remembers the time of that warning.
    pub(super) fn take_due_warning(&mut self, now: Moment, waiting: u64) -> Option<NoSeatsCause> {
        if waiting == 0 {
            return None;
        }
        let cause = self.cause?;
        if self.logged.is_some_and(|logged| now.since(logged) < REPEAT_AFTER) {
            return None;
        }
        self.logged = Some(now);
        Some(cause)
    }
}

impl NoSeatsCause {
    pub(super) fn log(self, priority_level: &str) {
        match self {
            Self::AllLent => tracing::warn!(
                priority_level,
                "requests wait because their priority level has lent all its seats, and borrowing \
                 is adjusted only every {ADJUSTMENT_PERIOD:?}; lower its lendablePercent, or \
                 raise --max-requests-inflight"
            ),
            Self::NoShares => tracing::warn!(
                priority_level,
                "requests wait because their priority level has no seats; they time out unless \
                 it borrows some, or you raise its nominalConcurrencyShares"
            ),
        }
    }
}
