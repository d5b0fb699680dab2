//! Infers an audit log's service times and client behaviour once, and replays it under any number
//! of configurations.

use std::collections::VecDeque;

use super::habits::{ClientAssumptions, InferredClients};
use super::plan::RoutingPlan;
use super::service::{self, InferredServiceTimes};
use super::slowdown::{ExecutingRequests, ServiceTimeEstimate};
use super::summary::ComparedRuns;
use super::tally::RunResults;
use super::{
    Doubt, Error, Intent, Outcomes, Report, Simulation, caveats, engine, run_base_and_new, selector,
};
use crate::trace::{REQUESTS_MAX, Trace, WHOLE_LOG};

/// Limits the size of a run, because workers with very short pauses could send an enormous number
/// of requests. A run stops after `min(GROWTH_MAX * logged calls, REQUESTS_MAX) + SPARE_REQUESTS`
/// requests.
const GROWTH_MAX: usize = 20;
const SPARE_REQUESTS: usize = 1_000_000;

pub(crate) struct LogReplayer<'t> {
    pub(super) trace: &'t Trace,
    pub(super) inferred: InferredServiceTimes,
    pub(super) habits: InferredClients,
    random: fastrand::Rng,
}

impl<'t> LogReplayer<'t> {
    pub(crate) fn new(trace: &'t Trace, base: &RoutingPlan<'_>, seed: u64) -> Result<Self, Error> {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut inferred = service::infer_service_times(trace, base, &mut random)?;
        let habits = InferredClients::infer(trace, base, std::mem::take(&mut inferred.servers));
        Ok(Self { trace, inferred, habits, random })
    }

    pub(super) fn run(&self, plan: &RoutingPlan<'_>, estimate: ServiceTimeEstimate) -> RunResults {
        self.run_with_assumptions(plan, estimate, ClientAssumptions::default())
    }

    /// Simulates each alternative set of assumptions about the clients. Sets that differ least from
    /// the likeliest come first.
    pub(super) fn run_alternative_assumptions(
        &self,
        plan: &RoutingPlan<'_>,
        likely: &RunResults,
    ) -> impl Iterator<Item = (ClientAssumptions, RunResults)> {
        let mut pending = VecDeque::from(
            self.habits.alternative_assumptions(ClientAssumptions::default(), likely),
        );
        std::iter::from_fn(move || {
            let assumptions = pending.pop_front()?;
            let run = self.run_with_assumptions(plan, ServiceTimeEstimate::LIKELY, assumptions);
            pending.extend(self.habits.alternative_assumptions(assumptions, &run));
            Some((assumptions, run))
        })
    }

    /// Simulates twice: with the longest and then the shortest service times that are consistent
    /// with the log.
    pub(super) fn run_extreme_service_times(
        &self,
        plan: &RoutingPlan<'_>,
    ) -> impl Iterator<Item = RunResults> {
        [ServiceTimeEstimate::Long, ServiceTimeEstimate::Short]
            .into_iter()
            .map(move |estimate| self.run(plan, estimate))
    }

    /// Simulates each server separately, because servers share no seats.
    fn run_with_assumptions(
        &self,
        plan: &RoutingPlan<'_>,
        estimate: ServiceTimeEstimate,
        assumptions: ClientAssumptions,
    ) -> RunResults {
        let most = REQUESTS_MAX.min(GROWTH_MAX * self.habits.call_count()) + SPARE_REQUESTS;
        let mut run = RunResults::new(plan, self.trace.span, most);
        for traffic in self.habits.clients(assumptions) {
            engine::simulate_server(
                plan,
                traffic,
                ExecutingRequests::new(&self.inferred.slowdown, estimate),
                &mut run,
            );
        }
        run
    }

    /// Simulates with the longest service times that are consistent with the log. Returns the
    /// outcomes of the requests that `intent` covers, then of all others.
    pub(crate) fn worst_case_outcomes(
        &self,
        plan: &RoutingPlan<'_>,
        intent: Intent<'_>,
    ) -> [Outcomes; 2] {
        let run = self.run(plan, ServiceTimeEstimate::Long);
        let (own, others): (Vec<_>, Vec<_>) =
            (0..plan.classes.len()).partition(|class| intent.covers(&plan.classes[*class]));
        [run.outcomes(&own), run.outcomes(&others)]
    }

    /// Simulates both configurations and builds the report, with the doubts that its `distrust`
    /// lists. First applies `simulation.scales`, which also affects all later runs.
    pub(super) fn compare_configurations<'p>(
        &mut self,
        simulation: &Simulation<'_>,
        base: &'p RoutingPlan<'p>,
        new: Option<&'p RoutingPlan<'p>>,
    ) -> Result<(ComparedRuns<'p>, Report, Vec<Doubt>), Error> {
        let mut unscaled = None;
        if let Some(factors) =
            selector::scale_factors_by_class(simulation.scales, new.unwrap_or(base))?
        {
            unscaled = Some(self.run(base, ServiceTimeEstimate::LIKELY).rejected());
            self.habits.scale(&factors, &mut self.random)?;
        }
        let runs = run_base_and_new(base, new, |plan, estimate| Ok(self.run(plan, estimate)))?;
        let mut report = runs.report(Some(self.trace), simulation.expectations)?;

        let mut doubts = caveats::replay_mismatch_warnings(
            self.trace,
            base,
            unscaled.unwrap_or(report.total.base.rejected),
        );
        doubts.extend(caveats::request_limit_warning(&runs));
        doubts.extend(self.trace.untimed_streaming_lists_warning(base.configuration, &WHOLE_LOG));
        report.distrust = doubts.iter().map(Doubt::to_string).collect();

        report.limits = caveats::log_replay_caveats(&self.habits, base, &self.inferred.sources);
        report.limits.extend(self.trace.watch_caveats(base.configuration, &WHOLE_LOG));
        report.service_times = Some(self.inferred.sources);
        Ok((runs, report, doubts))
    }
}
