//! Measuring servers from outside: start-up, memory, requests per second, latencies.

pub mod cluster;
mod common;
pub(crate) mod contender;
mod cost;
mod fan_out;
mod jail;
mod lanes;
mod lists;
mod load;
mod process;
mod report;
mod turns;

use std::path::PathBuf;
use std::time::Duration;

use crate::error::Error;

pub use cost::Cost;
pub use fan_out::FanOut;
pub use lists::Lists;
pub use report::Report;

/// What is measured, and how long.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The server's program.
    pub server: PathBuf,
    /// A kube-apiserver and an etcd to measure beside it.
    pub baseline: Option<Baseline>,
    /// Connections that send at the same time, each one request after the other.
    pub connections: usize,
    /// How long each kind of request is sent.
    pub each: Duration,
    /// How many starts on empty folders.
    pub starts: usize,
    /// How many objects are listed.
    pub objects: usize,
    /// How many watch at the same time.
    pub watchers: usize,
    /// How many events each of them gets.
    pub events: usize,
}

/// kube-apiserver's two programs.
#[derive(Debug, Clone)]
pub struct Baseline {
    /// kube-apiserver.
    pub apiserver: PathBuf,
    /// etcd.
    pub etcd: PathBuf,
}

/// Measures all servers of the plan, in turns.
///
/// # Errors
///
/// Where a server does not start, or answers other than expected.
pub fn run(plan: &Plan) -> Result<Vec<Report>, Error> {
    turns::measure(plan)
}

/// Measures what Priority and Fairness costs the server of the plan.
///
/// # Errors
///
/// As those of [`run`].
pub fn flow_control_cost(plan: &Plan) -> Result<Cost, Error> {
    cost::measure(plan)
}

/// Measures lists of many objects.
///
/// # Errors
///
/// As those of [`run`].
pub fn lists(plan: &Plan) -> Result<Lists, Error> {
    lists::measure(plan)
}

/// Measures how fast many watchers learn of changes, on all servers of the plan.
///
/// # Errors
///
/// As those of [`run`], and where an event is missing or out of order.
pub fn fan_out(plan: &Plan) -> Result<Vec<FanOut>, Error> {
    contender::Program::all(plan).map(|program| fan_out::measure(&program, plan)).collect()
}
