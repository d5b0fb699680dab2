//! Points in time that are cheap to compare and subtract.

use std::ops::{Add, AddAssign};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// The zero point of [`Moment`]. It is arbitrary, because only differences are used.
static ORIGIN: LazyLock<Instant> = LazyLock::new(|| tokio::time::Instant::now().into_std());

/// A point in time, stored as a single integer. It is used instead of [`Instant`] because every
/// request needs several time differences, and subtracting `Instant`s takes dozens of instructions.
///
/// It has nanosecond resolution and saturates 292 years after the process starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(i64);

impl Moment {
    /// A constant start time, for simulations that must not read a clock.
    pub const ZERO: Self = Self(0);

    /// The current time on tokio's clock, which tests can pause.
    #[must_use]
    pub fn now() -> Self {
        tokio::time::Instant::now().into_std().into()
    }

    /// The time since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.nanos_since(earlier))
    }

    pub(crate) fn nanos_since(self, earlier: Self) -> u64 {
        self.max(earlier).0.abs_diff(earlier.0)
    }

    /// Converts to an instant for tokio's timers.
    pub(crate) fn instant(self) -> tokio::time::Instant {
        let origin = tokio::time::Instant::from(*ORIGIN);
        let distance = self.0.unsigned_abs();
        let distance = Duration::from_nanos(distance);
        if self.0 < 0 { origin - distance } else { origin + distance }
    }
}

impl From<Instant> for Moment {
    fn from(instant: Instant) -> Self {
        match instant.checked_duration_since(*ORIGIN) {
            Some(after) => Self(0) + after,
            None => Self(0_i64.saturating_sub_unsigned(nanos(ORIGIN.duration_since(instant)))),
        }
    }
}

impl Add<Duration> for Moment {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add_unsigned(nanos(duration)))
    }
}

impl AddAssign<Duration> for Moment {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

/// A duration in nanoseconds. 64 bits cover centuries and are faster than the `u128` of `as_nanos`.
pub(crate) const fn nanos(duration: Duration) -> u64 {
    let seconds = duration.as_secs().saturating_mul(1_000_000_000);
    seconds.saturating_add(duration.subsec_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates instants up to a second before or after `ORIGIN`.
    fn instants() -> impl Strategy<Value = Instant> {
        let first = ORIGIN.checked_sub(Duration::from_secs(1)).unwrap();
        (0..2_000_000_000_u64).prop_map(move |nanos| first + Duration::from_nanos(nanos))
    }

    proptest! {
        #[test]
        fn moment_and_instant_subtraction_agree(one in instants(), other in instants()) {
            let distance = Moment::from(one).since(other.into());
            prop_assert_eq!(distance, one.saturating_duration_since(other));
        }

        #[test]
        fn an_instant_round_trips_through_a_moment(instant in instants()) {
            prop_assert_eq!(Moment::from(instant).instant().into_std(), instant);
        }
    }

    #[test]
    fn adding_a_huge_duration_saturates() {
        let now = Moment::now();
        assert!(now + Duration::MAX > now + Duration::from_hours(1_000_000));
    }
}
