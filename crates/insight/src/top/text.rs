//! Formats a `Top` table for a terminal. The HTML page reuses the cells.

use std::fmt;

use super::{By, Row, Top};
use crate::text::{count_with_noun, format_seconds, row, write_line, write_table};
use crate::trace::Reading;

/// How many rows are listed, unless the format is `{:#}`.
pub(super) const ROWS: usize = 20;

/// Writes a table with the first `most` rows, or all if the format is `{:#}`. Each row starts with
/// `names` names and a level.
pub(super) fn write_first_rows(
    out: &mut fmt::Formatter<'_>,
    names: usize,
    header: Vec<String>,
    rows: impl ExactSizeIterator<Item = Vec<String>>,
    total: Option<Vec<String>>,
    most: usize,
) -> fmt::Result {
    let shown = if out.alternate() { rows.len() } else { rows.len().min(most) };
    let hidden = rows.len() - shown;
    let alignment = "<".repeat(names + 1) + &">".repeat(header.len() - names - 1);
    let table: Vec<_> = [header].into_iter().chain(rows.take(shown)).chain(total).collect();
    write_table(out, &alignment, &table)?;
    if hidden > 0 {
        writeln!(out, "{}; --all shows them", count_with_noun(hidden as u64, "more row"))?;
    }
    Ok(())
}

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
        let rows = self.rows.iter().map(|row| self.cells(row));
        let total = Some(self.cells(&self.total));
        write_first_rows(out, self.by.len(), self.columns(), rows, total, most)
    }

    /// Names the row that has more than half of the seat time, or warns instead if some seat times
    /// are unknown. Returns `None` for a table with a single row, and if the headline has already
    /// named the heaviest user of each troubled level.
    fn describe_heaviest(&self) -> Option<String> {
        let all = self.total.seat_seconds.filter(|_| self.rows.len() > 1)?;
        if self.has_unknown_seat_time {
            return Some("The shares of the seat time may be wrong; see below.".to_owned());
        }
        if self.by == [By::User] && !self.diagnosis.levels.is_empty() {
            return None;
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
        let outcome = match self.other_rejections.is_empty() {
            true => format!("{rejected} got a 429"),
            false => format!("flow control rejected {rejected}. The table counts no other 429s"),
        };
        writeln!(out, "{requests} from {:.0} to {:.0}; {outcome}.", self.start, self.end)?;
        write!(out, "{}", self.other_rejections)?;
        self.describe_heaviest().iter().try_for_each(|text| write_line(out, text))?;
        self.diagnosis.write_headline(out)?;
        writeln!(out)?;

        self.write_rows(out, ROWS)?;

        // The events that never reached flow control are counted only for the whole log.
        let bypassed = if self.has_window { 0 } else { self.log.bypassed };
        let notes = Reading { bypassed, ..self.log.clone() }.notes_on_input();
        if !(notes.is_empty() && self.limits.is_empty()) {
            writeln!(out)?;
        }
        notes.iter().chain(&self.limits).try_for_each(|note| write_line(out, note))?;
        self.diagnosis.write_next_step(out)
    }
}
