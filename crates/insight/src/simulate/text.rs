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

    /// The column headings for [`FlowRow::cells`], each as (heading, subheading), such as
    /// `("429s", "base")`.
    pub(crate) fn columns(&self) -> Vec<(&'static str, &'static str)> {
        let sides = &["base", "new"][..1 + usize::from(self.total.new.is_some())];
        let mut columns = vec![("", "FLOW"), ("", "LEVEL")];
        for group in ["requests", "429s", "median wait", "p99 wait"] {
            let logged = (group == "429s" && self.log.is_some()).then_some(&"logged");
            columns.extend(logged.into_iter().chain(sides).map(|side| (group, *side)));
        }
        columns
    }
}

impl FlowRow {
    pub(crate) fn cells(&self) -> Vec<String> {
        let level = match self.level == self.base_level {
            true => self.level.clone(),
            false => format!("{} (was {})", self.level, self.base_level),
        };
        let sides = || [self.base].into_iter().chain(self.new);
        let mut cells = row![self.name(), level];
        cells.extend(sides().map(|side| side.requests.to_string()));
        let rejected = self.logged_rejected.into_iter().chain(sides().map(|side| side.rejected));
        cells.extend(rejected.map(|count| count.to_string()));
        cells.extend(sides().map(|side| format_seconds(side.median_wait_seconds)));
        cells.extend(sides().map(|side| format_seconds(side.p99_wait_seconds)));
        cells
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
    pub(super) fn write_flows(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = self.columns();
        let groups = columns.iter().map(|(group, _)| group.trim_end_matches(" wait").to_owned());
        let mut rows =
            vec![groups.collect(), columns.iter().map(|(_, name)| (*name).to_owned()).collect()];
        let shown = if out.alternate() { self.flows.len() } else { self.flows.len().min(FLOWS) };
        rows.extend(self.flows[..shown].iter().chain([&self.total]).map(FlowRow::cells));
        write_table(out, &format!("<<{}", ">".repeat(columns.len() - 2)), &rows)?;
        if shown < self.flows.len() {
            let hidden = count_with_noun((self.flows.len() - shown) as u64, "more flow");
            writeln!(out, "{hidden}; --all shows them")?;
        }
        Ok(())
    }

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
