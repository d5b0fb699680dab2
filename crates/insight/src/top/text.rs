//! Formats a `Top` table for a terminal. The HTML page reuses the cells.

use std::fmt;

use super::{Row, Top};
use crate::text::{count_with_noun, format_seconds, row, write_line, write_table};
use crate::trace::Reading;

/// How many rows are listed, unless the format is `{:#}`.
const ROWS: usize = 20;

impl Top {
    pub(crate) fn columns(&self) -> Vec<String> {
        let measures =
            row!["LEVEL", "requests", "seat time", "share", "median wait", "p99 wait", "429s"];
        self.by.iter().map(|by| by.as_str().to_uppercase()).chain(measures).collect()
    }

    pub(crate) fn cells(&self, row: &Row) -> Vec<String> {
        let names = (0..self.by.len()).map(|at| match row.names.get(at).map(String::as_str) {
            Some("") => "(none)",
            Some(name) => name,
            None if at == 0 => "all",
            None => "",
        });
        let time = |time: Option<f64>| time.map_or("-".to_owned(), format_seconds);
        let share = match row.seat_seconds.zip(self.total.seat_seconds) {
            Some((own, all)) if all > 0.0 => format!("{:.0}%", 100.0 * own / all),
            _ => "-".to_owned(),
        };
        let measures = row![
            row.level,
            row.requests,
            time(row.seat_seconds),
            share,
            time(row.median_wait_seconds),
            time(row.p99_wait_seconds),
            row.rejected,
        ];
        names.map(str::to_owned).chain(measures).collect()
    }

    /// Writes the first `most` rows, or all if the format is `{:#}`.
    pub(crate) fn write_rows(&self, out: &mut fmt::Formatter<'_>, most: usize) -> fmt::Result {
        let shown = if out.alternate() { self.rows.len() } else { self.rows.len().min(most) };
        let mut rows = vec![self.columns()];
        rows.extend(self.rows[..shown].iter().chain([&self.total]).map(|row| self.cells(row)));
        write_table(out, &format!("{}<>>>>>>", "<".repeat(self.by.len())), &rows)?;
        if let hidden @ 1.. = self.rows.len() - shown {
            writeln!(out, "{}; --all shows them", count_with_noun(hidden as u64, "more row"))?;
        }
        Ok(())
    }

    /// Names the row that has more than half of the seat time, or warns instead if some seat times
    /// are unknown. Returns `None` for a table with a single row.
    fn describe_heaviest(&self) -> Option<String> {
        let all = self.total.seat_seconds.filter(|_| self.rows.len() > 1)?;
        if self.has_unknown_seat_time {
            return Some("The shares of the seat time may be wrong; see below.".to_owned());
        }
        let (row, own) = self
            .rows
            .iter()
            .find_map(|row| row.seat_seconds.filter(|own| 2.0 * own > all).map(|own| (row, own)))?;
        let names = self.cells(row)[..self.by.len()].join(" ");
        Some(format!("Most of the seat time ({:.0}%) went to {names}.", 100.0 * own / all))
    }
}

/// The alternate form, `{:#}`, lists all rows.
impl fmt::Display for Top {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requests = count_with_noun(self.total.requests, "request");
        let rejected = self.total.rejected;
        writeln!(
            out,
            "{requests} from {:.0} to {:.0}; {rejected} got a 429.",
            self.start, self.end
        )?;
        self.describe_heaviest().iter().try_for_each(|text| write_line(out, text))?;
        writeln!(out)?;

        self.write_rows(out, ROWS)?;
        writeln!(out)?;

        // The events that never reached flow control are counted only for the whole log.
        let bypassed = if self.has_window { 0 } else { self.log.bypassed };
        let notes = Reading { bypassed, ..self.log.clone() }.notes_on_input();
        notes.iter().chain(&self.limits).try_for_each(|note| write_line(out, note))
    }
}
