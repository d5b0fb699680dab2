//! Aggregates the counters of each request class into the rows of a report.

use std::collections::BTreeMap;

use super::plan::RoutingPlan;
use super::tally::RunResults;
use super::{Error, Expectation, FlowRow, LevelRow, Outcomes, Report, Sensitivity, Timelines};
use crate::trace::{Outcome, Trace};

pub(super) struct ComparedRuns<'p> {
    pub(super) base: (&'p RoutingPlan<'p>, RunResults),
    pub(super) new: Option<(&'p RoutingPlan<'p>, RunResults)>,
    pub(super) sensitivity: Sensitivity,
}

/// Identifies a row of the report: [FlowSchema, distinguisher, level, level under the base
/// configuration].
type FlowKey<'a> = [&'a str; 4];

impl<'p> ComparedRuns<'p> {
    /// The run under the new configuration, or under the base if there is no new one.
    pub(super) fn new_or_base(&self) -> &(&'p RoutingPlan<'p>, RunResults) {
        self.new.as_ref().unwrap_or(&self.base)
    }

    pub(super) fn flow_key(&self, class: usize) -> FlowKey<'p> {
        let (plan, _) = self.new_or_base();
        let placed = plan.routes[class].placed;
        let base = self.base.0.routes[class].placed;
        let distinguisher = placed.distinguisher(&plan.classes[class].digest());
        [placed.schema_name(), distinguisher, placed.level_name(), base.level_name()]
    }

    /// Builds the parts of a report that logs and workloads have in common.
    pub(super) fn report(
        &self,
        trace: Option<&Trace>,
        expectations: &[Expectation],
    ) -> Result<Report, Error> {
        let (plan, run) = self.new_or_base();
        let logged = trace.map(logged_rejections);
        let all: Vec<usize> = (0..plan.classes.len()).collect();
        let start = trace.and_then(|trace| jiff::Timestamp::from_microsecond(trace.start).ok());
        let expectations = expectations.iter().map(|expectation| expectation.evaluate(plan, run));

        Ok(Report {
            distrust: Vec::new(),
            servers: trace.map_or(1, |trace| trace.servers.len()),
            seats: plan.configuration.server.seats,
            start: start.map(|start| format!("{start:.0}")),
            seconds: run.timeline.span_seconds(),
            log: trace.map(|trace| trace.reading.clone()),
            service_times: None,
            total: self.flow_row([""; 4], &all, logged.as_deref()),
            flows: self.flow_rows(logged.as_deref()),
            levels: self.levels(),
            sensitivity: self.sensitivity,
            expectations: expectations.collect::<Result<_, _>>()?,
            limits: Vec::new(),
            timelines: Timelines {
                step_seconds: run.timeline.step_seconds(),
                base: self.base.1.timeline.timelines(),
                new: self.new.as_ref().map(|(_, run)| run.timeline.timelines()),
            },
        })
    }

    pub(super) fn flow_row(
        &self,
        key: FlowKey<'_>,
        classes: &[usize],
        logged: Option<&[u64]>,
    ) -> FlowRow {
        let [schema, distinguisher, level, base_level] = key.map(str::to_owned);
        FlowRow {
            schema,
            distinguisher,
            level,
            base_level,
            logged_rejected: logged.map(|logged| classes.iter().map(|class| logged[*class]).sum()),
            base: self.base.1.outcomes(classes),
            new: self.new.as_ref().map(|(_, run)| run.outcomes(classes)),
        }
    }

    fn flow_rows(&self, logged: Option<&[u64]>) -> Vec<FlowRow> {
        let flows = group_classes_by(self.base.0, |class| self.flow_key(class));
        let rows = flows.iter().map(|(key, classes)| self.flow_row(*key, classes, logged));
        let mut rows: Vec<_> = rows.filter(|row| row.base.requests > 0).collect();
        rows.sort_by_key(|row| {
            worst_first_sort_key([Some(row.base), row.new], row.logged_rejected)
        });
        rows
    }

    fn levels(&self) -> Vec<LevelRow> {
        let mut levels: BTreeMap<&str, [Option<Outcomes>; 2]> = BTreeMap::new();
        for (side, (plan, run)) in [&self.base].into_iter().chain(&self.new).enumerate() {
            for (level, classes) in
                group_classes_by(plan, |class| plan.routes[class].placed.level_name())
            {
                let outcomes = run.outcomes(&classes);
                if outcomes.requests > 0 {
                    levels.entry(level).or_default()[side] = Some(outcomes);
                }
            }
        }
        let rows = levels.into_iter().map(|(name, [base, new])| LevelRow {
            level: name.into(),
            base,
            new,
        });
        let mut rows: Vec<_> = rows.collect();
        rows.sort_by_key(|row| worst_first_sort_key([row.base, row.new], None));
        rows
    }
}

pub(super) fn group_classes_by<K: Ord>(
    plan: &RoutingPlan<'_>,
    key: impl Fn(usize) -> K,
) -> BTreeMap<K, Vec<usize>> {
    let mut groups: BTreeMap<K, Vec<usize>> = BTreeMap::new();
    (0..plan.classes.len()).for_each(|class| groups.entry(key(class)).or_default().push(class));
    groups
}

fn worst_first_sort_key(sides: [Option<Outcomes>; 2], logged: Option<u64>) -> impl Ord + use<> {
    let keys = sides.into_iter().flatten().map(|side| {
        (
            side.rejected.max(logged.unwrap_or(0)),
            (side.p99_wait_seconds * 1e6) as u64,
            side.requests,
        )
    });
    std::cmp::Reverse(keys.max())
}

/// The number of logged 429s of each class.
pub(super) fn logged_rejections(trace: &Trace) -> Vec<u64> {
    let mut counts = vec![0; trace.classes.len()];
    for request in trace.servers.iter().flat_map(|server| &server.requests) {
        counts[request.class as usize] += u64::from(request.outcome == Outcome::Rejected);
    }
    counts
}
