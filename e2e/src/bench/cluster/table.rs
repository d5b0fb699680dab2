//! The figures of several servers, side by side.

use std::fmt;

/// The unit of a figure. Lower is better for all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds of processor time, for one operation or for a whole phase.
    ProcessorMilliseconds,
    /// Seconds of wall-clock time.
    Seconds,
    /// Kilobytes.
    Kilobytes,
    /// Megabytes of resident memory.
    Megabytes,
    /// A number without a unit: one figure divided by another, or a count.
    Ratio,
}

/// One measurement of one server.
#[derive(Debug, Clone, PartialEq)]
pub struct Figure {
    /// The row label.
    pub name: String,
    /// The result.
    pub value: f64,
    /// The unit of the value.
    pub unit: Unit,
}

impl Figure {
    pub(super) fn new(name: impl Into<String>, value: f64, unit: Unit) -> Self {
        Self { name: name.into(), value, unit }
    }

    pub(super) fn memory(name: impl Into<String>, kilobytes: u64) -> Self {
        Self::new(name, kilobytes as f64 / 1_024.0, Unit::Megabytes)
    }

    pub(super) fn text(&self) -> String {
        let value = self.value;
        match self.unit {
            Unit::ProcessorMilliseconds => format!("{value:.3} ms"),
            Unit::Seconds => format!("{value:.2} s"),
            Unit::Kilobytes => format!("{value:.1} kB"),
            Unit::Megabytes => format!("{value:.0} MB"),
            Unit::Ratio => format!("{value:.2}"),
        }
    }
}

/// The results of a run.
#[derive(Debug, Clone)]
pub struct Table {
    /// What was measured, such as the size of the cluster and the encoding.
    pub title: String,
    /// The name and the figures of each server, this one first. All have the same rows.
    pub columns: Vec<(&'static str, Vec<Figure>)>,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}; ms are the server's processor time for one operation", self.title)?;
        self.write_rows(f, Figure::text)
    }
}

impl Table {
    /// Writes the table without its title. `text` formats each cell.
    pub(super) fn write_rows(
        &self,
        f: &mut fmt::Formatter<'_>,
        text: impl Fn(&Figure) -> String,
    ) -> fmt::Result {
        let Some(((_, ours), others)) = self.columns.split_first() else { return Ok(()) };
        let width = ours.iter().map(|figure| figure.name.len()).max().unwrap_or_default();
        write!(f, "  {:width$}", "")?;
        for (server, _) in &self.columns {
            write!(f, "{server:>25}")?;
        }
        writeln!(f, "{}", if others.is_empty() { "" } else { "  times better" })?;

        for (row, own) in ours.iter().enumerate() {
            write!(f, "  {:width$}", own.name)?;
            let cells: Vec<_> =
                self.columns.iter().filter_map(|(_, figures)| figures.get(row)).collect();
            for cell in &cells {
                write!(f, "{:>25}", text(cell))?;
            }

            // Each server is compared with the last one.
            if let [first @ .., last] = &cells[..]
                && !first.is_empty()
                && first.iter().all(|cell| cell.value > 0.0 && cell.unit != Unit::Ratio)
            {
                let times = first.iter().map(|cell| format!("{:.1}", last.value / cell.value));
                write!(f, "  {:>12}", times.collect::<Vec<_>>().join(", "))?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ratio_is_the_baseline_divided_by_this_server() {
        let column = |time, kilobytes| {
            let time = Figure::new("get", time, Unit::ProcessorMilliseconds);
            vec![time, Figure::memory("memory", kilobytes)]
        };
        let columns = vec![("ours", column(0.25, 0)), ("theirs", column(2.0, 2_048))];
        let text = Table { title: "a run".to_owned(), columns }.to_string();
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(
            text.lines().skip(1).map(words).collect::<Vec<_>>(),
            ["ours theirs times better", "get 0.250 ms 2.000 ms 8.0", "memory 0 MB 2 MB"]
        );
        let columns = [0.25, 0.5, 2.0].map(|time| ("a server", column(time, 0))).into();
        let text = Table { title: "a run".to_owned(), columns }.to_string();
        assert_eq!(words(text.lines().nth(2).unwrap()), "get 0.250 ms 0.500 ms 2.000 ms 8.0, 4.0");
    }
}
