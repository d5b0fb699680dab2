//! Counts the served and rejected requests of one simulation run, and records their waits.

use std::collections::BTreeSet;

use apf::queueset::RejectReason;

use super::Outcomes;
use super::plan::RoutingPlan;
use super::slowdown::ExecutionTotals;
use super::timeline::TimelineRecorder;
use crate::trace::SECOND;

pub(super) struct RunResults {
    /// The counters of each request class.
    pub(super) tallies: Vec<OutcomeCounters>,
    pub(super) timeline: TimelineRecorder,
    pub(super) requests: usize,
    requests_max: usize,
    span: u64,
    pub(super) usage: ExecutionTotals,
}

#[derive(Debug, Clone, Default)]
pub(super) struct OutcomeCounters {
    /// How many requests were served without waiting. `waits` has the wait of every other served
    /// request, in microseconds.
    immediate: usize,
    waits: Vec<u32>,
    /// The number of 429s for each reason, in the order of [`RejectReason::ALL`].
    rejected: [u64; 3],
    /// How many requests finished before the end of the log or workload.
    finished_in_time: u64,
    /// The total latency of the served requests, including retries, in microseconds.
    latency: u64,
}

impl RunResults {
    pub(super) fn new(plan: &RoutingPlan<'_>, span: u64, requests_max: usize) -> Self {
        let tallies = vec![OutcomeCounters::default(); plan.classes.len()];
        Self {
            tallies,
            timeline: TimelineRecorder::new(plan, span),
            requests: 0,
            requests_max,
            span,
            usage: ExecutionTotals::default(),
        }
    }

    pub(super) fn exceeded_request_limit(&self) -> bool {
        self.requests > self.requests_max
    }

    pub(super) fn finish(&mut self, class: u32, now: u64, latency: u64) {
        let tally = &mut self.tallies[class as usize];
        tally.finished_in_time += u64::from(now <= self.span);
        tally.latency += latency;
    }

    /// The throughput of these classes in requests per second, and their mean latency in seconds.
    pub(super) fn throughput_and_latency(&self, classes: &BTreeSet<usize>) -> (f64, f64) {
        let sum = |of: fn(&OutcomeCounters) -> u64| {
            classes.iter().map(|it| of(&self.tallies[*it])).sum::<u64>() as f64
        };
        let served = sum(|tally| (tally.immediate + tally.waits.len()) as u64);
        (
            sum(|tally| tally.finished_in_time) * SECOND as f64 / self.span.max(1) as f64,
            sum(|tally| tally.latency) / served.max(1.0) / SECOND as f64,
        )
    }

    pub(super) fn rejected(&self) -> u64 {
        self.tallies.iter().flat_map(|tally| tally.rejected).sum()
    }

    pub(super) fn rejected_among(&self, classes: &[usize]) -> u64 {
        classes.iter().flat_map(|class| self.tallies[*class].rejected).sum()
    }

    pub(super) fn requests_among(&self, classes: &[usize]) -> u64 {
        let tallies = classes.iter().map(|class| &self.tallies[*class]);
        let served: usize = tallies.map(|tally| tally.immediate + tally.waits.len()).sum();
        served as u64 + self.rejected_among(classes)
    }

    /// The combined outcomes of these classes.
    pub(super) fn outcomes(&self, classes: &[usize]) -> Outcomes {
        let tallies = || classes.iter().map(|class| &self.tallies[*class]);
        let immediate: usize = tallies().map(|tally| tally.immediate).sum();
        let mut waits: Vec<u32> = tallies().flat_map(|tally| &tally.waits).copied().collect();
        let served = immediate + waits.len();

        let mut percentile = |percent: usize| match (served * percent / 100).checked_sub(immediate)
        {
            Some(rank) if rank < waits.len() => {
                f64::from(*waits.select_nth_unstable(rank).1) / SECOND as f64
            }
            _ => 0.0,
        };

        let rejected =
            |reason: RejectReason| tallies().map(|it| it.rejected[reason as usize]).sum();
        let [queue_full, concurrency_limit, time_out]: [u64; 3] = RejectReason::ALL.map(rejected);
        let rejected = queue_full + concurrency_limit + time_out;

        Outcomes {
            requests: served as u64 + rejected,
            rejected,
            queue_full,
            concurrency_limit,
            time_out,
            median_wait_seconds: percentile(50),
            p99_wait_seconds: percentile(99),
        }
    }
}

impl OutcomeCounters {
    pub(super) fn has_rejections(&self) -> bool {
        self.rejected != [0; 3]
    }

    /// Whether a request may have been in a queue for longer than `micros`.
    pub(super) fn may_have_waited_longer_than(&self, micros: u64) -> bool {
        self.rejected[RejectReason::TimeOut as usize] > 0
            || self.waits.iter().any(|wait| u64::from(*wait) > micros)
    }

    pub(super) fn record_dispatch(&mut self, wait: u64) {
        match wait {
            0 => self.immediate += 1,
            _ => self.waits.push(u32::try_from(wait).unwrap_or(u32::MAX)),
        }
    }

    pub(super) fn reject(&mut self, reason: RejectReason) {
        self.rejected[reason as usize] += 1;
    }
}
