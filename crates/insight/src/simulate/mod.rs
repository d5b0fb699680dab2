//! Replays traffic through two configurations in virtual time.
//!
//! The traffic comes from an audit [`log()`], for which service times and client behaviour have to
//! be inferred, or from a [`workload()`] file. A [`Forecast`] adds who gains or loses, and how
//! uncertain the numbers are. The same input always gives the same report.
//!
//! A request's *service time* is how long it executes, without its wait in a queue. A *class* is a
//! set of requests that flow control cannot tell apart, and is usually passed as an index. The
//! *base* configuration is the current one.

mod backoff;
mod caveats;
mod clients;
mod doubt;
mod engine;
mod expectation;
mod forecast;
mod habits;
mod plan;
mod replayer;
mod report;
mod selector;
mod service;
mod slowdown;
mod summary;
mod tally;
mod text;
mod timeline;
mod workload;

use self::backoff::RetryAfterState;
use self::slowdown::{ExecutingRequests, ServiceTimeEstimate, SlowdownModel};
use self::summary::ComparedRuns;
use self::tally::RunResults;
use crate::trace::{REQUESTS_MAX, RequestClass, Trace};
use crate::{Configuration, Metrics};
pub(crate) use caveats::seat_usage_caveats;
pub(crate) use doubt::Doubt;
pub use expectation::{Expectation, Judged};
pub use forecast::Intent;
pub(crate) use forecast::PoolRow;
pub use forecast::{Change, Forecast, Range, Slowed, Verdict};
pub(crate) use plan::RoutingPlan;
pub(crate) use replayer::LogReplayer;
pub use report::{FlowRow, LevelRow, Outcomes, Report, Sensitivity, ServiceTimes};
pub use selector::{Scale, SyntaxError};
pub(crate) use service::execution_times;
pub use timeline::{LevelTimeline, Point, Timelines};
pub use workload::Workload;

/// To measure [`Sensitivity`], the simulation is repeated with all service times multiplied by each
/// of these factors.
const SENSITIVITY: [f64; 2] = [0.8, 1.2];

/// The inputs of a simulation other than its traffic.
pub struct Simulation<'a> {
    /// The current configuration.
    pub base: &'a Configuration,
    /// The proposed configuration; `None` to run only the current one.
    pub new: Option<&'a Configuration>,
    /// The cluster's metrics, which give object counts, object sizes and numbers of watchers.
    pub metrics: &'a Metrics,
    /// Multipliers for parts of the traffic. They apply under both configurations.
    pub scales: &'a [Scale],
    /// Assertions about the result under `new`, or under `base` if `new` is `None`.
    pub expectations: &'a [Expectation],
    /// Seeds all random choices.
    pub seed: u64,
}

impl<'a> Simulation<'a> {
    fn routing_plans(
        &self,
        metrics: &'a Metrics,
        classes: &'a [RequestClass],
    ) -> (RoutingPlan<'a>, Option<RoutingPlan<'a>>) {
        let plan = |configuration| RoutingPlan::new(configuration, metrics, classes);
        (plan(self.base), self.new.map(plan))
    }
}

/// Why a simulation cannot be run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The traffic has more than [`REQUESTS_MAX`] requests.
    #[error("the traffic has more than the limit of {REQUESTS_MAX} requests")]
    TooMany,
    /// No served request in the log has a duration, and the metrics have no execution time for this
    /// FlowSchema.
    #[error(
        "the log has no durations: give --metrics, for the mean execution time of FlowSchema {0}"
    )]
    NoDurations(String),
    /// The selector of this `Scale` or `Expectation` matches no request.
    #[error("{0:?} selects no request")]
    SelectsNothing(String),
}

/// Replays an audit log.
///
/// # Errors
///
/// [`Error`]
pub fn log(simulation: &Simulation<'_>, trace: &Trace) -> Result<Report, Error> {
    let (base, new) = simulation.routing_plans(simulation.metrics, &trace.classes);
    let mut replayer = LogReplayer::new(trace, &base, simulation.seed)?;
    let (_, report, _) = replayer.compare_configurations(simulation, &base, new.as_ref())?;
    Ok(report)
}

/// Simulates the traffic that a workload file describes.
///
/// # Errors
///
/// [`Error`]
pub fn workload(simulation: &Simulation<'_>, workload: &Workload) -> Result<Report, Error> {
    run_workload(simulation, workload, |report, _| report)
}

fn run_workload<T>(
    simulation: &Simulation<'_>,
    workload: &Workload,
    finish: impl FnOnce(Report, &ComparedRuns<'_>) -> T,
) -> Result<T, Error> {
    let metrics = workload.override_object_metrics(simulation.metrics);
    let (base, new) = simulation.routing_plans(&metrics, &workload.classes);
    let factors =
        selector::scale_factors_by_class(simulation.scales, new.as_ref().unwrap_or(&base))?;

    let runs = run_base_and_new(&base, new.as_ref(), |plan, estimate| {
        let clients = workload.clients(&metrics, factors.as_deref(), simulation.seed)?;
        let slowdown = SlowdownModel::default();
        let mut run = RunResults::new(plan, workload.duration, REQUESTS_MAX);
        engine::simulate_server(
            plan,
            (clients, RetryAfterState::default()),
            ExecutingRequests::new(&slowdown, estimate),
            &mut run,
        );
        if run.exceeded_request_limit() { Err(Error::TooMany) } else { Ok(run) }
    })?;

    let mut report = runs.report(None, simulation.expectations)?;
    report.limits = caveats::workload_caveats(&base);
    Ok(finish(report, &runs))
}

fn run_base_and_new<'p>(
    base: &'p RoutingPlan<'p>,
    new: Option<&'p RoutingPlan<'p>>,
    run: impl Fn(&'p RoutingPlan<'p>, ServiceTimeEstimate) -> Result<RunResults, Error>,
) -> Result<ComparedRuns<'p>, Error> {
    let rejected = |stretch| {
        run(new.unwrap_or(base), ServiceTimeEstimate::Likely(stretch)).map(|run| run.rejected())
    };
    let sensitivity =
        Sensitivity { shorter: rejected(SENSITIVITY[0])?, longer: rejected(SENSITIVITY[1])? };
    let new = new.map(|new| Ok((new, run(new, ServiceTimeEstimate::LIKELY)?))).transpose()?;
    Ok(ComparedRuns { base: (base, run(base, ServiceTimeEstimate::LIKELY)?), new, sensitivity })
}
