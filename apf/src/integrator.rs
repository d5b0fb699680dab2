//! Time-weighted statistics of seat demand, the input to borrowing. Upstream: `Integrator`.

use std::time::Duration;

/// Computes the time-weighted mean, deviation and range of a variable. It reads no clock: callers
/// report how long each value was held, in any order.
#[derive(Debug, Clone)]
pub(crate) struct Integrator {
    elapsed: Duration,
    integral: f64,
    integral_of_square: f64,
    min: f64,
    max: f64,
}

/// The time-weighted statistics of a variable over one period.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Statistics {
    /// The length of the period.
    pub elapsed: Duration,
    /// The mean; NaN if the period was empty.
    pub average: f64,
    /// The standard deviation; NaN if the period was empty or rounding made the variance negative.
    pub deviation: f64,
    /// The minimum value, however briefly it was held.
    pub min: f64,
    /// The maximum value, however briefly it was held.
    pub max: f64,
}

/// A priority level's seat demand (`seatDemandStats` in kube-apiserver).
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct SeatDemandStatistics {
    /// The mean over the last period.
    pub average: f64,
    /// The standard deviation over the last period.
    pub deviation: f64,
    /// The peak of the last period.
    pub high_watermark: u64,
    /// A smoothed value of `average + deviation`. It follows an increase immediately, but decays
    /// slowly when demand falls.
    pub smoothed: f64,
}

/// The fraction of the smoothed demand that carries over to the next period.
const SMOOTHING: f64 = 0.977;
/// The weight of the latest period in the smoothed demand. It is written as a literal, because
/// `1.0 - SMOOTHING` rounds to a slightly different float.
const SMOOTHING_COMPLEMENT: f64 = 0.023;

impl Integrator {
    pub(crate) const fn new() -> Self {
        let min = f64::INFINITY;
        let max = f64::NEG_INFINITY;
        Self { elapsed: Duration::ZERO, integral: 0.0, integral_of_square: 0.0, min, max }
    }

    /// Records that the variable held `value` for `nanos` nanoseconds.
    pub(crate) fn record_duration(&mut self, value: f64, nanos: u64) {
        let elapsed = Duration::from_nanos(nanos);
        let weighted = value * elapsed.as_secs_f64();
        self.elapsed += elapsed;
        self.integral += weighted;
        self.integral_of_square += value * weighted;
        self.min = self.min.min(value);
        self.max = self.max.max(value);
    }

    /// Returns the statistics collected so far, and starts over for the next period.
    pub(crate) fn reset(&mut self) -> Statistics {
        std::mem::replace(self, Self::new()).statistics()
    }

    fn statistics(&self) -> Statistics {
        let Self { elapsed, min, max, .. } = *self;
        if elapsed.is_zero() {
            return Statistics { elapsed, average: f64::NAN, deviation: f64::NAN, min, max };
        }
        let average = self.integral / elapsed.as_secs_f64();
        let mean_square = self.integral_of_square / elapsed.as_secs_f64();
        // Rounding can make the variance negative. The deviation is then NaN.
        let deviation = (mean_square - average * average).sqrt();
        Statistics { elapsed, average, deviation, min, max }
    }
}

impl SeatDemandStatistics {
    /// Updates the statistics with a completed period.
    pub fn update(&mut self, period: &Statistics) {
        self.high_watermark = period.max.round() as u64;
        if period.elapsed.is_zero() {
            return;
        }
        self.average = period.average;
        self.deviation = if period.deviation.is_nan() { 0.0 } else { period.deviation };
        let envelope = self.average + self.deviation;
        let decayed = SMOOTHING * self.smoothed + SMOOTHING_COMPLEMENT * envelope;
        self.smoothed = envelope.max(decayed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durations::ValueDurations;
    use crate::moment::Moment;
    use crate::test_support::{Json, load_test_vectors, seconds};

    fn assert_statistics(actual: &Statistics, expected: &Json, case: &Json) {
        let pairs = [
            ("average", actual.average),
            ("deviation", actual.deviation),
            ("duration", actual.elapsed.as_secs_f64()),
            ("min", actual.min),
            ("max", actual.max),
        ];
        for (field, actual) in pairs {
            match expected[field].as_f64() {
                Some(expected) => assert!((actual - expected).abs() < 1e-9, "{field} {case}"),
                None => assert!(expected[field] == "NaN" && actual.is_nan(), "{field} {case}"),
            }
        }
    }

    #[test]
    fn time_weighted_statistics_match_upstream() {
        for case in load_test_vectors("integrator").as_array().unwrap() {
            let start = Moment::now();
            let mut durations = ValueDurations::new(start, 0.0);
            let mut integrator = Integrator::new();
            for event in case["events"].as_array().unwrap() {
                let at = start + seconds(&event["atSecond"]);
                let value = event["set"].as_f64().unwrap();
                durations
                    .set_value(at, value, |value, nanos| integrator.record_duration(value, nanos));
            }
            let end = start + seconds(&case["resetAtSecond"]);
            for period in ["result", "immediatelyAfterReset"] {
                durations.flush(end, |value, nanos| integrator.record_duration(value, nanos));
                assert_statistics(&integrator.reset(), &case[period], case);
            }
        }
    }

    #[test]
    fn smoothed_demand_falls_slowly() {
        let period = |value: f64| Statistics {
            elapsed: Duration::from_secs(10),
            average: value,
            deviation: 0.0,
            min: value,
            max: value,
        };
        let mut demand = SeatDemandStatistics::default();
        let mut series = Vec::new();
        for value in [500.0, 0.0, 0.0, 0.0] {
            demand.update(&period(value));
            series.push(demand.smoothed);
        }
        for (actual, expected) in series.iter().zip([500.0, 488.5, 477.2645, 466.287_416_5]) {
            assert!((actual - expected).abs() < 1e-9);
        }
    }
}
