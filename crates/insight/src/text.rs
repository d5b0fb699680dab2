//! Formats tables and numbers for a terminal. Names are untrusted input, so all text is made
//! printable before it is written.

use std::fmt;

use api::text::printable;

/// The maximum width of a column. A longer cell overflows, and shifts the rest of its row to the
/// right.
const COLUMN_WIDTH_MAX: usize = 72;

/// Writes one line.
pub(crate) fn write_line(out: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    writeln!(out, "{}", printable(text.trim_end()))
}

/// Writes lines and a blank line after them, or nothing if there are no lines.
pub(crate) fn write_paragraph(out: &mut fmt::Formatter<'_>, lines: &[String]) -> fmt::Result {
    lines.iter().try_for_each(|line| write_line(out, line))?;
    if lines.is_empty() { Ok(()) } else { writeln!(out) }
}

/// Writes aligned rows. `alignment` has `<` or `>` for each column.
pub(crate) fn write_table(
    out: &mut fmt::Formatter<'_>,
    alignment: &str,
    rows: &[Vec<String>],
) -> fmt::Result {
    let mut widths = vec![0; alignment.len()];
    for (width, cell) in rows.iter().flat_map(|row| row.iter().enumerate()) {
        widths[width] = widths[width].max(printable(cell).chars().count().min(COLUMN_WIDTH_MAX));
    }
    rows.iter().try_for_each(|row| {
        let columns = row.iter().zip(&widths).zip(alignment.chars());
        let cells = columns.map(|((cell, width), alignment)| match alignment {
            '>' => format!("{:>width$}", printable(cell)),
            _ => format!("{:<width$}", printable(cell)),
        });
        write_line(out, &cells.collect::<Vec<_>>().join("  "))
    })
}

/// Builds a table row, a `Vec<String>`, from values that implement `Display`.
macro_rules! row {
    ($($cell:expr),* $(,)?) => { vec![$($cell.to_string()),*] };
}
pub(crate) use row;

/// Formats a count with its noun in singular or plural: `1 seat`, `2 seats`.
pub(crate) fn count_with_noun(count: impl Into<u64>, noun: &str) -> String {
    match count.into() {
        1 => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}

/// Joins the first five names with commas, and appends "and others" if there are more.
pub(crate) fn join_first_names(names: &[impl std::borrow::Borrow<str>]) -> String {
    const NAMED: usize = 5;
    names[..names.len().min(NAMED)].join(", ")
        + if names.len() > NAMED { " and others" } else { "" }
}

/// Formats a duration briefly in a suitable unit, as in `250ms` or `1.5s`.
pub(crate) fn format_seconds(seconds: f64) -> String {
    match seconds {
        0.0 => "0".to_owned(),
        ..0.0095 => format!("{:.1}ms", seconds * 1e3),
        ..0.9995 => format!("{:.0}ms", seconds * 1e3),
        ..9.95 => format!("{seconds:.1}s"),
        ..600.0 => format!("{seconds:.0}s"),
        ..7200.0 => format!("{:.0}m", seconds / 60.0),
        _ => format!("{:.1}h", seconds / 3600.0),
    }
}
