//! Extends a simulation's report with the users who gain or lose, and with the uncertainty of its
//! numbers.

mod answer;
mod change;
mod disagreement;
mod focus;
mod pools;
mod text;

use std::collections::BTreeMap;

use serde::Serialize;

use self::focus::Focus;
use super::habits::{ClientAssumptions, WorkerPool};
use super::plan::RoutingPlan;
use super::slowdown::{ExecutionTotals, ServiceTimeEstimate, SlowdownModel};
use super::summary::{ComparedRuns, logged_rejections};
use super::tally::RunResults;
use super::{Doubt, Error, Expectation, LogReplayer, Report, Simulation, Workload, caveats};
use crate::top::{self, Top};
use crate::trace::{SECOND, Trace};
pub use change::{Change, Verdict};
pub use focus::Intent;
pub(crate) use pools::PoolRow;

/// A prediction is reported as unreliable if its relative error may exceed this value.
const RELATIVE_ERROR_MAX: f64 = 0.25;
/// The log shows service times only for some range of concurrency. The report warns if more than
/// this fraction of the simulated execution time is spent outside that range and its margin.
const EXTRAPOLATION_WARNING_THRESHOLD: f64 = 0.1;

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
    /// names. If `--servers` regroups the requests, the servers are numbered instead.
    pub server_names: Vec<String>,
    /// The range of the total number of 429s under the new configuration, or under the base if
    /// there is no new one. `None` if the traffic comes from a workload file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub range: Option<Range>,
    /// The flows that the new configuration affects.
    pub changes: Vec<Change>,
    /// The kinds of requests that the log shows to be slower at higher concurrency.
    pub slowdowns: Vec<Slowed>,
    /// A warning, set if more than 10 % of the simulated execution time was spent at a concurrency
    /// too far from those for which the log has service times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extrapolation: Option<String>,
    /// The throughput and latency of closed-loop clients, which wait for a response before they
    /// send again.
    pub(crate) worker_pools: Vec<PoolRow>,
    /// The log's seat usage, as one table by user and one by resource.
    #[serde(skip)]
    pub(crate) top: Vec<Top>,
    /// The number of logged requests of each flow, by `ComparedRuns::flow_key`.
    #[serde(skip)]
    pub(super) logged_requests: BTreeMap<[String; 4], u64>,
    #[serde(skip)]
    focus: Option<Focus>,
    /// The doubts that the text shows, the most basic first.
    #[serde(skip)]
    doubts: Vec<Doubt>,
    /// Whether there is a doubt other than a wide range, so that even the range means nothing.
    #[serde(skip)]
    is_range_unfounded: bool,
    #[serde(skip)]
    passes: bool,
}

/// The lowest and highest number of 429s that are consistent with the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Range {
    /// The 429s under the most favourable assumptions about service times and clients, minus a
    /// margin for random variation.
    pub least: u64,
    /// The 429s under the least favourable assumptions, plus a margin for random variation.
    pub most: u64,
}

/// How one kind of request slows down: its service time at the lowest and the highest concurrency
/// in the log.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Slowed {
    /// A label such as `list pods by alice`. The user is included only if one user sent all the
    /// requests.
    pub requests: String,
    /// The lowest and the highest number of concurrent requests for which the log has enough
    /// samples.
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
    pub fn of_log(
        simulation: &Simulation<'_>,
        trace: &Trace,
        intent: Intent<'_>,
    ) -> Result<Self, Error> {
        let base = RoutingPlan::new(simulation.base, simulation.metrics, &trace.classes);
        let replayer = LogReplayer::new(trace, &base, simulation.seed)?;
        Self::of_replay(simulation, &base, replayer, intent)
    }

    /// Like [`Self::of_log`], for a caller that has already analysed the log under `base`.
    pub(crate) fn of_replay(
        simulation: &Simulation<'_>,
        base: &RoutingPlan<'_>,
        mut replayer: LogReplayer<'_>,
        intent: Intent<'_>,
    ) -> Result<Self, Error> {
        let trace = replayer.trace;
        let new = simulation.new.map(|new| base.under(new));
        let top = [top::By::User, top::By::Resource].map(|by| {
            top::aggregate_requests(trace, base, &replayer.inferred.executed, &top::Query::new(by))
        });
        let (runs, mut report, mut doubts) =
            replayer.compare_configurations(simulation, base, new.as_ref())?;
        let (plan, likely) = runs.new_or_base();

        // Without a new configuration or scaled traffic, the log shows exactly what the clients do,
        // so no other assumptions about them are simulated.
        let has_change = new.is_some() || !simulation.scales.is_empty();
        let (assumption_sets, mut alternatives): (Vec<_>, Vec<_>) = if has_change {
            replayer.run_alternative_assumptions(plan, likely).unzip()
        } else {
            (Vec::new(), Vec::new())
        };
        alternatives.extend(replayer.run_extreme_service_times(plan));
        let all_runs = Vec::from_iter([likely].into_iter().chain(&alternatives));

        doubts.extend(caveats::metrics_mismatch_warning(base));
        doubts.extend(caveats::missing_watches_warning(&runs));
        doubts.extend(caveats::dependent_bursts_warning(&replayer.habits, &runs));
        report.distrust = doubts.iter().map(Doubt::to_string).collect();
        judge_across_range(simulation.expectations, &mut report, plan, &alternatives)?;

        // `Self::new` decides pass or fail, before a wide range is added to `distrust` below. A
        // wide range must not fail an expectation that holds across all of it.
        let pools = replayer.habits.worker_pools();
        let mut forecast = Self::new(report, &runs, &alternatives, &pools, intent);

        // A jail is meant to help the others, so only their range decides whether it is trusted.
        let all_classes = Vec::from_iter(0..plan.classes.len());
        let (whose, deciding) = match forecast.outside_jail() {
            Some(others) => (" outside the jail", &others.classes),
            None => ("", &all_classes),
        };
        let extremes = &alternatives[assumption_sets.len()..];
        let wide_range = if is_uncertain(deciding, likely, &alternatives) {
            let assumption_sets = [ClientAssumptions::default()].into_iter().chain(assumption_sets);
            let readings = Vec::from_iter(assumption_sets.zip(all_runs));
            let range @ Range { least, most } = Range::of(deciding, likely, &alternatives);
            let mut cause = format!(
                "the range of 429s{whose}, from {least} to {most}, is too wide for a prediction."
            );
            // Only the logged traffic can be compared with the log.
            if new.is_some() && simulation.scales.is_empty() && !forecast.is_range_unfounded {
                let logged = logged_rejections(trace);
                cause.extend(range.compare_with_log(deciding.iter().map(|it| logged[*it]).sum()));
            }
            Some(disagreement::explain(
                cause,
                &replayer.habits,
                plan,
                deciding,
                &readings,
                extremes,
            ))
        } else if has_change {
            pools::uncertain_throughput_warning(&pools, &runs, extremes, &forecast.changes)
        } else {
            None
        };
        if let Some(doubt) = wide_range {
            forecast.report.distrust.push(doubt.to_string());
            if !forecast.is_range_unfounded {
                doubts.push(doubt);
            }
        }

        Ok(Self {
            server_names: trace.servers.iter().map(|server| server.name.clone()).collect(),
            range: Some(Range::of(&all_classes, likely, &alternatives)),
            slowdowns: describe_slowdowns(&replayer.inferred.slowdown, base),
            extrapolation: extrapolation_warning(likely.usage),
            top: top.into(),
            logged_requests: count_logged_requests(trace, &runs),
            doubts,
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
            Self::new(report, runs, &[], &workload.worker_pools(), Intent::Unknown)
        })
    }

    fn new(
        report: Report,
        runs: &ComparedRuns<'_>,
        alternatives: &[RunResults],
        pools: &[WorkerPool],
        intent: Intent<'_>,
    ) -> Self {
        let base_seats = runs.base.0.configuration.server.seats;
        let worker_pools = pools::rows_by_user(pools, runs, alternatives);
        let comparison = change::compare_users(runs, alternatives, intent);
        Self {
            base_seats,
            worker_pools,
            changes: comparison.changes,
            focus: Focus::find(intent, comparison.outside_jail, runs, alternatives),
            ..Self::from_report(report)
        }
    }

    /// Wraps a report, without ranges or changes.
    pub(crate) fn from_report(report: Report) -> Self {
        Self {
            base_seats: report.seats,
            server_names: Vec::new(),
            range: None,
            changes: Vec::new(),
            slowdowns: Vec::new(),
            extrapolation: None,
            worker_pools: Vec::new(),
            top: Vec::new(),
            logged_requests: BTreeMap::new(),
            focus: None,
            doubts: report.distrust.iter().map(|why| Doubt::new(why.clone(), "")).collect(),
            is_range_unfounded: !report.distrust.is_empty(),
            passes: report.passes(),
            report,
        }
    }

    /// Whether all expectations are met. A warning in `Report::distrust` fails them, except for the
    /// warning that the range of 429s or of a throughput is too wide. Returns `true` if there are no
    /// expectations.
    #[must_use]
    pub fn passes(&self) -> bool {
        self.passes
    }

    /// The 429s of the other users, if the new configuration jails a user for their sake.
    pub(crate) fn outside_jail(&self) -> Option<&Focus> {
        self.focus.as_ref().filter(|focus| focus.protected.is_none())
    }
}

impl Range {
    /// Returns the range of the 429s of `classes` over all runs. Each bound is widened by its square
    /// root, to allow for random variation, but not beyond the number of requests.
    fn of(classes: &[usize], likely: &RunResults, alternatives: &[RunResults]) -> Self {
        let runs = || alternatives.iter().chain([likely]);
        let least = runs().map(|run| run.rejected_among(classes)).min().unwrap_or(0);
        let most = runs().map(|run| run.rejected_among(classes)).max().unwrap_or(0);
        let requests = runs().map(|run| run.requests_among(classes)).max().unwrap_or(0);
        Self { least: least - least.isqrt(), most: requests.min(most + most.isqrt()) }
    }

    /// A sentence to append if the whole range lies on one side of the logged number of 429s.
    fn compare_with_log(self, logged: u64) -> Option<String> {
        if (self.least..=self.most).contains(&logged) {
            return None;
        }
        let side = if self.most < logged { "below" } else { "above" };
        Some(format!(" But all of it is {side} the {logged} in the log."))
    }

    fn is_too_wide_to_trust(self) -> bool {
        let width = self.most - self.least;
        width > caveats::REJECTION_TOLERANCE
            && width as f64 > RELATIVE_ERROR_MAX * (self.least + self.most) as f64
    }
}

/// Whether the 429s of `classes` cannot be predicted. That can be so even if their range is narrow,
/// because the prediction (`likely`) may lie at one end of it.
fn is_uncertain(classes: &[usize], likely: &RunResults, alternatives: &[RunResults]) -> bool {
    let predicted = likely.rejected_among(classes);
    let is_too_far = |alternative: &RunResults| {
        let rejected = alternative.rejected_among(classes);
        let miss = predicted.abs_diff(rejected);
        miss > caveats::REJECTION_TOLERANCE.max(alternative.requests_among(classes) / 100)
            && miss as f64 > RELATIVE_ERROR_MAX * rejected as f64
    };
    Range::of(classes, likely, alternatives).is_too_wide_to_trust()
        || alternatives.iter().any(is_too_far)
}

/// Fails each expectation that does not hold in one of the alternative runs.
fn judge_across_range(
    expectations: &[Expectation],
    report: &mut Report,
    plan: &RoutingPlan<'_>,
    alternatives: &[RunResults],
) -> Result<(), Error> {
    for (expectation, judged) in expectations.iter().zip(&mut report.expectations) {
        for alternative in alternatives {
            let result = expectation.evaluate(plan, alternative)?;
            if judged.met && !result.met {
                judged.found += &format!("; elsewhere in the range, {}", result.found);
                judged.met = false;
            }
        }
    }
    Ok(())
}

fn count_logged_requests(trace: &Trace, runs: &ComparedRuns<'_>) -> BTreeMap<[String; 4], u64> {
    let mut by_class = vec![0_u64; trace.classes.len()];
    for request in trace.servers.iter().flat_map(|server| &server.requests) {
        by_class[request.class as usize] += 1;
    }

    let mut by_flow = BTreeMap::new();
    for (class, count) in by_class.into_iter().enumerate() {
        *by_flow.entry(runs.flow_key(class).map(str::to_owned)).or_default() += count;
    }
    by_flow
}

fn describe_slowdowns(slowdown: &SlowdownModel, plan: &RoutingPlan<'_>) -> Vec<Slowed> {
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
        let concurrency: [f64; 2] = curve.observed_concurrency_range()?.into();
        let seconds = concurrency.map(|at| {
            curve.micros * curve.slowdown_factor(at, ServiceTimeEstimate::LIKELY) / SECOND as f64
        });
        Some(Slowed { requests, concurrency, seconds })
    });
    described.collect()
}

fn extrapolation_warning(usage: ExecutionTotals) -> Option<String> {
    (usage.extrapolated > EXTRAPOLATION_WARNING_THRESHOLD * usage.all).then(|| {
        format!(
            "The log does not cover the predicted load. For {:.0}% of the execution time, the \
             number of requests that run at once is about {:.0}, and the log does not show how \
             fast requests are then.",
            100.0 * usage.extrapolated / usage.all,
            usage.extrapolated_concurrency / usage.extrapolated,
        )
    })
}
