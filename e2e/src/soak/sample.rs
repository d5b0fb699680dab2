//! Samples of a server's resource usage.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use crate::case::Call;
use crate::error::Error;
use crate::server::Server;
use crate::usage;

/// A server's resource usage at one moment, and its latency since the previous sample.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sample {
    /// The time since the start of the run.
    pub after: Duration,
    /// Resident memory, in kilobytes.
    pub memory_kilobytes: u64,
    /// Open files and sockets.
    pub descriptors: u64,
    /// Threads.
    pub threads: u64,
    /// Async tasks, from the `go_goroutines` metric.
    pub tasks: u64,
    /// The size of the data directory, in kilobytes.
    pub disk_kilobytes: u64,
    /// The median latency since the previous sample.
    pub median: Duration,
    /// The 99th percentile of latency since the previous sample.
    pub slowest: Duration,
    /// The number of responses whose latency was measured since the previous sample.
    pub requests: usize,
}

impl Sample {
    pub(super) fn take(
        server: &Server,
        folder: &Path,
        after: Duration,
        mut latencies: Vec<Duration>,
    ) -> Result<Self, Error> {
        let pid = server.pid();
        let data = folder.join("data");
        let descriptors = crate::os::open_files(pid).map_err(Error::io("counting open files"))?;
        latencies.sort_unstable();
        let part = |hundredth: usize| latencies.get(latencies.len() * hundredth / 100).copied();
        Ok(Self {
            after,
            memory_kilobytes: usage::kilobytes(pid, "VmRSS").unwrap_or_default(),
            threads: usage::threads(pid).unwrap_or_default(),
            tasks: tasks(server)?,
            descriptors: u64::try_from(descriptors).unwrap_or(u64::MAX),
            disk_kilobytes: usage::folder_bytes(&data).map_err(Error::file(&data))? / 1024,
            median: part(50).unwrap_or_default(),
            slowest: part(99).unwrap_or_default(),
            requests: latencies.len(),
        })
    }
}

fn tasks(server: &Server) -> Result<u64, Error> {
    let metrics = server.target().call(&Call::get("/metrics"))?.body;
    let metrics = String::from_utf8_lossy(&metrics);
    let tasks = metrics.lines().find_map(|line| line.strip_prefix("go_goroutines ")?.parse().ok());
    tasks.ok_or_else(|| Error::Http("the metric go_goroutines is missing".to_owned()))
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:6.0} s  memory {:7} kB  descriptors {:4}  threads {:3}  tasks {:4}  disk {:8} kB  \
             requests {:6}  p50 {:7.1} ms  p99 {:7.1} ms",
            self.after.as_secs_f64(),
            self.memory_kilobytes,
            self.descriptors,
            self.threads,
            self.tasks,
            self.disk_kilobytes,
            self.requests,
            self.median.as_secs_f64() * 1e3,
            self.slowest.as_secs_f64() * 1e3,
        )
    }
}
