//! For how long something was what: noted as it changes, counted many values at a time.
//!
//! Noting touches one or two lines of memory. Counting touches many more, and each of them would
//! have to come from the processor that served the last request.

use smallvec::SmallVec;

use crate::moment::Moment;

/// So many values are told apart until they are counted. Few are enough: what is noted goes up and
/// down among the same ones.
const VALUES_MAX: usize = 16;

/// Notes for how long something is what.
#[derive(Debug, Clone)]
pub(crate) struct Durations<T> {
    value: T,
    since: Moment,
    /// Earlier values, each with the nanoseconds that were not counted yet.
    noted: SmallVec<[(T, u64); 4]>,
}

impl<T: Copy + PartialEq> Durations<T> {
    /// It is `value` from now on.
    pub(crate) fn new(now: Moment, value: T) -> Self {
        Self { value, since: now, noted: SmallVec::new() }
    }

    /// What it is now.
    pub(crate) const fn value(&self) -> T {
        self.value
    }

    /// It is `value` from now on. `count` gets values and nanoseconds when there are many.
    pub(crate) fn change(&mut self, now: Moment, value: T, count: impl FnMut(T, u64)) {
        if value == self.value {
            return;
        }
        self.note(now);
        self.value = value;
        if self.noted.len() >= VALUES_MAX {
            self.count(count);
        }
    }

    /// `count` gets all values up to now, and for how many nanoseconds each held, be it none.
    pub(crate) fn settle(&mut self, now: Moment, count: impl FnMut(T, u64)) {
        self.note(now);
        self.count(count);
    }

    fn note(&mut self, now: Moment) {
        let passed = now.nanos_since(self.since);
        // Whoever asked the time first need not come first.
        self.since = self.since.max(now);
        match self.noted.iter_mut().find(|(value, _)| *value == self.value) {
            Some((_, nanos)) => *nanos += passed,
            None => self.noted.push((self.value, passed)),
        }
    }

    fn count(&mut self, mut count: impl FnMut(T, u64)) {
        for (value, nanos) in self.noted.drain(..) {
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
        fn every_nanosecond_is_counted_once_with_its_value(
            changes in proptest::collection::vec((0..100_u64, 0..40_u8), 0..200),
        ) {
            let (start, mut passed) = (Moment::now(), 0);
            let at = |nanos| start + Duration::from_nanos(nanos);
            let mut durations = Durations::new(start, 0);
            let mut counted = BTreeMap::new();
            let mut expected = BTreeMap::new();
            for (pause, value) in changes {
                *expected.entry(durations.value()).or_insert(0) += pause;
                passed += pause;
                durations.change(at(passed), value, |value, nanos| {
                    *counted.entry(value).or_insert(0) += nanos;
                });
                prop_assert!(durations.noted.len() < VALUES_MAX);
            }
            *expected.entry(durations.value()).or_insert(0) += 5;
            durations.settle(at(passed + 5), |value, nanos| {
                *counted.entry(value).or_insert(0) += nanos;
            });
            prop_assert_eq!(counted, expected);
        }
    }

    #[test]
    fn time_that_goes_back_counts_as_none() {
        let start = Moment::now();
        let at = |nanos| start + Duration::from_nanos(nanos);
        let mut durations = Durations::new(at(10), 'a');
        let mut counted = Vec::new();
        durations.change(at(0), 'b', |value, nanos| counted.push((value, nanos)));
        durations.settle(at(12), |value, nanos| counted.push((value, nanos)));
        assert_eq!(counted, [('a', 0), ('b', 2)]);
    }
}
