//! The requests that a simulated server executes, and when each ends.
//!
//! All requests that share a slowdown curve progress at the same speed, so each curve has a virtual
//! clock that counts the work done. A change of concurrency changes only that clock's speed, so the
//! heap of end times never needs reordering.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{CURVES, ServiceTimeEstimate, SlowdownModel};
use crate::simulate::plan::SimulatedRequest;

/// The total execution time of a simulation run's requests, in microseconds.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::simulate) struct ExecutionTotals {
    pub(in crate::simulate) all: f64,
    /// The part of `all` in which service times were extrapolated, because the log has no data for
    /// that concurrency.
    pub(in crate::simulate) extrapolated: f64,
    /// The time-weighted sum of the concurrency while service times were extrapolated. Divide it by
    /// `extrapolated` to get the mean concurrency.
    pub(in crate::simulate) extrapolated_concurrency: f64,
}

pub(in crate::simulate) struct ExecutingRequests<'a, T> {
    slowdown: &'a SlowdownModel,
    estimate: ServiceTimeEstimate,
    /// A cache: `factors[concurrency - 1][curve]` is the slowdown factor, and whether the log
    /// covers that concurrency.
    factors: Vec<[(f64, bool); CURVES]>,
    clocks: [f64; CURVES],
    /// For each curve, a min-heap of the executing requests, as (end time on the curve's virtual
    /// clock, request, class).
    ends: [BinaryHeap<Reverse<(u64, T, u32)>>; CURVES],
    concurrency: [usize; CURVES],
    now: u64,
}

impl<'a, T: Ord + Copy> ExecutingRequests<'a, T> {
    pub(in crate::simulate) fn new(
        slowdown: &'a SlowdownModel,
        estimate: ServiceTimeEstimate,
    ) -> Self {
        let (factors, clocks, ends) = Default::default();
        Self { slowdown, estimate, factors, clocks, ends, concurrency: [0; CURVES], now: 0 }
    }

    pub(in crate::simulate) fn advance(&mut self, now: u64, usage: &mut ExecutionTotals) {
        let elapsed = (now - std::mem::replace(&mut self.now, now)) as f64;
        for (curve, ends) in self.ends.iter().enumerate().filter(|(_, ends)| !ends.is_empty()) {
            let (factor, is_known) = self.factors[self.concurrency[curve] - 1][curve];
            self.clocks[curve] += elapsed / factor;
            let time = elapsed * ends.len() as f64;
            usage.all += time;
            if !is_known {
                usage.extrapolated += time;
                usage.extrapolated_concurrency += time * self.concurrency[curve] as f64;
            }
        }
    }

    pub(in crate::simulate) fn start(&mut self, job: &SimulatedRequest, request: T) {
        let curve = self.slowdown.curve_of(job.class);
        self.ends[curve].push(Reverse((
            self.clocks[curve] as u64 + u64::from(job.service),
            request,
            job.class,
        )));
        self.adjust_concurrency(job.class, 1);
        if self.concurrency.iter().any(|count| *count > self.factors.len()) {
            let curves = self.slowdown.curves.each_ref();
            let at = (self.factors.len() + 1) as f64;
            self.factors.push(
                curves.map(|it| (it.slowdown_factor(at, self.estimate), it.covers_concurrency(at))),
            );
        }
    }

    /// When the next executing request will end, provided that the concurrency does not change
    /// until then.
    pub(in crate::simulate) fn next_end(&self) -> Option<u64> {
        self.next_to_finish().map(|(at, ..)| at)
    }

    /// Removes the request that ends next.
    pub(in crate::simulate) fn finish(&mut self) -> Option<T> {
        let (_, request, curve) = self.next_to_finish()?;
        let Reverse((.., class)) = self.ends[curve].pop()?;
        self.adjust_concurrency(class, -1);
        Some(request)
    }

    fn adjust_concurrency(&mut self, class: u32, change: isize) {
        for curve in
            (0..CURVES).filter(|curve| self.slowdown.counts_towards_concurrency(class, *curve))
        {
            self.concurrency[curve] = self.concurrency[curve].saturating_add_signed(change);
        }
    }

    fn next_to_finish(&self) -> Option<(u64, T, usize)> {
        let firsts = self.ends.iter().enumerate().filter_map(|(curve, ends)| {
            let Reverse((end, request, _)) = *ends.peek()?;
            let (factor, _) = self.factors[self.concurrency[curve] - 1][curve];
            let left = (end as f64 - self.clocks[curve]) * factor;
            Some((self.now.saturating_add(left.round() as u64), request, curve))
        });
        firsts.min()
    }
}
