//! `e2e bench`

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use e2e::bench::cluster::Comparison;
use e2e::bench::cluster::{self, Encoding, Size};
use e2e::bench::{self, Baseline, Plan};
use e2e::bench::{Mode, Shapes};
use e2e::{Error, binary};

use super::print_line;

const OLD_ETCD: &str = "warning: use etcd 3.6 for a fair baseline; 3.4 before 3.4.31 denies \
                        kube-apiserver streaming lists and consistent reads from its cache";

/// Benchmarks the server. Measures startup time and memory; GETs, LISTs, applies, 429s, durable
/// PATCHes and CREATEs sent over TLS by an ordinary user; the cost of API Priority and Fairness;
/// large lists; watch fan-out; and a cluster workload.
#[derive(Debug, clap::Args)]
pub(crate) struct Bench {
    /// The server binary; built with cargo if omitted.
    #[arg(long)]
    server_binary: Option<PathBuf>,
    /// A kube-apiserver to measure in the same run.
    #[arg(long, requires = "etcd")]
    kube_apiserver: Option<PathBuf>,
    /// The etcd binary for kube-apiserver, and for this server in cluster mode.
    #[arg(long)]
    etcd: Option<PathBuf>,
    /// Number of concurrent connections.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    connections: u16,
    /// Seconds for each kind of request.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of starts on an empty data directory.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    starts: u16,
    /// Number of objects in the large lists.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    objects: u32,
    /// Number of concurrent watches.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=5_000))]
    watchers: u32,
    /// Events for each watch.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    events: u32,
    #[command(flatten)]
    cluster: Cluster,
    #[command(flatten)]
    rows: Rows,
    /// Measure only these parts.
    #[arg(long, value_enum, value_delimiter = ',')]
    #[arg(default_value = "load,flow-control,lists,fan-out,cluster")]
    only: Vec<Part>,
}

/// The flags of the parts `cluster`, `floor`, `scale`, `etcd`, `kubeadm` and `control-plane`.
#[derive(Debug, clap::Args)]
struct Cluster {
    /// Number of pods in the cluster; also the small size that `scale` compares with.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..))]
    pods: u32,
    /// Number of nodes in the cluster.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(1..))]
    nodes: u32,
    /// Seconds between the deletion of all pods and the last measurement of memory; also how long
    /// the cluster of `kind` is idle.
    #[arg(long, default_value_t = 120)]
    rest_seconds: u64,
    /// Number of pods in the large cluster of `scale`.
    #[arg(long, default_value_t = 150_000, value_parser = clap::value_parser!(u32).range(1..))]
    scale_pods: u32,
    /// Number of nodes in the large cluster of `scale`.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(1..))]
    scale_nodes: u32,
    /// Encodings for the cluster's clients; one run for each.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "json,protobuf")]
    encodings: Vec<Encoding>,
    /// Replica counts for the part `etcd`; one run for each.
    #[arg(long, value_delimiter = ',', default_value = "1,3")]
    replicas: Vec<NonZeroUsize>,
    /// Number of pods that `kubeadm` rolls out. Its node has room for 110, old and new together.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=80))]
    kubeadm_pods: u32,
    /// Number of pods that `control-plane` rolls out.
    #[arg(long, default_value_t = 3_000, value_parser = clap::value_parser!(u32).range(1..))]
    control_plane_pods: u32,
    /// Number of simulated kubelets of `control-plane`.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=2_000))]
    control_plane_nodes: u32,
    /// Seconds for which the clusters of `kubeadm` and `control-plane` are idle.
    #[arg(long, default_value_t = 60)]
    idle_seconds: u64,
    /// Another binary of this server for `cluster`, `floor`, `kubeadm`, `control-plane` and the
    /// parts that take `--stored`, as a column NAME; may be repeated.
    #[arg(long, value_name = "NAME=PATH", value_parser = column)]
    also: Vec<(&'static str, PathBuf)>,
    /// Number of runs whose medians are printed. The default is 1 for `cluster`, `floor`, `kubeadm`
    /// and `control-plane`, and 3 for `survey`, `features` and `list-growth`.
    #[arg(long)]
    runs: Option<NonZeroUsize>,
}

/// The flags of the parts that print a table with named rows, such as `isolation` and `survey`.
#[derive(Debug, clap::Args)]
struct Rows {
    /// Number of stored pods in `isolation`, `survey` and `list-memory`. Their other objects, and
    /// those of `features`, `list-growth`, `pod-memory` and `busy-store`, are scaled by it.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=2_500))]
    stored: u32,
    /// Measure only the rows whose name contains TEXT; may be repeated.
    #[arg(long, value_name = "TEXT")]
    row: Vec<String>,
    /// Seconds for one measurement of a row. The default is 2.5 for `isolation`, 10 for
    /// `pod-memory`, and otherwise 0.25.
    #[arg(long, value_parser = seconds)]
    row_seconds: Option<Duration>,
    /// How these parts start this server. The default is `default`, and for `isolation` also
    /// `cluster` if `--etcd` is given.
    #[arg(long, value_enum, value_delimiter = ',')]
    modes: Vec<Mode>,
}

const SURVEY_RUNS: NonZeroUsize = NonZeroUsize::new(3).unwrap();

fn seconds(flag: &str) -> Result<Duration, String> {
    let seconds = flag.parse::<f64>().map_err(|why| why.to_string())?;
    Duration::try_from_secs_f64(seconds).map_err(|why| why.to_string())
}

fn column(flag: &str) -> Result<(&'static str, PathBuf), String> {
    let (name, path) = flag.split_once('=').ok_or("expected NAME=PATH")?;
    // Fail early, because the binary may not be started until minutes later.
    std::fs::metadata(path).map_err(|why| format!("{path}: {why}"))?;
    Ok((name.to_owned().leak(), path.into()))
}

/// A part of the benchmark that can run alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Start-up, memory, and each kind of request.
    Load,
    /// GETs with Priority and Fairness and without.
    FlowControl,
    /// Lists of many objects.
    Lists,
    /// Events to many watchers.
    FanOut,
    /// CPU time and memory under a cluster workload.
    Cluster,
    /// The cost of 100 watches, beside a process that only sends their bytes.
    Floor,
    /// Memory and the cost of a write in a large cluster.
    Scale,
    /// The cluster workload on replicas that share an etcd.
    Etcd,
    /// `kind create cluster`, and an idle cluster. kube-controller-manager and kube-scheduler must
    /// lie beside `--kube-apiserver`.
    Kind,
    /// The start, idle time and a rollout in a real cluster of `e2e/cluster/run`.
    Kubeadm,
    /// The same with many simulated kubelets. kube-controller-manager and kube-scheduler must lie
    /// beside `--kube-apiserver`.
    ControlPlane,
    /// Lease renewals and large writes while a user in another priority level sends a load.
    Isolation,
    /// The CPU time of each request that real clients send, with the worst ratio first.
    Survey,
    /// Features that need a server of their own, such as webhooks and auditing, and commands.
    Features,
    /// The memory that concurrent lists add to this server.
    ListMemory,
    /// This server's CPU time for a list at ten times the objects.
    ListGrowth,
    /// This server's memory for a stored pod, before and after it is read as a Table.
    PodMemory,
    /// CPU time, memory and disk space while the same Secrets are patched again and again.
    BusyStore,
    /// Rollouts on simulated nodes beside a user's controller. It takes `--pods`, `--nodes`, `--row` and `--also`.
    Simulation,
}

#[derive(Debug, clap::Args)]
pub(crate) struct InsideKubeadm {
    pods: usize,
    idle_seconds: u64,
}

impl InsideKubeadm {
    pub(crate) fn run(self) -> Result<ExitCode, Error> {
        let idle = Duration::from_secs(self.idle_seconds);
        print_line(&cluster::measure_inside_kubeadm(self.pods, idle)?);
        Ok(ExitCode::SUCCESS)
    }
}

impl Bench {
    pub(crate) fn run(self) -> Result<ExitCode, Error> {
        let baseline = self.kube_apiserver.clone().zip(self.etcd.clone());
        let plan = Plan {
            server: self.server_binary.map_or_else(binary::server, Ok)?,
            baseline: baseline.map(|(apiserver, etcd)| Baseline { apiserver, etcd }),
            connections: self.connections.into(),
            each: Duration::from_secs(self.seconds),
            starts: self.starts.into(),
            objects: size(self.objects),
            watchers: size(self.watchers),
            events: size(self.events),
        };
        let shapes = Shapes {
            server: plan.server.clone(),
            others: self.cluster.also.clone(),
            etcd: self.etcd,
            kube_apiserver: self.kube_apiserver,
            modes: self.rows.modes,
            rows: self.rows.row,
            objects: size(self.rows.stored),
            connections: plan.connections,
            each: self.rows.row_seconds,
            runs: self.cluster.runs.unwrap_or(SURVEY_RUNS),
        };

        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        print_line(&format!(
            "{cores} cores, {} connections, client and server together",
            plan.connections
        ));
        if let Some(baseline) = &plan.baseline {
            let version = e2e::harness::etcd_version(&baseline.etcd)?;
            print_line(&format!("etcd {version}"));
            if version.starts_with("3.4.") {
                print_line(OLD_ETCD);
            }
        }

        for part in &self.only {
            part.measure(&plan, &self.cluster, &shapes)?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Part {
    fn measure(self, plan: &Plan, flags: &Cluster, shapes: &Shapes) -> Result<(), Error> {
        let small = Size { pods: size(flags.pods), nodes: size(flags.nodes) };
        let runs = flags.runs.unwrap_or(NonZeroUsize::MIN);
        let comparison = Comparison { others: flags.also.clone(), runs };

        match self {
            Self::Isolation => shapes.isolation(print_line)?,
            Self::Survey => shapes.survey(print_line)?,
            Self::Features => shapes.features(print_line)?,
            Self::ListMemory => shapes.list_memory(print_line)?,
            Self::ListGrowth => shapes.list_growth(print_line)?,
            Self::BusyStore => shapes.busy_store(print_line)?,
            Self::PodMemory => shapes.pod_memory(print_line)?,
            Self::Simulation => shapes.simulation(small, print_line)?,
            Self::Load => {
                let reports = bench::run(plan)?;
                for report in &reports {
                    print_line(&report.to_string());
                }
                if let [ours, baseline] = &reports[..] {
                    print_line(&ours.beside(baseline));
                }
            }
            Self::FlowControl => print_line(&bench::flow_control_cost(plan)?.to_string()),
            Self::Lists => print_line(&bench::lists(plan)?.to_string()),
            Self::FanOut => {
                for fan_out in bench::fan_out(plan)? {
                    print_line(&fan_out.to_string());
                }
            }
            Self::Cluster => {
                let rest = Duration::from_secs(flags.rest_seconds);
                for &encoding in &flags.encodings {
                    print_line(&comparison.workload(plan, small, encoding, rest)?.to_string());
                }
            }
            Self::Floor => print_line(&comparison.floor(plan, small)?.to_string()),
            Self::Kind => {
                let idle = Duration::from_secs(flags.rest_seconds);
                print_line(&bench::measure_kind(plan, idle)?);
            }
            Self::Kubeadm => {
                let idle = Duration::from_secs(flags.idle_seconds);
                print_line(&comparison.kubeadm(plan, size(flags.kubeadm_pods), idle)?.to_string());
            }
            Self::ControlPlane => {
                let idle = Duration::from_secs(flags.idle_seconds);
                let pods = size(flags.control_plane_pods);
                let nodes = size(flags.control_plane_nodes);
                print_line(
                    &comparison.control_plane(plan, Size { pods, nodes }, idle)?.to_string(),
                );
            }
            Self::Etcd => {
                for &encoding in &flags.encodings {
                    for &replicas in &flags.replicas {
                        print_line(&cluster::on_etcd(plan, small, encoding, replicas)?.to_string());
                    }
                }
            }
            Self::Scale => {
                let large = Size { pods: size(flags.scale_pods), nodes: size(flags.scale_nodes) };
                for &encoding in &flags.encodings {
                    print_line(
                        &cluster::scale(plan, large, size(flags.pods), encoding)?.to_string(),
                    );
                }
            }
        }
        Ok(())
    }
}

fn size(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
