//! Replays traffic through two configurations in virtual time.
//!
//! The traffic is a [`log()`], whose service times have to be inferred, or a described
//! [`workload()`]. Equal input gives equal reports.

mod caveats;
mod engine;
mod expectation;
mod plan;
mod replay;
mod report;
mod selector;
mod service;
mod summary;
mod tally;
mod text;
mod timeline;
mod workload;

use self::engine::{Traffic, run};
use self::plan::Plan;
use self::replay::{Arrival, Replay};
use self::summary::Runs;
use self::tally::Run;
use self::workload::Clients;
use crate::trace::{REQUESTS_MAX, Trace};
use crate::{Configuration, Metrics};
pub use expectation::{Expectation, Judged};
pub use report::{FlowRow, LevelRow, Outcomes, Report, Sensitivity, ServiceTimes};
pub use selector::{Scale, SyntaxError};
pub use timeline::{LevelTimeline, Point, Timelines};
pub use workload::{Workload, WorkloadError};

/// Service times are also tried so much shorter and longer.
const SENSITIVITY: [f64; 2] = [0.8, 1.2];

/// What to compare.
pub struct Simulation<'a> {
    /// The present.
    pub base: &'a Configuration,
    /// The proposal; `None` to run the present alone.
    pub new: Option<&'a Configuration>,
    /// The objects and watchers of the cluster.
    pub metrics: &'a Metrics,
    /// Changes of the traffic, for both configurations.
    pub scales: &'a [Scale],
    /// What the proposal has to meet.
    pub expectations: &'a [Expectation],
    /// For all that is drawn at random.
    pub seed: u64,
}

/// Why there is no report.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The traffic has more than [`REQUESTS_MAX`] requests.
    #[error("the traffic has more than the limit of {REQUESTS_MAX} requests")]
    TooMany,
    /// A log has no durations, and the metrics do not make up for it.
    #[error(
        "the log has no durations: give --metrics, for the mean execution time of FlowSchema {0}"
    )]
    NoDurations(String),
    /// A scale or expectation is about no request.
    #[error("{0:?} selects no request")]
    SelectsNothing(String),
}

/// Replays an audit log.
///
/// # Errors
///
/// [`Error`]
pub fn log(simulation: &Simulation<'_>, trace: &Trace) -> Result<Report, Error> {
    let Simulation { base, new, metrics, seed, .. } = *simulation;
    let base = Plan::new(base, metrics, &trace.classes);
    let new = new.map(|new| Plan::new(new, metrics, &trace.classes));
    let proposal = new.as_ref().unwrap_or(&base);
    let factors = selector::factors(simulation.scales, proposal)?;
    let mut random = fastrand::Rng::with_seed(seed);
    let (mut servers, service_times) = service::infer(trace, &base, &mut random)?;
    let replay = |plan, servers: &[Vec<Arrival>], stretch| {
        run_all(plan, trace.span, stretch, servers.iter().map(|it| Replay::new(it)))
    };
    let mut unscaled = None;
    if let Some(factors) = factors {
        unscaled = Some(replay(&base, &servers, 1.0)?.rejected());
        servers = replay::scaled(&servers, &factors, &mut random)?;
    }
    let runs = compare(&base, new.as_ref(), |plan, stretch| replay(plan, &servers, stretch))?;
    let mut report = runs.report(Some(trace), simulation.expectations)?;
    report.distrust =
        caveats::distrust(trace, &base, unscaled.unwrap_or(report.total.base.rejected));
    report.limits = caveats::of_log(trace, &base, &service_times);
    report.service_times = Some(service_times);
    Ok(report)
}

/// Runs a described workload.
///
/// # Errors
///
/// [`Error`]
pub fn workload(simulation: &Simulation<'_>, workload: &Workload) -> Result<Report, Error> {
    let Simulation { base, new, metrics, seed, .. } = *simulation;
    let metrics = workload.objects_over(metrics);
    let base = Plan::new(base, &metrics, &workload.classes);
    let new = new.map(|new| Plan::new(new, &metrics, &workload.classes));
    let factors = selector::factors(simulation.scales, new.as_ref().unwrap_or(&base))?;
    let runs = compare(&base, new.as_ref(), |plan, stretch| {
        let clients = Clients::new(workload, &metrics, factors.as_deref(), seed)?;
        run_all(plan, workload.duration, stretch, [clients])
    })?;
    let mut report = runs.report(None, simulation.expectations)?;
    report.limits = caveats::of_workload(&base);
    Ok(report)
}

fn compare<'p>(
    base: &'p Plan<'p>,
    new: Option<&'p Plan<'p>>,
    run: impl Fn(&'p Plan<'p>, f64) -> Result<Run, Error>,
) -> Result<Runs<'p>, Error> {
    let rejected = |stretch| run(new.unwrap_or(base), stretch).map(|run| run.rejected());
    let sensitivity =
        Sensitivity { shorter: rejected(SENSITIVITY[0])?, longer: rejected(SENSITIVITY[1])? };
    let new = new.map(|new| Ok((new, run(new, 1.0)?))).transpose()?;
    Ok(Runs { base: (base, run(base, 1.0)?), new, sensitivity })
}

/// Each server has levels of its own.
fn run_all(
    plan: &Plan<'_>,
    span: u64,
    stretch: f64,
    servers: impl IntoIterator<Item: Traffic>,
) -> Result<Run, Error> {
    let mut result = Run::new(plan, span);
    servers.into_iter().try_for_each(|traffic| run(plan, traffic, stretch, &mut result))?;
    Ok(result)
}
