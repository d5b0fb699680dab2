//! Formats a `Top` table for a terminal. The HTML page reuses the cells.

use std::fmt;

use super::{Row, Top};
use crate::text::{count_with_noun, format_seconds, row, write_line, write_table};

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
}

/// The alternate form, `{:#}`, lists all rows.
impl fmt::Display for Top {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requests = count_with_noun(self.total.requests, "request");
        writeln!(out, "{requests} from {:.0} to {:.0}", self.start, self.end)?;
        self.log.notes_on_input().iter().try_for_each(|remark| write_line(out, remark))?;
        writeln!(out)?;
        let shown = if out.alternate() { self.rows.len() } else { self.rows.len().min(ROWS) };
        let mut rows = vec![self.columns()];
        rows.extend(self.rows[..shown].iter().chain([&self.total]).map(|row| self.cells(row)));
        write_table(out, &format!("{}<>>>>>>", "<".repeat(self.by.len())), &rows)?;
        if let hidden @ 1.. = self.rows.len() - shown {
            writeln!(out, "{}; --all shows them", count_with_noun(hidden as u64, "more row"))?;
        }
        writeln!(out)?;
        self.limits.iter().try_for_each(|limit| write_line(out, limit))
    }
}
