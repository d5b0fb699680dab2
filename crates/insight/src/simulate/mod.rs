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

use self::backoff::Backoff;
use self::slowdown::{Estimate, Processor, Slowdown};
use self::summary::Runs;
use self::tally::Run;
use crate::trace::{Class, REQUESTS_MAX, Trace};
use crate::{Configuration, Metrics};
pub(crate) use caveats::limits_of_usage;
pub use expectation::{Expectation, Judged};
pub(crate) use forecast::PoolRow;
pub use forecast::{Change, Forecast, Range, Slowed, Verdict};
pub(crate) use plan::Plan;
pub(crate) use replayer::Replayer;
pub use report::{FlowRow, LevelRow, Outcomes, Report, Sensitivity, ServiceTimes};
pub use selector::{Scale, SyntaxError};
pub(crate) use service::executed;
pub use timeline::{LevelTimeline, Point, Timelines};
pub use workload::{Workload, WorkloadError};

/// The factors on service times with which [`Sensitivity`] is measured.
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
    fn plans(&self, metrics: &'a Metrics, classes: &'a [Class]) -> (Plan<'a>, Option<Plan<'a>>) {
        let plan = |configuration| Plan::new(configuration, metrics, classes);
        (plan(self.base), self.new.map(plan))
    }
}

/// Why a simulation cannot be run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The traffic has more than [`REQUESTS_MAX`] requests.
    #[error("the traffic has more than the limit of {REQUESTS_MAX} requests")]
    TooMany,
    /// The log has no request durations, and the metrics have no execution time for this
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
    let (base, new) = simulation.plans(simulation.metrics, &trace.classes);
    let mut replayer = Replayer::new(trace, &base, simulation.seed)?;
    let (_, report) = replayer.compare(simulation, &base, new.as_ref())?;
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
    finish: impl FnOnce(Report, &Runs<'_>) -> T,
) -> Result<T, Error> {
    let metrics = workload.objects_over(simulation.metrics);
    let (base, new) = simulation.plans(&metrics, &workload.classes);
    let factors = selector::factors(simulation.scales, new.as_ref().unwrap_or(&base))?;
    let runs = compare(&base, new.as_ref(), |plan, estimate| {
        let clients = workload.clients(&metrics, factors.as_deref(), simulation.seed)?;
        let (slowdown, mut run) =
            (Slowdown::default(), Run::new(plan, workload.duration, REQUESTS_MAX));
        engine::run(
            plan,
            (clients, Backoff::default()),
            Processor::new(&slowdown, estimate),
            &mut run,
        );
        if run.is_cut_short() { Err(Error::TooMany) } else { Ok(run) }
    })?;
    let mut report = runs.report(None, simulation.expectations)?;
    report.limits = caveats::of_workload(&base);
    Ok(finish(report, &runs))
}

fn compare<'p>(
    base: &'p Plan<'p>,
    new: Option<&'p Plan<'p>>,
    run: impl Fn(&'p Plan<'p>, Estimate) -> Result<Run, Error>,
) -> Result<Runs<'p>, Error> {
    let rejected =
        |stretch| run(new.unwrap_or(base), Estimate::Likely(stretch)).map(|run| run.rejected());
    let sensitivity =
        Sensitivity { shorter: rejected(SENSITIVITY[0])?, longer: rejected(SENSITIVITY[1])? };
    let new = new.map(|new| Ok((new, run(new, Estimate::LIKELY)?))).transpose()?;
    Ok(Runs { base: (base, run(base, Estimate::LIKELY)?), new, sensitivity })
}
