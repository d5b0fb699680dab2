//! A simulated cluster workload, and its cost to a server in CPU time and memory.

pub(crate) mod comparison;
mod driver;
mod floor;
mod http_2;
mod manifests;
mod objects;
pub(crate) mod protobuf;
pub(crate) mod real;
mod scale;
pub(crate) mod sender;
mod table;
mod watchers;
mod workload;

use std::num::NonZeroUsize;
use std::time::Duration;

use super::Plan;
use super::common::raise_descriptor_limit;
use crate::error::Error;
use crate::harness::{Program, join};

pub use comparison::Comparison;
pub use real::Phases;
pub use real::kubeadm::measure_inside as measure_inside_kubeadm;
pub use sender::serve_floor;
pub use table::{Figure, Table, Unit};

/// The size of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// How many pods are created.
    pub pods: usize,
    /// The number of nodes that the pods are spread over. Each node watches its own pods.
    pub nodes: usize,
}

/// The encoding of request and response bodies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Encoding {
    /// JSON, as kubectl and most client libraries use.
    Json,
    /// Protobuf, as the kubelet, the scheduler and the controller manager use.
    Protobuf,
}

impl Encoding {
    fn name(self) -> &'static str {
        match self {
            Self::Json => "JSON",
            Self::Protobuf => "protobuf",
        }
    }

    fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Protobuf => "application/vnd.kubernetes.protobuf",
        }
    }
}

/// Runs the workload on each server of the plan in sequence. The last figure is the server's memory
/// after all pods were deleted and it has then been idle for `rest`.
///
/// # Errors
///
/// If a server does not start, or a response or an event is not the expected one.
pub fn workload(
    plan: &Plan,
    size: Size,
    encoding: Encoding,
    rest: Duration,
) -> Result<Table, Error> {
    side_by_side(Program::all(plan).map(named), size, encoding, rest)
}

/// Runs the workload on `replicas` replicas of each server, which share a new etcd. Connections are
/// spread over the replicas.
///
/// # Errors
///
/// The same as [`workload`], and if the plan has no baseline.
pub fn on_etcd(
    plan: &Plan,
    size: Size,
    encoding: Encoding,
    replicas: NonZeroUsize,
) -> Result<Table, Error> {
    let missing = || Error::program("the part etcd", "it needs --kube-apiserver and --etcd");
    let baseline = plan.baseline.clone().ok_or_else(missing)?;
    let replicas = replicas.get();
    let ours =
        Program::OursOnEtcd { binary: plan.server.clone(), etcd: baseline.etcd.clone(), replicas };
    let table = side_by_side(
        [ours, Program::KubeApiserver { baseline, replicas }].map(named),
        size,
        encoding,
        Duration::ZERO,
    )?;
    Ok(Table { title: format!("{}, replicas: {replicas}", table.title), ..table })
}

fn named(program: Program) -> (&'static str, Program) {
    (program.name(), program)
}

fn side_by_side(
    programs: impl IntoIterator<Item = (&'static str, Program)>,
    size: Size,
    encoding: Encoding,
    rest: Duration,
) -> Result<Table, Error> {
    raise_descriptor_limit()?;
    // One server idles until its last memory sample while the next one runs the workload.
    let columns = std::thread::scope(|scope| {
        let mut resting = Vec::new();
        for (name, program) in programs {
            let emptied = workload::run(&program, size, encoding)?;
            resting.push(scope.spawn(move || (name, emptied.rest(rest))));
        }
        Ok::<_, Error>(resting.into_iter().map(join).collect())
    })?;
    Ok(Table { title: title(size, encoding), columns })
}

/// Measures writes on each server of the plan at `base` pods, and again at the full size.
///
/// # Errors
///
/// The same as [`workload`].
pub fn scale(plan: &Plan, size: Size, base: usize, encoding: Encoding) -> Result<Table, Error> {
    raise_descriptor_limit()?;
    let column =
        |program: Program| Ok((program.name(), scale::run(&program, size, base, encoding)?));
    let columns = Program::all(plan).map(column).collect::<Result<_, Error>>()?;
    Ok(Table { title: title(size, encoding), columns })
}

fn title(Size { pods, nodes }: Size, encoding: Encoding) -> String {
    format!("{pods} pods on {nodes} nodes, {} clients", encoding.name())
}
