//! Infers an audit log's service times and client behaviour once, and replays it under any number
//! of configurations.

use std::collections::VecDeque;

use super::habits::{Habits, LogReading};
use super::plan::Plan;
use super::service::{self, Inferred};
use super::slowdown::{Estimate, Processor};
use super::summary::Runs;
use super::tally::Run;
use super::{Error, Outcomes, Report, Simulation, caveats, compare, engine, selector};
use crate::trace::{REQUESTS_MAX, Trace};

/// Workers that hardly pause can send without bound. A run stops after `GROWTH_MAX` times the
/// logged calls, plus `SPARE_REQUESTS`.
const GROWTH_MAX: usize = 20;
const SPARE_REQUESTS: usize = 1_000_000;

pub(crate) struct Replayer<'t> {
    trace: &'t Trace,
    pub(super) inferred: Inferred,
    pub(super) habits: Habits,
    random: fastrand::Rng,
}

impl<'t> Replayer<'t> {
    pub(crate) fn new(trace: &'t Trace, base: &Plan<'_>, seed: u64) -> Result<Self, Error> {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut inferred = service::infer(trace, base, &mut random)?;
        let habits = Habits::infer(trace, base, std::mem::take(&mut inferred.servers));
        Ok(Self { trace, inferred, habits, random })
    }

    pub(super) fn run(&self, plan: &Plan<'_>, estimate: Estimate) -> Run {
        self.run_reading(plan, estimate, LogReading::default())
    }

    /// Simulates each alternative set of assumptions about the clients. Sets that differ least from
    /// the likeliest come first.
    pub(super) fn other_readings(
        &self,
        plan: &Plan<'_>,
        likely: &Run,
    ) -> impl Iterator<Item = (LogReading, Run)> {
        let mut pending = VecDeque::from(self.habits.variations(LogReading::default(), likely));
        std::iter::from_fn(move || {
            let reading = pending.pop_front()?;
            let run = self.run_reading(plan, Estimate::LIKELY, reading);
            pending.extend(self.habits.variations(reading, &run));
            Some((reading, run))
        })
    }

    /// Simulates twice: with the longest and then the shortest service times that are consistent
    /// with the log.
    pub(super) fn other_service_times(&self, plan: &Plan<'_>) -> impl Iterator<Item = Run> {
        [Estimate::Long, Estimate::Short].into_iter().map(move |estimate| self.run(plan, estimate))
    }

    /// Simulates each server separately, because servers share no seats.
    fn run_reading(&self, plan: &Plan<'_>, estimate: Estimate, reading: LogReading) -> Run {
        let most = REQUESTS_MAX.min(GROWTH_MAX * self.habits.calls()) + SPARE_REQUESTS;
        let mut run = Run::new(plan, self.trace.span, most);
        for traffic in self.habits.clients(reading) {
            engine::run(plan, traffic, Processor::new(&self.inferred.slowdown, estimate), &mut run);
        }
        run
    }

    /// Simulates with the longest service times that are consistent with the log. Returns the
    /// outcomes of `user`, then of all other users.
    pub(crate) fn at_worst(&self, plan: &Plan<'_>, user: &str) -> [Outcomes; 2] {
        let run = self.run(plan, Estimate::Long);
        let (own, others): (Vec<_>, Vec<_>) =
            (0..plan.classes.len()).partition(|class| plan.classes[*class].user.name == user);
        [run.outcomes(&own), run.outcomes(&others)]
    }

    /// Simulates both configurations and builds the report. First applies `simulation.scales`,
    /// which also affects all later runs.
    pub(super) fn compare<'p>(
        &mut self,
        simulation: &Simulation<'_>,
        base: &'p Plan<'p>,
        new: Option<&'p Plan<'p>>,
    ) -> Result<(Runs<'p>, Report), Error> {
        let mut unscaled = None;
        if let Some(factors) = selector::factors(simulation.scales, new.unwrap_or(base))? {
            unscaled = Some(self.run(base, Estimate::LIKELY).rejected());
            self.habits.scale(&factors, &mut self.random)?;
        }
        let runs = compare(base, new, |plan, estimate| Ok(self.run(plan, estimate)))?;
        let mut report = runs.report(Some(self.trace), simulation.expectations)?;
        report.distrust =
            caveats::distrust(self.trace, base, unscaled.unwrap_or(report.total.base.rejected));
        report.distrust.extend(caveats::cut_short(&runs));
        report.distrust.extend(self.trace.untimed_streaming_lists(base.configuration));
        report.limits = caveats::of_log(&self.habits, base, &self.inferred.sources);
        report.limits.extend(self.trace.untimed_watches(base.configuration));
        report.limits.extend(self.trace.averaged_streaming_lists(base.configuration));
        report.service_times = Some(self.inferred.sources);
        Ok((runs, report))
    }
}
