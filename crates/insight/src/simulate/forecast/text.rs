//! Formats a forecast for a terminal. The HTML page reuses some of the text.

use std::fmt;

use super::{Change, Forecast, PoolRow, Range, Slowed, Verdict};
use crate::simulate::Judged;
use crate::text::{
    count_with_noun, format_seconds, join_first_names, row, write_line, write_paragraph,
    write_table,
};

/// How many rows are listed, unless the format is `{:#}`: changes of each verdict, worker pools, or
/// users of seats.
const CHANGES: usize = 8;
/// How many slowdowns are described.
const SLOWDOWNS: usize = 3;

impl Change {
    pub(crate) const COLUMNS: [&str; 7] =
        ["USER", "FLOW", "", "requests", "simulated 429s", "range", "p99 wait"];

    fn label(&self) -> &'static str {
        match self.verdict {
            Verdict::Loses => "loses",
            Verdict::Gains if self.waits_longer_in_jail() => "waits",
            Verdict::Gains => "gains",
            Verdict::Jailed => "jailed",
        }
    }

    pub(crate) fn cells(&self) -> Vec<String> {
        let Self { base, new, .. } = self;
        let flow = self.flow.strip_suffix(&format!("/{}", self.user)).unwrap_or(&self.flow);
        // Retries count as requests, so each side needs its own number.
        let mut requests = base.requests.to_string();
        if self.range.is_some_and(|range| range.most > new.requests) {
            requests += &format!(" -> up to {}", self.most_requests);
        } else if new.requests != base.requests {
            requests += &format!(" -> {}", new.requests);
        }

        let (verdict, rejected) = match self.is_certain() {
            true => (self.label(), new.rejected.to_string()),
            false => ("?", "?".to_owned()),
        };
        row![
            self.user,
            flow,
            verdict,
            requests,
            format!("{} -> {rejected}", base.rejected),
            self.range.map_or("-".to_owned(), |it| format!("{}..{}", it.least, it.most)),
            format!(
                "{} -> {}",
                format_seconds(base.p99_wait_seconds),
                format_seconds(new.p99_wait_seconds)
            ),
        ]
    }
}

impl Forecast {
    /// Summarises what was simulated, as in `1 server of 600 seats, 80s, 910 simulated requests`.
    pub(crate) fn summary_line(&self) -> String {
        let report = &self.report;
        let mut seats = count_with_noun(self.base_seats, "seat");
        seats
            .extend((report.seats != self.base_seats).then(|| format!(" (new: {})", report.seats)));
        let servers = count_with_noun(report.servers as u64, "server");
        let mut line = format!("{servers} of {seats}, {}", format_seconds(report.seconds));
        if self.is_trusted() {
            line +=
                &format!(", {}", count_with_noun(report.total.base.requests, "simulated request"));
        }
        line
    }

    /// Notes about the input, such as its servers and slowdowns.
    pub(crate) fn notes_on_input(&self) -> Vec<String> {
        let servers = (self.server_names.len() > 1).then(|| {
            format!("servers: {}; --servers 1 joins them", join_first_names(&self.server_names))
        });
        let slowdowns = self.slowdowns.iter().take(SLOWDOWNS).map(|slowed| {
            let Slowed { requests, concurrency: [few, many], .. } = slowed;
            let [short, long] = slowed.seconds.map(format_seconds);
            format!("{requests}: {short} with {few:.0} executing, {long} with {many:.0}")
        });
        servers.into_iter().chain(self.report.notes_on_input()).chain(slowdowns).collect()
    }

    /// Whether to show an expectation as met, and the reason. An untrusted report gives no numbers.
    pub(crate) fn judgement<'a>(&self, judged: &'a Judged) -> (bool, &'a str) {
        match judged.met {
            met if self.is_trusted() => (met, judged.found.as_str()),
            _ if self.is_range_unfounded => (false, "the report cannot be trusted"),
            true => (true, "it holds in the whole range"),
            false => (false, "it does not hold in the whole range"),
        }
    }

    pub(crate) fn describe_rejection_range(&self) -> String {
        let total = &self.report.total;
        let sensitivity = self.report.sensitivity;
        let (which, last) = total.new.map_or(("base", total.base), |new| ("new", new));
        match self.range {
            Some(Range { least, most }) if !self.changes.iter().all(Change::is_certain) => {
                format!("429s ({which}): from {least} to {most}")
            }
            Some(Range { least, most }) => {
                format!("429s ({which}): {}, in a range from {least} to {most}", last.rejected)
            }
            None => format!(
                "429s ({which}) with service times 20% shorter: {}; 20% longer: {}",
                sensitivity.shorter, sensitivity.longer
            ),
        }
    }

    /// Returns the changes to display: at most `most` for each `Verdict`.
    pub(crate) fn top_changes_per_verdict(&self, most: usize) -> Vec<&Change> {
        let verdicts = self.changes.chunk_by(|a, b| a.verdict == b.verdict);
        verdicts.flat_map(|changes| changes.iter().take(most)).collect()
    }

    fn write_pools(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.worker_pools.is_empty() {
            return Ok(());
        }
        let most = if out.alternate() { usize::MAX } else { CHANGES };
        let mut rows = vec![PoolRow::COLUMNS.map(str::to_owned).into()];
        rows.extend(self.worker_pools.iter().take(most).map(PoolRow::cells));
        write_table(out, "<<>>>>", &rows)?;
        if let hidden @ 1.. = self.worker_pools.len().saturating_sub(most) {
            writeln!(out, "{}; --all shows them", count_with_noun(hidden as u64, "more pool"))?;
        }
        writeln!(out)
    }

    /// Writes what follows the answer: the reasons for distrust, and then either the prediction or
    /// what the log shows.
    pub(crate) fn write_summary(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_paragraph(out, &self.further_doubts())?;
        writeln!(out, "{}", self.summary_line())?;

        if self.is_trusted() {
            writeln!(out)?;
            self.write_prediction(out)
        } else if let Some(by_user) = self.top.first() {
            writeln!(out, "\nWho used the seats in the log:")?;
            by_user.write_rows(out, CHANGES)
        } else {
            Ok(())
        }
    }

    /// Writes the users who gain or lose, the worker pools and the range of 429s.
    fn write_prediction(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = &self.report;
        let shown =
            self.top_changes_per_verdict(if out.alternate() { usize::MAX } else { CHANGES });
        if !shown.is_empty() {
            let mut rows = vec![Change::COLUMNS.map(str::to_owned).into()];
            rows.extend(shown.iter().map(|change| change.cells()));
            write_table(out, "<<<>>>>", &rows)?;
            if let hidden @ 1.. = self.changes.len() - shown.len() {
                writeln!(
                    out,
                    "{}; --all shows them",
                    count_with_noun(hidden as u64, "more change")
                )?;
            }
            writeln!(out)?;
        }
        self.write_pools(out)?;

        if let Some(logged) = report.total.logged_rejected {
            writeln!(
                out,
                "429s before: {logged} logged, {} simulated",
                report.total.base.rejected
            )?;
        }
        if let Some(others) = self.outside_jail() {
            writeln!(out, "429s outside the jail: {} -> {} (simulated)", others.base, others.new)?;
        }
        writeln!(out, "{}", self.describe_rejection_range())?;
        self.extrapolation.iter().try_for_each(|text| write_line(out, text))
    }
}

/// The alternate form, `{:#}`, lists all flows.
impl fmt::Display for Forecast {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_paragraph(out, &self.answer())?;
        self.write_summary(out)?;
        for judged in &self.report.expectations {
            let (is_met, reason) = self.judgement(judged);
            let verdict = if is_met { "met" } else { "NOT MET" };
            write_line(out, &format!("{verdict}: {} ({reason})", judged.expectation))?;
        }

        writeln!(out)?;
        self.write_flows(out)?;
        if self.is_trusted() {
            writeln!(out)?;
            self.report.write_levels(out)?;
        }

        for (heading, items) in
            [("Input", &self.notes_on_input()), ("Limits of this simulation", &self.report.limits)]
        {
            if !items.is_empty() {
                writeln!(out, "\n{heading}:")?;
            }
            items.iter().try_for_each(|item| write_line(out, &format!("- {item}")))?;
        }
        Ok(())
    }
}
