//! Extends a simulation's report with the users who gain or lose, and with the uncertainty of its
//! numbers.

mod change;
mod disagreement;
mod fix;
mod pools;
mod text;

use serde::Serialize;

use self::fix::DedicatedLevel;
use super::habits::{LogReading, Pool};
use super::plan::Plan;
use super::slowdown::{Estimate, Slowdown, Usage};
use super::summary::Runs;
use super::tally::Run;
use super::{Error, Replayer, Report, Simulation, Workload, caveats};
use crate::top::{self, Top};
use crate::trace::{SECOND, Trace};
pub use change::{Change, Verdict};
pub(crate) use pools::PoolRow;

/// The largest relative error that a trusted prediction may have.
const WIDTH_MAX: f64 = 0.25;
/// The report warns of extrapolation if more than this fraction of the simulated execution time is
/// at a concurrency that the log does not cover.
const UNSEEN_MIN: f64 = 0.1;

/// A [`Report`], plus its uncertainty and the users who gain or lose.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Forecast {
    /// The simulation's result under the likeliest assumptions.
    #[serde(flatten)]
    pub report: Report,
    /// The seats of each server under the base configuration.
    pub base_seats: u64,
    /// The names of the API servers, taken from the logging service's metadata or from the file
    /// names.
    pub server_names: Vec<String>,
    /// The range of the total number of 429s under the new configuration, or under the base if
    /// there is no new one. `None` if the traffic comes from a workload file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub range: Option<Range>,
    /// The flows that the new configuration affects.
    pub changes: Vec<Change>,
    /// The kinds of requests that the log shows to be slower at higher concurrency.
    pub slowdowns: Vec<Slowed>,
    /// A warning, set if the simulation ran at a concurrency for which the log has no service
    /// times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extrapolation: Option<String>,
    /// The throughput and latency of closed-loop clients, which wait for a response before they
    /// send again.
    pub(crate) worker_pools: Vec<PoolRow>,
    /// A suggested priority level in which the user with the most 429s would get none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fix: Option<DedicatedLevel>,
    /// The log's seat usage, as one table by user and one by resource.
    #[serde(skip)]
    pub(crate) top: Vec<Top>,
    #[serde(skip)]
    passes: bool,
}

/// The lowest and highest number of 429s that are consistent with the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Range {
    /// The 429s under the most favourable assumptions about service times and clients.
    pub least: u64,
    /// The 429s under the least favourable assumptions.
    pub most: u64,
}

/// How one kind of request slows down: its service time at the lowest and the highest concurrency
/// in the log.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Slowed {
    /// The requests' verb and resource, and the user if all come from the same user.
    pub requests: String,
    /// The lowest and the highest number of requests that the server executed at once.
    pub concurrency: [f64; 2],
    /// The mean service time at each of the two concurrencies.
    pub seconds: [f64; 2],
}

impl Forecast {
    /// Replays an audit log.
    ///
    /// # Errors
    ///
    /// [`Error`]
    pub fn of_log(simulation: &Simulation<'_>, trace: &Trace) -> Result<Self, Error> {
        let (base, new) = simulation.plans(simulation.metrics, &trace.classes);
        let mut replayer = Replayer::new(trace, &base, simulation.seed)?;
        let top = [top::By::User, top::By::Resource].map(|by| {
            top::of_usage(trace, &base, &replayer.inferred.executed, &top::Query::new(by))
        });
        let (runs, report) = replayer.compare(simulation, &base, new.as_ref())?;
        let (plan, likely) = runs.last();
        // Without a new configuration or scaled traffic, the log shows exactly what the clients do,
        // so no other assumptions about them are simulated.
        let (readings, mut ends) = if new.is_none() && simulation.scales.is_empty() {
            (Vec::new(), Vec::new())
        } else {
            replayer.other_readings(plan, likely).unzip()
        };
        ends.extend(replayer.other_service_times(plan));
        let all_runs = Vec::from_iter([likely].into_iter().chain(&ends));
        let mut forecast = Self::new(report, &runs, &ends, &replayer.habits.pools());
        forecast.report.distrust.extend(caveats::other_configuration(&base));
        forecast.report.distrust.extend(caveats::missing_watches(&runs));
        forecast.report.distrust.extend(caveats::moved_bursts(&replayer.habits, &runs));
        let range = Range::of(ends.iter().chain([likely]).map(Run::rejected));
        for (expectation, judged) in
            simulation.expectations.iter().zip(&mut forecast.report.expectations)
        {
            for end in &ends {
                let at_end = expectation.judge(plan, end)?;
                if judged.met && !at_end.met {
                    judged.found += &format!("; elsewhere in the range, {}", at_end.found);
                    judged.met = false;
                }
            }
        }
        // Compute this before a wide range is added to `distrust` below: an expectation that holds
        // across the whole range must pass, however wide the range is.
        forecast.passes = forecast.report.passes();
        if forecast.report.distrust.is_empty() {
            forecast.fix = DedicatedLevel::find(&replayer, plan, &all_runs);
        }
        if range.is_wide() || ends.iter().any(|end| is_far(likely, end)) {
            let service_times = disagreement::of_service_times(&ends[readings.len()..]);
            let readings = [LogReading::default()].into_iter().chain(readings);
            let clients = disagreement::of_clients(
                &replayer.habits,
                plan,
                &Vec::from_iter(readings.zip(all_runs)),
            );
            let Range { least, most } = range;
            let mut doubt =
                format!("the range of 429s, from {least} to {most}, is too wide for a prediction.");
            doubt.extend(clients.into_iter().chain(service_times).map(|cause| format!(" {cause}")));
            forecast.report.distrust.push(doubt);
        }
        Ok(Self {
            server_names: trace.servers.iter().map(|server| server.name.clone()).collect(),
            range: Some(range),
            slowdowns: slowdowns(&replayer.inferred.slowdown, &base),
            extrapolation: extrapolation(likely.usage),
            top: top.into(),
            ..forecast
        })
    }

    /// Simulates the traffic that a workload file describes.
    ///
    /// # Errors
    ///
    /// [`Error`]
    pub fn of_workload(simulation: &Simulation<'_>, workload: &Workload) -> Result<Self, Error> {
        super::run_workload(simulation, workload, |report, runs| {
            Self::new(report, runs, &[], &workload.pools())
        })
    }

    fn new(report: Report, runs: &Runs<'_>, ends: &[Run], pools: &[Pool]) -> Self {
        let base_seats = runs.base.0.configuration.server.seats;
        let worker_pools = pools::rows(pools, runs, ends);
        Self { base_seats, worker_pools, changes: change::all(runs, ends), ..Self::bare(report) }
    }

    /// Wraps a report, without ranges or changes.
    pub(crate) fn bare(report: Report) -> Self {
        Self {
            base_seats: report.seats,
            server_names: Vec::new(),
            range: None,
            changes: Vec::new(),
            slowdowns: Vec::new(),
            extrapolation: None,
            worker_pools: Vec::new(),
            fix: None,
            top: Vec::new(),
            passes: report.passes(),
            report,
        }
    }

    /// Whether all expectations are met and the simulation can be trusted. A wide range of 429s is
    /// no failure if the expectations hold across the whole range.
    #[must_use]
    pub fn passes(&self) -> bool {
        self.passes
    }
}

impl Range {
    /// Returns the range from the lowest to the highest count. Each bound is widened by its square
    /// root, to allow for random variation.
    fn of(counts: impl Iterator<Item = u64> + Clone) -> Self {
        let (least, most) = (counts.clone().min().unwrap_or(0), counts.max().unwrap_or(0));
        Self { least: least - least.isqrt(), most: most + most.isqrt() }
    }

    fn is_wide(self) -> bool {
        let width = self.most - self.least;
        width > caveats::FEW_REJECTIONS
            && width as f64 > WIDTH_MAX * (self.least + self.most) as f64
    }
}

/// Whether the predicted 429s (`likely`) would be too far off if the alternative run `end` were
/// correct. That can happen even in a narrow range, because the prediction need not be in its
/// middle.
fn is_far(likely: &Run, end: &Run) -> bool {
    let miss = likely.rejected().abs_diff(end.rejected());
    miss > caveats::FEW_REJECTIONS.max(end.requests as u64 / 100)
        && miss as f64 > WIDTH_MAX * end.rejected() as f64
}

fn slowdowns(slowdown: &Slowdown, plan: &Plan<'_>) -> Vec<Slowed> {
    let curves = slowdown.curves.iter().enumerate().filter(|(_, curve)| !curve.is_flat());
    let mut curves: Vec<_> = curves.collect();
    curves.sort_by_key(|(index, _)| *index == 0);
    let described = curves.into_iter().filter_map(|(index, curve)| {
        let mut classes = (0..).zip(plan.classes).filter(|(it, _)| slowdown.curve_of(*it) == index);
        let (_, first) = classes.next()?;
        let what = format!("{} {}", first.shape.verb, first.shape.resource_name());
        let requests = match classes.all(|(_, class)| class.user.name == first.user.name) {
            _ if index == 0 => "other requests".to_owned(),
            true => format!("{what} by {}", first.user.name),
            false => what,
        };
        let concurrency: [f64; 2] = curve.seen()?.into();
        let seconds =
            concurrency.map(|at| curve.micros * curve.factor(at, Estimate::LIKELY) / SECOND as f64);
        Some(Slowed { requests, concurrency, seconds })
    });
    described.collect()
}

fn extrapolation(usage: Usage) -> Option<String> {
    (usage.unseen > UNSEEN_MIN * usage.all).then(|| {
        format!(
            "The log does not cover the predicted load. For {:.0}% of the execution time, the \
             number of requests that run at once is about {:.0}, and the log does not show how \
             fast requests are then.",
            100.0 * usage.unseen / usage.all,
            usage.unseen_concurrency / usage.unseen,
        )
    })
}
