//! How many requests a server was executing at each moment of its log.

use std::ops::Range;

/// The number of executing requests over time, stored as a (time, new count) pair for each change.
pub(in crate::simulate) struct ConcurrencyTimeline(Vec<(u64, u32)>);

impl ConcurrencyTimeline {
    pub(in crate::simulate) fn new(executions: impl Iterator<Item = Range<u64>>) -> Self {
        const START: u32 = 0;
        let mut steps: Vec<_> =
            executions.flat_map(|it| [(it.start, START), (it.end, 1)]).collect();
        steps.sort_unstable();
        let mut count = 0;
        for (_, step) in &mut steps {
            count = if *step == START { count + 1 } else { count - 1 };
            *step = count;
        }
        Self(steps)
    }

    /// Returns a function that integrates `rate(concurrency)` over the time span of an execution.
    pub(in crate::simulate) fn integral(
        &self,
        rate: impl Fn(f64) -> f64,
    ) -> impl Fn(&Range<u64>) -> f64 {
        let most = self.0.iter().map(|(_, count)| *count).max().unwrap_or(0);
        let rates: Vec<f64> = (0..=most).map(|count| rate(count.max(1).into())).collect();
        let sums = self.0.windows(2).scan(0.0, |sum, pair| {
            *sum += (pair[1].0 - pair[0].0) as f64 * rates[pair[0].1 as usize];
            Some(*sum)
        });
        let sums: Vec<f64> = [0.0].into_iter().chain(sums).collect();
        move |time| {
            let until = |moment| sums[self.0.partition_point(|(at, _)| *at < moment)];
            until(time.end) - until(time.start)
        }
    }
}
