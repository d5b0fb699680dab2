//! Benchmarks that are built from request shapes: what each shape costs, and how much it delays
//! another user. A shape is a verb with its encoding, its options and the objects that it touches.
//! Each shape is a row of the report, and each server in the comparison is a "side".

mod busy;
mod catalog;
mod features;
mod form;
mod growth;
mod isolation;
mod loads;
mod markdown;
mod memory;
mod objects;
mod session;
mod shape;
mod side;
mod simulation;
mod stored;
mod survey;
mod wire;

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use crate::error::Error;

pub use side::Mode;

/// Receives each finished piece of a report, in Markdown.
type Print = fn(&str);

/// The servers, rows and sizes of the benchmarks of request shapes.
#[derive(Debug, Clone)]
pub struct Shapes {
    /// The binary of this server.
    pub server: PathBuf,
    /// More binaries of this server, each with its name in the report.
    pub others: Vec<(&'static str, PathBuf)>,
    /// The etcd binary, for cluster mode and kube-apiserver.
    pub etcd: Option<PathBuf>,
    /// The kube-apiserver to compare with.
    pub kube_apiserver: Option<PathBuf>,
    /// How each binary of this server is started. If it is empty, the benchmark chooses.
    pub modes: Vec<Mode>,
    /// Only rows whose name contains one of these texts are measured. Empty means all rows.
    pub rows: Vec<String>,
    /// The number of stored pods. Most other counts and sizes are proportional to it.
    pub objects: usize,
    /// The number of connections that send a load or concurrent lists.
    pub connections: usize,
    /// How long one measurement of one row lasts, instead of the benchmark's default. The memory
    /// benchmarks use it as the length of their pauses.
    pub each: Option<Duration>,
    /// How many measurements of CPU time each median is taken from.
    pub runs: NonZeroUsize,
}

impl Shapes {
    fn selects(&self, name: &str) -> bool {
        let name = name.to_lowercase();
        self.rows.is_empty() || self.rows.iter().any(|text| name.contains(&text.to_lowercase()))
    }

    /// Keeps the rows that `--row` selects. If there is none, the error names all rows.
    fn select<T>(&self, rows: Vec<T>, name: impl Fn(&T) -> &str) -> Result<Vec<T>, Error> {
        if !rows.iter().any(|row| self.selects(name(row))) {
            let names: Vec<_> = rows.iter().map(name).collect();
            let why = format!("no row matches; the rows are:\n{}", names.join("\n"));
            return Err(Error::program("--row", why));
        }
        Ok(rows.into_iter().filter(|row| self.selects(name(row))).collect())
    }
}

/// The rows that could not be measured. The benchmark fails only after it has run the other rows.
#[derive(Default)]
struct Failures(Vec<String>);

impl Failures {
    fn note<T>(&mut self, row: &str, side: &str, outcome: Result<T, Error>) -> Option<T> {
        outcome.map_err(|why| self.0.push(format!("{row} ({side}): {why}"))).ok()
    }

    fn into_result(self) -> Result<(), Error> {
        if self.0.is_empty() {
            return Ok(());
        }
        Err(Error::program("the benchmark", format!("rows failed:\n{}", self.0.join("\n"))))
    }
}
