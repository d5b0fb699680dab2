//! Formats a report for a terminal. The HTML page reuses some of the text.

use std::fmt;

use super::{FlowRow, Forecast, LevelTimeline, Outcomes, Report};
use crate::text::{count_with_noun, format_seconds, row, write_table};

/// How many flows are listed, unless the format is `{:#}`.
const FLOWS: usize = 20;

impl Report {
    /// Notes about the input, such as the sources of its service times.
    pub(crate) fn notes_on_input(&self) -> Vec<String> {
        let service_times = self.service_times.map(|times| {
            let sources = [
                (times.server_log, "from the server's log"),
                (times.annotated, "from annotated waits"),
                (times.without_wait, "of requests that did not wait"),
                (times.inferred, "inferred"),
                (times.drawn, "drawn from similar requests"),
                (times.from_metrics, "from metrics"),
            ];
            let used = sources.iter().filter(|(count, _)| *count > 0);
            let used: Vec<_> = used.map(|(count, source)| format!("{count} {source}")).collect();
            format!("service times: {}", used.join(", "))
        });
        service_times
            .into_iter()
            .chain(self.log.iter().flat_map(|log| log.notes_on_input()))
            .collect()
    }
}

impl Forecast {
    /// The column headings for [`Self::flow_cells`], each as (heading, subheading), such as
    /// `("429s", "base")`. An untrusted report has only the logged numbers.
    pub(crate) fn flow_columns(&self) -> Vec<(&'static str, &'static str)> {
        let sides = &["base", "new"][..self.shown_sides(&self.report.total).len()];
        let mut columns = vec![("", "FLOW"), ("", "LEVEL")];
        for (group, is_logged) in [
            ("requests", !self.logged_requests.is_empty()),
            ("429s", self.report.log.is_some()),
            ("median wait", false),
            ("p99 wait", false),
        ] {
            let logged = is_logged.then_some(&"logged");
            columns.extend(logged.into_iter().chain(sides).map(|side| (group, *side)));
        }
        columns
    }

    pub(crate) fn flow_cells(&self, flow: &FlowRow) -> Vec<String> {
        let level = match flow.level == flow.base_level {
            true => flow.level.clone(),
            false => format!("{} (was {})", flow.level, flow.base_level),
        };
        let sides = self.shown_sides(flow);
        let requests =
            self.logged_requests_of(flow).into_iter().chain(sides.iter().map(|side| side.requests));
        let rejected =
            flow.logged_rejected.into_iter().chain(sides.iter().map(|side| side.rejected));

        let mut cells = row![flow.name(), level];
        cells.extend(requests.chain(rejected).map(|count| count.to_string()));
        cells.extend(sides.iter().map(|side| format_seconds(side.median_wait_seconds)));
        cells.extend(sides.iter().map(|side| format_seconds(side.p99_wait_seconds)));
        cells
    }

    fn shown_sides(&self, flow: &FlowRow) -> Vec<Outcomes> {
        match self.is_trusted() {
            true => [flow.base].into_iter().chain(flow.new).collect(),
            false => Vec::new(),
        }
    }

    fn logged_requests_of(&self, flow: &FlowRow) -> Option<u64> {
        if self.logged_requests.is_empty() {
            return None;
        }
        let is_total = flow.schema.is_empty();
        if is_total {
            return Some(self.logged_requests.values().sum());
        }
        let key = [&flow.schema, &flow.distinguisher, &flow.level, &flow.base_level];
        Some(self.logged_requests.get(&key.map(String::clone)).copied().unwrap_or(0))
    }

    pub(super) fn write_flows(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { flows, total, .. } = &self.report;
        let columns = self.flow_columns();
        let groups = columns.iter().map(|(group, _)| group.trim_end_matches(" wait").to_owned());
        let mut rows =
            vec![groups.collect(), columns.iter().map(|(_, name)| (*name).to_owned()).collect()];
        let shown = if out.alternate() { flows.len() } else { flows.len().min(FLOWS) };
        rows.extend(flows[..shown].iter().chain([total]).map(|flow| self.flow_cells(flow)));

        write_table(out, &format!("<<{}", ">".repeat(columns.len() - 2)), &rows)?;
        if shown < flows.len() {
            let hidden = count_with_noun((flows.len() - shown) as u64, "more flow");
            writeln!(out, "{hidden}; --all shows them")?;
        }
        Ok(())
    }
}

impl Outcomes {
    /// Formats the 429s by reason, as in `12 queue-full, 3 time-out`.
    pub(crate) fn format_rejection_reasons(&self) -> String {
        let counts = [self.queue_full, self.concurrency_limit, self.time_out];
        let reasons = apf::queueset::RejectReason::ALL.iter().zip(counts).filter(|(_, it)| *it > 0);
        let reasons: Vec<_> =
            reasons.map(|(why, count)| format!("{count} {}", why.as_str())).collect();
        if reasons.is_empty() { "none".to_owned() } else { reasons.join(", ") }
    }
}

/// Formats the range of a level's seat limit over time, as in `10..25`.
fn format_seat_limit_range(timelines: &[LevelTimeline], level: &str) -> String {
    let found = timelines.binary_search_by(|timeline| timeline.level.as_str().cmp(level));
    let Some(timeline) = found.ok().map(|at| &timelines[at]).filter(|it| !it.exempt) else {
        return "-".to_owned();
    };
    let limits = || timeline.points.iter().map(|point| point.limit.round() as u64);
    match (limits().min().unwrap_or(0), limits().max().unwrap_or(0)) {
        (least, most) if least == most => least.to_string(),
        (least, most) => format!("{least}..{most}"),
    }
}

/// The alternate form, `{:#}`, lists all flows.
impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        Forecast::from_report(self.clone()).fmt(out)
    }
}

impl Report {
    pub(super) fn write_levels(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut rows = vec![row!["LEVEL", "", "SEATS", "429s"]];
        let new = self.timelines.new.as_deref().unwrap_or_default();
        for level in &self.levels {
            let sides = [("base", level.base, &*self.timelines.base), ("new", level.new, new)];
            rows.extend(sides.into_iter().filter_map(|(side, outcomes, timelines)| {
                Some(row![
                    level.level,
                    side,
                    format_seat_limit_range(timelines, &level.level),
                    outcomes?.format_rejection_reasons()
                ])
            }));
        }
        write_table(out, "<<><", &rows)
    }
}
