//! Measures a server that serves kube-controller-manager, kube-scheduler and simulated kubelets.

use std::fs;
use std::path::Path;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use serde_json::Value;

use super::meter::{MeasuredProcesses, Usage};
use super::{deployments, kubelet};
use crate::bench::Baseline;
use crate::bench::cluster::Size;
use crate::bench::common::raise_descriptor_limit;
use crate::binary::home;
use crate::case::Call;
use crate::client::Client;
use crate::clock::poll;
use crate::error::Error;
use crate::harness::{Folder, Program, Running, file_flag};

/// The timeout of each wait.
const WAIT: Duration = Duration::from_secs(600);

/// The polling interval, long enough that polling adds little to the server's work.
const POLL: Duration = Duration::from_millis(250);

/// Raises the clients' rate limits, which default to 20 requests a second for a controller and 50
/// for the scheduler.
const RATE_LIMITS: [&str; 2] = ["--kube-api-qps=300", "--kube-api-burst=300"];

pub(super) fn run(
    server: &Path,
    baseline: &Baseline,
    size: Size,
    idle: Duration,
) -> Result<Usage, Error> {
    raise_descriptor_limit()?;
    let mut folder = Folder::new()?;
    measure(server, baseline, size, idle, folder.path()).map_err(|why| {
        let why = format!("{why}\nthe logs are in {}", folder.keep().display());
        Error::program(format!("the control plane of {}", server.display()), why)
    })
}

fn measure(
    server: &Path,
    baseline: &Baseline,
    size: Size,
    idle: Duration,
    folder: &Path,
) -> Result<Usage, Error> {
    let running = start(server, baseline, size.nodes, folder)?;
    let etcd = running.etcd.as_ref().map(|etcd| (etcd.process.id(), etcd.url.clone()));
    let (etcd, etcd_url) = etcd.unwrap_or_default();
    let measured =
        MeasuredProcesses { server: running.replicas[0].pid(), etcd, etcd_url: &etcd_url };
    let (failed, failures) = sync_channel(1);
    let mut plane = ControlPlane { running, client: None, failures };

    plane.wait(
        "the default ServiceAccount exists",
        "/api/v1/namespaces/default/serviceaccounts",
        |list| list["items"][0].is_object(),
    )?;

    for number in 0..size.nodes {
        kubelet::start(&plane.running.target().address, number, size, &failed)?;
    }

    // A new node is tainted until the controller manager has seen that it is ready.
    for number in 0..size.nodes {
        let path = format!("/api/v1/nodes/{}", kubelet::name(number));
        plane.wait("the node has no taint", &path, |node| node["spec"]["taints"].is_null())?;
    }

    // Reconnect later, because the server may close the connection while the cluster is idle.
    plane.client = None;
    measured.measure(idle, || deployments::make_roll_and_delete(&mut plane, size.pods))
}

/// Starts the control plane. This server and kube-apiserver get the same program name and flags,
/// which put this server into cluster mode.
fn start(
    server: &Path,
    baseline: &Baseline,
    nodes: usize,
    folder: &Path,
) -> Result<Running, Error> {
    let users = home().join("data/tokens.csv");
    let mut tokens = fs::read_to_string(&users).map_err(Error::file(&users))?;
    tokens.extend((0..nodes).map(kubelet::token_line));
    let flags = [
        file_flag(folder, "token-auth-file", &tokens)?,
        "--authorization-mode=Node,RBAC".to_owned(),
        "--enable-admission-plugins=NodeRestriction".to_owned(),
        "--service-cluster-ip-range=10.96.0.0/12".to_owned(),
    ];

    let program = Program::ClusterMode { binary: server.into(), etcd: baseline.etcd.clone() };
    let mut running = program.start_with(folder, &flags)?;
    running.wait_until_ready()?;

    // As under kubeadm, both components use leader election, and each controller has its own
    // ServiceAccount.
    let accounts = Some("--use-service-account-credentials");
    for (name, user, own) in
        [("kube-controller-manager", "kcm", accounts), ("kube-scheduler", "sched", None)]
    {
        let flags: Vec<_> = RATE_LIMITS.into_iter().chain(own).map(str::to_owned).collect();
        running.start_component(&baseline.apiserver.with_file_name(name), user, &flags)?;
    }
    Ok(running)
}

/// A running control plane. Dropping it kills its processes, which also ends the kubelets' threads.
pub(super) struct ControlPlane {
    running: Running,
    /// The administrator's connection. It is reused, because each new one costs the server a TLS
    /// handshake.
    client: Option<Client>,
    /// Receives the errors of the simulated kubelets.
    failures: Receiver<Error>,
}

impl ControlPlane {
    /// Sends an administrator's request that must succeed.
    pub(super) fn call(&mut self, call: &Call) -> Result<Value, Error> {
        let client =
            self.client.take().map_or_else(|| Client::connect(self.running.target()), Ok)?;
        self.client.insert(client).call(call)?.require(call)
    }

    /// Polls `path` until the response satisfies `wanted`. Fails at once if a process has ended or
    /// a kubelet has failed.
    pub(super) fn wait(
        &mut self,
        what: &str,
        path: &str,
        wanted: impl Fn(&Value) -> bool,
    ) -> Result<(), Error> {
        let mut check = || {
            self.running.processes().try_for_each(|it| it.check_running("by itself"))?;
            self.failures.try_recv().map_or(Ok(()), Err)?;
            Ok(wanted(&self.call(&Call::get(path))?).then_some(()))
        };
        let late = || Error::program("waiting", format!("after {WAIT:?}, not yet: {what}: {path}"));
        poll(WAIT, POLL, || check().transpose()).ok_or_else(late)?
    }
}
