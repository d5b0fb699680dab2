//! The CPU time and memory of a server and its etcd, with Kubernetes' own components as clients.

mod control_plane;
mod deployments;
pub(crate) mod kubeadm;
mod kubelet;
mod meter;

use std::fmt;
use std::path::Path;
use std::time::Duration;

use self::meter::Usage;
use super::comparison::Comparison;
use super::{Figure, Size, Table, Unit};
use crate::bench::Plan;
use crate::error::Error;

const PHASES: [&str; 3] = ["until the cluster is up", "idle", "pods made, rolled and deleted"];

/// The unit of a count. [`Unit`] is public API, where a new variant would be a breaking change.
const COUNT: Unit = Unit::Ratio;

/// The figures of each server in each phase.
#[derive(Debug)]
pub struct Phases(Table);

impl Comparison {
    /// Measures each server in a cluster of `e2e/cluster/run`. The running program must be `e2e`.
    ///
    /// # Errors
    ///
    /// If this machine cannot run a cluster, or the cluster does not start or roll out.
    pub fn kubeadm(&self, plan: &Plan, pods: usize, idle: Duration) -> Result<Phases, Error> {
        let etcd = plan.baseline.as_ref().map(|baseline| baseline.etcd.as_path());
        let title = format!("a cluster of kubeadm, {pods} pods, idle for {idle:?}");
        self.phases(plan, &title, |server| kubeadm::run(server, etcd, pods, idle))
    }

    /// Measures each server under kube-controller-manager, kube-scheduler and simulated kubelets.
    ///
    /// # Errors
    ///
    /// If the plan has no baseline, a process exits, or pods do not become available or are not
    /// deleted.
    pub fn control_plane(&self, plan: &Plan, size: Size, idle: Duration) -> Result<Phases, Error> {
        let missing =
            || Error::program("the part control-plane", "it needs --kube-apiserver and --etcd");
        let baseline = plan.baseline.as_ref().ok_or_else(missing)?;
        let Size { pods, nodes } = size;
        let title = format!("a control plane, {pods} pods on {nodes} nodes, idle for {idle:?}");
        self.phases(plan, &title, |server| control_plane::run(server, baseline, size, idle))
    }

    fn phases(
        &self,
        plan: &Plan,
        title: &str,
        measure: impl Fn(&Path) -> Result<Usage, Error>,
    ) -> Result<Phases, Error> {
        let mut servers = vec![("apiserver", &plan.server)];
        servers.extend(self.others.iter().map(|(name, path)| (*name, path)));
        servers.extend(plan.baseline.as_ref().map(|other| ("kube-apiserver", &other.apiserver)));
        let run = || {
            let mut table = Table { title: String::new(), columns: Vec::new() };
            for &(name, server) in &servers {
                let usage = measure(server)?;
                table.title = format!("{title}, etcd {}", usage.etcd_version);
                table.columns.push((name, figures(&usage)));
            }
            Ok(table)
        };
        self.medians(run).map(Phases)
    }
}

fn figures(usage: &Usage) -> Vec<Figure> {
    let mut figures = Vec::new();
    for (name, phase) in PHASES.iter().zip(&usage.phases) {
        let time = |time: Duration| (time.as_secs_f64() * 1_000.0, Unit::ProcessorMilliseconds);
        let rows = [
            ("the server", time(phase.server)),
            ("etcd", time(phase.etcd)),
            ("etcd's ranges", (phase.ranges, COUNT)),
            ("etcd's transactions", (phase.transactions, COUNT)),
        ];
        let figure = |(row, (value, unit))| Figure::new(format!("{name}: {row}"), value, unit);
        figures.extend(rows.map(figure));
    }
    let took = usage.rollout_took.as_secs_f64();
    figures.push(Figure::new(format!("{}: wall time", PHASES[2]), took, Unit::Seconds));
    figures.push(Figure::memory("memory afterwards: the server", usage.server_kilobytes));
    figures.push(Figure::memory("memory afterwards: etcd", usage.etcd_kilobytes));
    figures
}

impl fmt::Display for Phases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}; ms are processor time", self.0.title)?;
        self.0.write_rows(f, |figure| match figure.unit {
            COUNT => format!("{:.0}", figure.value),
            Unit::ProcessorMilliseconds => format!("{:.0} ms", figure.value),
            _ => figure.text(),
        })
    }
}
