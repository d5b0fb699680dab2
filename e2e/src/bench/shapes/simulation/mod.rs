//! Measures the cost of a pod on simulated nodes, and the latencies that a user's controller sees
//! during a rollout.

mod controller;
mod workloads;

use std::path::Path;
use std::sync::atomic::Ordering;

use self::controller::Controller;
use self::workloads::{Phase, ROWS, Workloads};
use super::markdown::{number, table};
use super::{Failures, Print, Shapes};
use crate::bench::cluster::Size;
use crate::bench::common::grant_cluster_admin;
use crate::bench::processor_time::Stopwatch;
use crate::clock::now;
use crate::error::Error;
use crate::harness::{Folder, join};
use crate::server::{Backend, Launch};
use crate::usage;

const HEADER: [&str; 9] = [
    "phase",
    "seconds",
    "CPU ms for a pod",
    "kB for a pod",
    "peak MB",
    "Lease, p99 ms",
    "status write, p99 ms",
    "list of pods, s",
    "forced lists",
];

impl Shapes {
    /// Runs each kind of workload through its phases, such as rollout and deletion, on a new server
    /// that stores in memory.
    ///
    /// # Errors
    ///
    /// If a server does not start, a request fails, or a phase does not end.
    pub fn simulation(&self, size: Size, print: Print) -> Result<(), Error> {
        let mut failures = Failures::default();
        for row in self.select(ROWS.iter().collect(), |row| row.name)? {
            let others = self.others.iter().map(|(name, path)| (*name, path));
            for (side, binary) in std::iter::once(("this server", &self.server)).chain(others) {
                let workloads = Workloads::new(row, size);
                let name = row.name;
                let pods = workloads.pods();
                let nodes = size.nodes;
                if let Some(phases) = failures.note(name, side, measure(binary, nodes, &workloads))
                {
                    let title = format!("{name}, {pods} pods on {nodes} nodes: {side}");
                    print(&table(&title, &HEADER, &phases));
                }
            }
        }
        failures.into_result()
    }
}

/// Returns a row of the table for each phase.
fn measure(binary: &Path, nodes: usize, workloads: &Workloads) -> Result<Vec<Vec<String>>, Error> {
    let folder = Folder::new()?;
    let server = Launch::new(binary, folder.path(), Backend::Memory)
        .flag("--service-cluster-ip-range=10.0.0.0/16")
        .flag(format!("--simulate-nodes={nodes}"))
        .start()?;
    let target = server.target();
    let pods = workloads.pods() as f64;
    grant_cluster_admin(target)?;
    workloads.prepare(target)?;

    let peak = || usage::kilobytes(server.pid(), "VmHWM").unwrap_or_default() as f64;
    let idle = peak();
    let controller = Controller::new(target);

    let measure_phase = |phase: &Phase| {
        let begin = now();
        let stopwatch = Stopwatch::start([server.pid()])?;
        workloads.run(*phase, target)?;
        let cost = [
            begin.elapsed().as_secs_f64(),
            stopwatch.used()?.as_secs_f64() * 1_000.0 / pods,
            (peak() - idle) / pods,
            peak() / 1_024.0,
        ];
        let cells = [format!("{phase:?}")].into_iter().chain(cost.map(number));
        Ok(cells.chain(controller.take_cells()).collect())
    };

    std::thread::scope(|scope| {
        let served = scope.spawn(|| controller.run());
        let rows: Result<_, Error> = workloads.phases().iter().map(measure_phase).collect();
        controller.stop.store(true, Ordering::Relaxed);
        join(served).and(rows)
    })
}
