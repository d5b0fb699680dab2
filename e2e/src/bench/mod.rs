//! Black-box benchmarks: startup time, memory, throughput and latency.

pub mod cluster;
mod common;
mod contender;
mod cost;
mod fan_out;
mod full_level;
pub(crate) mod kind;
mod lanes;
mod lists;
mod load;
mod processor_time;
mod report;
pub(crate) mod shapes;
mod turns;

use std::path::PathBuf;
use std::time::Duration;

use crate::error::Error;
use crate::harness::Program;

pub use cost::Cost;
pub use fan_out::FanOut;
pub use kind::measure as measure_kind;
pub use lists::Lists;
pub use report::Report;
pub use shapes::{Mode, Shapes};

/// Benchmark settings.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The server binary.
    pub server: PathBuf,
    /// A kube-apiserver and an etcd to compare with.
    pub baseline: Option<Baseline>,
    /// The number of concurrent connections, each with one request in flight.
    pub connections: usize,
    /// How long each kind of request is sent.
    pub each: Duration,
    /// The number of starts on an empty data directory.
    pub starts: usize,
    /// How many objects are listed.
    pub objects: usize,
    /// The number of concurrent watches.
    pub watchers: usize,
    /// The number of events that each watch receives.
    pub events: usize,
}

/// The binaries to compare with.
#[derive(Debug, Clone)]
pub struct Baseline {
    /// kube-apiserver.
    pub apiserver: PathBuf,
    /// etcd.
    pub etcd: PathBuf,
}

/// Measures all servers of the plan, alternating between them.
///
/// # Errors
///
/// If a server does not start, or a response is not the expected one.
pub fn run(plan: &Plan) -> Result<Vec<Report>, Error> {
    turns::measure(plan)
}

/// Measures what Priority and Fairness costs the server of the plan.
///
/// # Errors
///
/// The same as [`run`].
pub fn flow_control_cost(plan: &Plan) -> Result<Cost, Error> {
    cost::measure(plan)
}

/// Measures lists of many objects.
///
/// # Errors
///
/// The same as [`run`].
pub fn lists(plan: &Plan) -> Result<Lists, Error> {
    lists::measure(plan)
}

/// Measures how fast events reach many watchers, on each server of the plan.
///
/// # Errors
///
/// The same as [`run`], and if an event is missing or out of order.
pub fn fan_out(plan: &Plan) -> Result<Vec<FanOut>, Error> {
    Program::all(plan).map(|program| fan_out::measure(&program, plan)).collect()
}
