//! Compares several builds of this server in one table, whose cells are medians of several runs.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use super::{Encoding, Size, Table, floor, named, side_by_side};
use crate::bench::Plan;
use crate::error::Error;
use crate::harness::Program;

/// The builds to measure besides the servers of a [`Plan`], and the number of runs.
#[derive(Debug, Clone)]
pub struct Comparison {
    /// More binaries of this server, each with the name of its column.
    pub others: Vec<(&'static str, PathBuf)>,
    /// The number of runs. Each measures every server once, so that a slow period of the machine
    /// does not affect only one server.
    pub runs: NonZeroUsize,
}

impl Comparison {
    /// Like [`super::workload()`], but with a column for each build.
    ///
    /// # Errors
    ///
    /// If a server does not start, or a response or an event is not the expected one.
    pub fn workload(
        &self,
        plan: &Plan,
        size: Size,
        encoding: Encoding,
        rest: Duration,
    ) -> Result<Table, Error> {
        self.medians(|| {
            let baseline = Program::all(plan).skip(1).map(named);
            side_by_side(self.builds(plan).chain(baseline), size, encoding, rest)
        })
    }

    /// Compares the CPU time that each build spends on watches with the time needed only to send
    /// their bytes. The running program must be `e2e`, because it is started again as the sender.
    ///
    /// # Errors
    ///
    /// If a process does not start, or a response or an event is not the expected one.
    pub fn floor(&self, plan: &Plan, size: Size) -> Result<Table, Error> {
        let column = |(name, program)| Ok((name, floor::run(&program, size)?));
        self.medians(|| {
            let columns = self.builds(plan).map(column).collect::<Result<_, Error>>()?;
            Ok(Table { title: floor::title(), columns })
        })
    }

    fn builds(&self, plan: &Plan) -> impl Iterator<Item = (&'static str, Program)> {
        let others = self.others.iter().map(|(name, path)| (*name, Program::Ours(path.clone())));
        std::iter::once(named(Program::ours(plan))).chain(others)
    }

    pub(super) fn medians(
        &self,
        mut run: impl FnMut() -> Result<Table, Error>,
    ) -> Result<Table, Error> {
        let runs = (0..self.runs.get()).map(|_| run()).collect::<Result<Vec<_>, _>>()?;
        let mut table = runs[0].clone();
        for (column, (_, figures)) in table.columns.iter_mut().enumerate() {
            for (row, figure) in figures.iter_mut().enumerate() {
                let mut values: Vec<_> =
                    runs.iter().map(|run| run.columns[column].1[row].value).collect();
                values.sort_unstable_by(f64::total_cmp);
                figure.value = values[(runs.len() - 1) / 2].midpoint(values[runs.len() / 2]);
            }
        }

        if runs.len() > 1 {
            table.title += &format!(", medians of {} runs", runs.len());
        }
        Ok(table)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Figure, Unit};
    use super::*;

    #[test]
    fn each_cell_is_the_median_of_its_runs() {
        for (runs, expected) in [(1, [9.0, 4.0]), (2, [5.0, 6.0]), (3, [2.0, 4.0])] {
            let mut values = [[9.0, 4.0], [1.0, 8.0], [2.0, 3.0]].into_iter();
            let column = |value| ("a server", vec![Figure::new("get", value, Unit::Seconds)]);
            let comparison = Comparison { others: Vec::new(), runs: runs.try_into().unwrap() };
            let run = || {
                Ok(Table {
                    title: String::new(),
                    columns: values.next().unwrap().map(column).into(),
                })
            };
            let table = comparison.medians(run).unwrap();
            assert_eq!([0, 1].map(|column| table.columns[column].1[0].value), expected);
        }
    }
}
