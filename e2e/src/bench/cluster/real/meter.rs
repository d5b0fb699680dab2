//! Measures a server and its etcd, phase by phase.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::bench::processor_time::Stopwatch;
use crate::case::{Call, Sender};
use crate::clock::now;
use crate::error::Error;
use crate::http::Address;
use crate::target::Target;
use crate::usage;

/// The result of one run on one server.
#[derive(Serialize, Deserialize)]
pub(super) struct Usage {
    pub(super) etcd_version: String,
    pub(super) phases: Vec<Phase>,
    /// The wall time of the last phase.
    pub(super) rollout_took: Duration,
    pub(super) server_kilobytes: u64,
    pub(super) etcd_kilobytes: u64,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Phase {
    pub(super) server: Duration,
    pub(super) etcd: Duration,
    pub(super) ranges: f64,
    pub(super) transactions: f64,
}

/// The processes to measure.
pub(super) struct MeasuredProcesses<'a> {
    pub(super) server: u32,
    pub(super) etcd: u32,
    pub(super) etcd_url: &'a str,
}

impl MeasuredProcesses<'_> {
    /// Measures three phases: the start of the cluster, an idle period of `idle`, and `rollout`.
    /// Call this once the cluster is up, because all usage so far counts as the first phase.
    pub(super) fn measure(
        &self,
        idle: Duration,
        rollout: impl FnOnce() -> Result<(), Error>,
    ) -> Result<Usage, Error> {
        let etcd = Target::new(Address::parse(self.etcd_url)?, "");
        let mut meter = PhaseStart {
            stopwatches: [self.server, self.etcd].map(Stopwatch::from_process_start),
            calls: [0.0; 2],
        };

        let up = self.end_phase(&mut meter, &etcd)?;
        std::thread::sleep(idle);
        let idle = self.end_phase(&mut meter, &etcd)?;
        let start = now();
        rollout()?;
        let rollout_took = now() - start;
        let rollout = self.end_phase(&mut meter, &etcd)?;

        let version = etcd.require(&Call::get("/version").sent_by(Sender::Anonymous))?;
        let memory = |process| usage::kilobytes(process, "VmRSS").unwrap_or_default();
        Ok(Usage {
            etcd_version: version["etcdserver"].as_str().unwrap_or("unknown").to_owned(),
            phases: vec![up, idle, rollout],
            rollout_took,
            server_kilobytes: memory(self.server),
            etcd_kilobytes: memory(self.etcd),
        })
    }

    /// Returns the usage since the last phase ended. The CPU time that etcd needs to serve its
    /// metrics is counted in neither phase.
    fn end_phase(&self, meter: &mut PhaseStart, etcd: &Target) -> Result<Phase, Error> {
        let server_time = meter.stopwatches[0].used()?;
        let etcd_time = meter.stopwatches[1].used()?;

        let metrics = etcd.call(&Call::get("/metrics").sent_by(Sender::Anonymous))?;
        let metrics = metrics.text();
        let calls = [handled_grpc_calls(&metrics, "Range")?, handled_grpc_calls(&metrics, "Txn")?];
        let ranges = calls[0] - meter.calls[0];
        let transactions = calls[1] - meter.calls[1];
        let stopwatches = [Stopwatch::start([self.server])?, Stopwatch::start([self.etcd])?];
        *meter = PhaseStart { stopwatches, calls };
        Ok(Phase { server: server_time, etcd: etcd_time, ranges, transactions })
    }
}

/// The readings at the start of a phase.
struct PhaseStart {
    /// The stopwatches for the server's and for etcd's CPU time.
    stopwatches: [Stopwatch; 2],
    /// The number of Range and of Txn calls that etcd had handled.
    calls: [f64; 2],
}

/// How many calls of a gRPC method etcd has answered, with any code.
fn handled_grpc_calls(metrics: &str, method: &str) -> Result<f64, Error> {
    let label = format!("grpc_method=\"{method}\"");
    let series = metrics.lines().filter_map(|line| line.strip_prefix("grpc_server_handled_total{"));
    let series = series.filter(|line| line.contains(&label));
    let values = series.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
    let sum = values.reduce(|sum, value| sum + value);
    sum.ok_or_else(|| Error::program("etcd", format!("its metrics do not count {method}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_summed_over_codes() {
        let metrics = "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"Range\"} 1e+06\n\
                       grpc_server_handled_total{grpc_code=\"Canceled\",grpc_method=\"Range\"} 2\n\
                       grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"DeleteRange\"} 4\n\
                       grpc_server_started_total{grpc_method=\"Range\"} 8\n";
        assert_eq!(handled_grpc_calls(metrics, "Range").unwrap(), 1_000_002.0);
        assert!(handled_grpc_calls(metrics, "Txn").is_err());
    }
}
