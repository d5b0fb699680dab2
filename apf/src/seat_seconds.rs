//! Seat-seconds, APF's unit of work, as a fixed-point number. Upstream: `SeatSeconds`.

use std::fmt;
use std::time::Duration;

use crate::estimate::ESTIMATED_SERVICE_DURATION;
use crate::moment::nanos;

/// The number of fixed-point units in one seat-second.
const UNITS: u64 = 100_000_000;
const NANOS_PER_UNIT: f64 = 10.0;

/// An amount of work or a virtual time, in seats multiplied by seconds.
///
/// It is a 64-bit fixed-point number with 10⁸ units per seat-second. Negative values are stored in
/// two's complement and arithmetic wraps, so the difference of two values stays correct.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct SeatSeconds(u64);

impl SeatSeconds {
    /// No work.
    pub const ZERO: Self = Self(0);
    /// When virtual time reaches this value, the queue set subtracts `EPOCH_STEP` from all its
    /// virtual times to avoid overflow.
    pub(crate) const EPOCH_END: Self = Self(13_835_058_055_282_163_710);
    /// The amount that is subtracted from all virtual times when `EPOCH_END` is reached.
    pub(crate) const EPOCH_STEP: Self = Self(9_223_372_036_854_775_807);

    /// Wraps a raw fixed-point value.
    #[cfg(test)]
    pub(crate) const fn from_units(units: u64) -> Self {
        Self(units)
    }

    /// Returns `seats` multiplied by [`ESTIMATED_SERVICE_DURATION`].
    pub(crate) const fn estimated(seats: u64) -> Self {
        const OF_ONE: u64 = nanos(ESTIMATED_SERVICE_DURATION) / NANOS_PER_UNIT as u64;
        Self(seats.wrapping_mul(OF_ONE))
    }

    /// Returns `seats` multiplied by `duration` (kube-apiserver's `SeatsTimesDuration`).
    #[must_use]
    pub fn new(seats: f64, duration: Duration) -> Self {
        Self::from_nanos(seats, nanos(duration) as f64)
    }

    /// Returns `seats` multiplied by `nanos` nanoseconds. A negative result wraps around.
    pub(crate) fn from_nanos(seats: f64, nanos: f64) -> Self {
        // Round by hand, because `f64::round` is a slower call into the C library on most targets.
        let units = seats * nanos / NANOS_PER_UNIT;
        let whole = units as i64;
        Self(whole.saturating_add(((units - whole as f64) * 2.0) as i64).cast_unsigned())
    }

    /// The raw fixed-point value.
    #[must_use]
    pub const fn units(self) -> u64 {
        self.0
    }

    /// Converts the value to a floating-point number of seat-seconds.
    #[must_use]
    pub fn as_f64(self) -> f64 {
        self.0 as f64 / UNITS as f64
    }

    /// How long this work takes when it is spread over `seats` seats.
    #[must_use]
    pub(crate) fn duration_per_seat(self, seats: f64) -> Duration {
        Duration::from_nanos((self.0 as f64 / seats * NANOS_PER_UNIT) as u64)
    }

    /// Adds `other`, wrapping on overflow.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }

    /// Subtracts `other`, wrapping on underflow.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self(self.0.wrapping_sub(other.0))
    }

    /// Subtracts [`Self::EPOCH_STEP`], and returns `false` if that underflowed.
    pub(crate) fn rewind(&mut self) -> bool {
        let no_underflow = *self >= Self::EPOCH_STEP;
        *self = self.minus(Self::EPOCH_STEP);
        no_underflow
    }
}

impl fmt::Display for SeatSeconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:08}ss", self.0 / UNITS, self.0 % UNITS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{Json, load_test_vectors};

    fn units(case: &Json) -> SeatSeconds {
        SeatSeconds::from_units(case["raw"].as_str().unwrap().parse().unwrap())
    }

    #[test]
    fn multiplying_seats_by_a_duration_matches_upstream() {
        for case in load_test_vectors("seat-seconds")["seatsTimesDuration"].as_array().unwrap() {
            let seats = case["seats"].as_f64().unwrap();
            let nanos = case["durationNs"].as_i64().unwrap();
            let size = Duration::from_nanos(nanos.unsigned_abs());
            let amount = if nanos < 0 {
                SeatSeconds::from_nanos(seats, nanos as f64)
            } else {
                SeatSeconds::new(seats, size)
            };
            assert_eq!(amount, units(case), "{case}");
            assert_eq!(amount.to_string(), case["string"].as_str().unwrap());
            assert_eq!(amount.as_f64(), case["float"].as_f64().unwrap());
        }
    }

    #[test]
    fn estimated_work_is_seats_times_the_estimated_duration() {
        for seats in [0, 1, 7, 100, u64::from(u32::MAX)] {
            let expected = SeatSeconds::new(seats as f64, ESTIMATED_SERVICE_DURATION);
            assert_eq!(SeatSeconds::estimated(seats), expected);
        }
    }

    #[test]
    fn duration_per_seat_matches_upstream() {
        for case in load_test_vectors("seat-seconds")["durationPerSeat"].as_array().unwrap() {
            let per_seat = units(case).duration_per_seat(case["seats"].as_f64().unwrap());
            assert_eq!(
                per_seat.as_nanos(),
                u128::from(case["durationPerSeatNs"].as_u64().unwrap())
            );
        }
    }

    #[test]
    fn formatting_matches_upstream() {
        for case in load_test_vectors("seat-seconds")["strings"].as_array().unwrap() {
            assert_eq!(units(case).to_string(), case["string"].as_str().unwrap());
        }
    }
}
