//! The phases under kube-controller-manager, kube-scheduler and simulated kubelets.

use std::fs;
use std::path::Path;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use serde_json::Value;

use super::meter::{Measured, Usage};
use super::{deployments, kubelet};
use crate::bench::Baseline;
use crate::bench::cluster::Size;
use crate::bench::common::{folder, parse_success, raise_descriptor_limit};
use crate::bench::process::{self, Process};
use crate::binary::home;
use crate::case::Call;
use crate::client::Client;
use crate::clock::poll;
use crate::error::Error;
use crate::target::{TOKENS, Target};

/// The limit of each single wait.
const WAIT: Duration = Duration::from_secs(600);

/// Long enough that the questions add little to the server's work.
const POLL: Duration = Duration::from_millis(250);

/// By default a controller sends 20 requests a second, and the scheduler 50.
const RATE_LIMITS: [&str; 2] = ["--kube-api-qps=300", "--kube-api-burst=300"];

pub(super) fn run(
    server: &Path,
    baseline: &Baseline,
    size: Size,
    idle: Duration,
) -> Result<Usage, Error> {
    raise_descriptor_limit()?;
    let folder = folder()?;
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
    let (etcd, etcd_url) = process::etcd(&baseline.etcd, folder)?;
    let (server, target) = start_server(server, &etcd_url, size.nodes, folder)?;
    let measured = Measured { server: server.id(), etcd: etcd.id(), etcd_url: &etcd_url };
    let (failed, failures) = sync_channel(1);
    let processes = vec![("the server", server), ("etcd", etcd)];
    let mut plane = ControlPlane { target, client: None, processes, failures };
    plane.until("the server is ready", |plane| {
        let response = plane.target.call(&Call::of("GET", "/readyz"));
        Ok(response.is_ok_and(|response| response.head.status == 200))
    })?;
    plane.start_components(baseline, folder)?;
    plane.wait(
        "the default ServiceAccount exists",
        "/api/v1/namespaces/default/serviceaccounts",
        |list| list["items"][0].is_object(),
    )?;
    for number in 0..size.nodes {
        kubelet::start(&plane.target.address, number, size, &failed)?;
    }
    // A new node is tainted until the controller manager has seen that it is ready.
    for number in 0..size.nodes {
        let path = format!("/api/v1/nodes/{}", kubelet::name(number));
        plane.wait("the node has no taint", &path, |node| node["spec"]["taints"].is_null())?;
    }
    // A server may close it while the cluster is idle.
    plane.client = None;
    measured.measure(idle, || deployments::make_roll_and_delete(&mut plane, size.pods))
}

/// Both servers get the same name and flags, which put this one into cluster mode.
fn start_server(
    server: &Path,
    etcd_url: &str,
    nodes: usize,
    folder: &Path,
) -> Result<(Process, Target), Error> {
    let users = home().join("data/tokens.csv");
    let mut tokens = fs::read_to_string(&users).map_err(Error::file(&users))?;
    tokens.extend((0..nodes).map(kubelet::token_line));
    let token_file = folder.join("tokens.csv");
    fs::write(&token_file, tokens).map_err(Error::file(&token_file))?;
    let flags = [
        format!("--etcd-servers={etcd_url}"),
        format!("--token-auth-file={}", token_file.display()),
        "--authorization-mode=Node,RBAC".to_owned(),
        "--enable-admission-plugins=NodeRestriction".to_owned(),
        "--service-cluster-ip-range=10.96.0.0/12".to_owned(),
    ];
    let (process, address) = process::as_in_a_cluster(server, folder, &flags)?;
    Ok((process, Target::new(address, TOKENS)))
}

/// Dropping it kills its processes, which ends the kubelets.
pub(super) struct ControlPlane {
    target: Target,
    /// The administrator's. A connection for each request would cost the server a handshake.
    client: Option<Client>,
    processes: Vec<(&'static str, Process)>,
    /// Of the kubelets.
    failures: Receiver<Error>,
}

impl ControlPlane {
    /// As under kubeadm, they elect a leader, and each controller has its own ServiceAccount.
    fn start_components(&mut self, baseline: &Baseline, folder: &Path) -> Result<(), Error> {
        let accounts = Some("--use-service-account-credentials");
        for (name, user, own) in
            [("kube-controller-manager", "kcm", accounts), ("kube-scheduler", "sched", None)]
        {
            let kubeconfig = folder.join(format!("{name}.conf"));
            process::write_kubeconfig(&kubeconfig, &self.target, user)?;
            let mut flags = vec![format!("--kubeconfig={}", kubeconfig.display())];
            let others = RATE_LIMITS.into_iter().chain(["--secure-port=0"]).chain(own);
            flags.extend(others.map(str::to_owned));
            let (binary, log) =
                (baseline.apiserver.with_file_name(name), folder.join(format!("{name}.log")));
            self.processes.push((name, Process::start(&binary, &log, &flags)?));
        }
        Ok(())
    }

    /// Sends an administrator's request that must succeed.
    pub(super) fn call(&mut self, call: &Call) -> Result<Value, Error> {
        let client = self.client.take().map_or_else(|| Client::connect(&self.target), Ok)?;
        let response = self.client.insert(client).call(call)?;
        parse_success(call, &response)
    }

    /// Waits until what a GET of `path` returns is `wanted`.
    pub(super) fn wait(
        &mut self,
        what: &str,
        path: &str,
        wanted: impl Fn(&Value) -> bool,
    ) -> Result<(), Error> {
        let get = Call::of("GET", path);
        self.until(&format!("{what}: {path}"), |plane| Ok(wanted(&plane.call(&get)?)))
    }

    /// Fails at once if a process has ended or a kubelet has failed.
    fn until(
        &mut self,
        what: &str,
        holds: impl Fn(&mut Self) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let outcome = poll(WAIT, POLL, || match self.check().and_then(|()| holds(self)) {
            Ok(false) => None,
            outcome => Some(outcome.map(drop)),
        });
        outcome
            .ok_or_else(|| Error::program("waiting", format!("after {WAIT:?}, not yet: {what}")))?
    }

    fn check(&mut self) -> Result<(), Error> {
        for (name, process) in &mut self.processes {
            if process.has_ended() {
                return Err(Error::program(*name, "it has ended"));
            }
        }
        self.failures.try_recv().map_or(Ok(()), Err)
    }
}
