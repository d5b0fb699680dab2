//! Buffers how long a variable held each value, and flushes the durations in batches.
//!
//! This makes requests cheaper. Writing to the buffer touches one or two CPU cache lines, whereas
//! updating the histograms directly would touch many. Each is likely to be a cache miss, because
//! another core probably served the previous request.

use smallvec::SmallVec;

use crate::moment::Moment;

/// The buffer is flushed when it holds this many distinct values. A small buffer is enough, because
/// the variable keeps returning to the same few values.
const VALUES_MAX: usize = 16;

/// A variable that records how long it held each value.
#[derive(Debug, Clone)]
pub(crate) struct ValueDurations<T> {
    value: T,
    since: Moment,
    /// Each value held since the last flush, and for how many nanoseconds.
    buffer: SmallVec<(T, u64), 4>,
}

impl<T: Copy + PartialEq> ValueDurations<T> {
    pub(crate) fn new(now: Moment, value: T) -> Self {
        Self { value, since: now, buffer: SmallVec::new() }
    }

    pub(crate) const fn value(&self) -> T {
        self.value
    }

    /// Sets the value at time `now`. If that fills the buffer, its entries are passed to the
    /// callback `count`, as in [`Self::flush`].
    pub(crate) fn set_value(&mut self, now: Moment, value: T, count: impl FnMut(T, u64)) {
        if value == self.value {
            return;
        }
        self.record_elapsed_time(now);
        self.value = value;
        if self.buffer.len() >= VALUES_MAX {
            self.drain_buffer(count);
        }
    }

    /// Flushes the buffer: calls `count` with each value and the nanoseconds (possibly 0) for which
    /// it was held.
    pub(crate) fn flush(&mut self, now: Moment, count: impl FnMut(T, u64)) {
        self.record_elapsed_time(now);
        self.drain_buffer(count);
    }

    fn record_elapsed_time(&mut self, now: Moment) {
        let passed = now.nanos_since(self.since);
        // Callers read the clock before taking the lock, so `now` can go backwards.
        self.since = self.since.max(now);
        match self.buffer.iter_mut().find(|(value, _)| *value == self.value) {
            Some((_, nanos)) => *nanos += passed,
            None => self.buffer.push((self.value, passed)),
        }
    }

    fn drain_buffer(&mut self, mut count: impl FnMut(T, u64)) {
        for (value, nanos) in self.buffer.drain(..) {
            count(value, nanos);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn flushed_durations_add_up_to_the_time_each_value_was_held(
            changes in proptest::collection::vec((0..100_u64, 0..40_u8), 0..200),
        ) {
            let start = Moment::now();
            let mut passed = 0;
            let at = |nanos| start + Duration::from_nanos(nanos);
            let mut durations = ValueDurations::new(start, 0);
            let mut counted = BTreeMap::new();
            let mut expected = BTreeMap::new();
            for (pause, value) in changes {
                *expected.entry(durations.value()).or_insert(0) += pause;
                passed += pause;
                durations.set_value(at(passed), value, |value, nanos| {
                    *counted.entry(value).or_insert(0) += nanos;
                });
                prop_assert!(durations.buffer.len() < VALUES_MAX);
            }
            *expected.entry(durations.value()).or_insert(0) += 5;
            durations.flush(at(passed + 5), |value, nanos| {
                *counted.entry(value).or_insert(0) += nanos;
            });
            prop_assert_eq!(counted, expected);
        }
    }

    #[test]
    fn time_going_backwards_counts_as_zero() {
        let start = Moment::now();
        let at = |nanos| start + Duration::from_nanos(nanos);
        let mut durations = ValueDurations::new(at(10), 'a');
        let mut counted = Vec::new();
        durations.set_value(at(0), 'b', |value, nanos| counted.push((value, nanos)));
        durations.flush(at(12), |value, nanos| counted.push((value, nanos)));
        assert_eq!(counted, [('a', 0), ('b', 2)]);
    }
}
