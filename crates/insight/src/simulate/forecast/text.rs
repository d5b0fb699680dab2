//! Formats a forecast for a terminal. The HTML page reuses some of the text.

use std::fmt;

use super::{Change, Forecast, PoolRow, Range, Slowed, Verdict};
use crate::text::{counted, line, named, row, seconds, table};

/// How many changes of each verdict are listed, unless the format is `{:#}`.
const CHANGES: usize = 8;
/// How many slowdowns are described.
const SLOWDOWNS: usize = 3;

impl Verdict {
    fn word(self) -> &'static str {
        match self {
            Self::Loses => "loses",
            Self::Gains => "gains",
            Self::Jailed => "jailed",
        }
    }
}

impl Change {
    pub(crate) const COLUMNS: [&str; 7] =
        ["USER", "FLOW", "", "requests", "simulated 429s", "range", "p99 wait"];

    pub(crate) fn cells(&self) -> Vec<String> {
        let Self { base, new, .. } = self;
        let flow = self.flow.strip_suffix(&format!("/{}", self.user)).unwrap_or(&self.flow);
        row![
            self.user,
            flow,
            self.verdict.word(),
            new.requests,
            format!("{} -> {}", base.rejected, new.rejected),
            self.range.map_or("-".to_owned(), |it| format!("{}..{}", it.least, it.most)),
            format!("{} -> {}", seconds(base.p99_wait_seconds), seconds(new.p99_wait_seconds)),
        ]
    }
}

impl Forecast {
    /// Summarises what was simulated, as in `1 server of 600 seats, 80s, 910 simulated requests`.
    pub(crate) fn scope(&self) -> String {
        let report = &self.report;
        let mut seats = counted(self.base_seats, "seat");
        seats
            .extend((report.seats != self.base_seats).then(|| format!(" (new: {})", report.seats)));
        let servers = counted(report.servers as u64, "server");
        let requests = counted(report.total.base.requests, "simulated request");
        format!("{servers} of {seats}, {}, {requests}", seconds(report.seconds))
    }

    /// Notes about the input, such as its servers and slowdowns.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let servers = (self.server_names.len() > 1)
            .then(|| format!("servers: {}; --servers 1 joins them", named(&self.server_names)));
        let slowdowns = self.slowdowns.iter().take(SLOWDOWNS).map(|slowed| {
            let Slowed { requests, concurrency: [few, many], .. } = slowed;
            let [short, long] = slowed.seconds.map(seconds);
            format!("{requests}: {short} with {few:.0} executing, {long} with {many:.0}")
        });
        servers.into_iter().chain(self.report.remarks()).chain(slowdowns).collect()
    }

    /// Sums the 429s of the flows that are throttled on purpose, as [base, new]. Returns `None` if
    /// there are no such flows.
    pub(crate) fn jailed(&self) -> Option<[u64; 2]> {
        let jailed = self.changes.iter().filter(|change| change.verdict == Verdict::Jailed);
        let counts = jailed.map(|change| [change.base.rejected, change.new.rejected]);
        counts.reduce(|sum, it| [sum[0] + it[0], sum[1] + it[1]])
    }

    pub(crate) fn range_sentence(&self) -> String {
        let (total, sensitivity) = (&self.report.total, self.report.sensitivity);
        let (which, last) = total.new.map_or(("base", total.base), |new| ("new", new));
        match self.range {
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
    pub(crate) fn first_changes(&self, most: usize) -> Vec<&Change> {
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
        table(out, "<<>>>>", &rows)?;
        if let hidden @ 1.. = self.worker_pools.len().saturating_sub(most) {
            writeln!(out, "{}; --all shows them", counted(hidden as u64, "more pool"))?;
        }
        writeln!(out)
    }

    /// Writes the top of the report: warnings, the users who gain or lose, worker pools and the
    /// range of 429s.
    pub(crate) fn write_summary(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let report = &self.report;
        report
            .distrust
            .iter()
            .try_for_each(|why| line(out, &format!("CANNOT BE TRUSTED: {why}")))?;
        writeln!(out, "{}\n", self.scope())?;
        let shown = self.first_changes(if out.alternate() { usize::MAX } else { CHANGES });
        if !shown.is_empty() {
            let mut rows = vec![Change::COLUMNS.map(str::to_owned).into()];
            rows.extend(shown.iter().map(|change| change.cells()));
            table(out, "<<<>>>>", &rows)?;
            if let hidden @ 1.. = self.changes.len() - shown.len() {
                writeln!(out, "{}; --all shows them", counted(hidden as u64, "more change"))?;
            }
            writeln!(out)?;
        } else if report.total.new.is_some() && self.range.is_some() {
            writeln!(out, "No flow gains or loses.")?;
        }
        self.write_pools(out)?;
        if let Some(logged) = report.total.logged_rejected {
            writeln!(
                out,
                "429s before: {logged} logged, {} simulated",
                report.total.base.rejected
            )?;
        }
        if let Some(([base, new], total)) = self.jailed().zip(report.total.new) {
            let (base, new) = (report.total.base.rejected - base, total.rejected - new);
            writeln!(out, "429s outside the jail: {base} -> {new} (simulated)")?;
        }
        writeln!(out, "{}", self.range_sentence())?;
        self.fix.iter().try_for_each(|fix| line(out, &fix.to_string()))?;
        self.extrapolation.iter().try_for_each(|text| line(out, text))
    }
}

/// The alternate form, `{:#}`, lists all flows.
impl fmt::Display for Forecast {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_summary(out)?;
        for judged in &self.report.expectations {
            let verdict = if judged.met { "met" } else { "NOT MET" };
            line(out, &format!("{verdict}: {} ({})", judged.expectation, judged.found))?;
        }
        writeln!(out)?;
        self.report.write_flows(out)?;
        writeln!(out)?;
        self.report.write_levels(out)?;
        for (heading, items) in
            [("Input", &self.remarks()), ("Limits of this simulation", &self.report.limits)]
        {
            if !items.is_empty() {
                writeln!(out, "\n{heading}:")?;
            }
            items.iter().try_for_each(|item| line(out, &format!("- {item}")))?;
        }
        Ok(())
    }
}
