//! Compares the time of `kind create cluster` with the start of Kubernetes' control plane, and
//! measures the writes and memory of an idle cluster.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::common::version;
use super::report::{megabytes, milliseconds, percentile};
use super::{Baseline, Plan};
use crate::case::{Call, Sender};
use crate::clock::{now, poll};
use crate::error::Error;
use crate::harness::{
    Folder, Program, READY_WAIT, start_on_free_port, stdout_of, write_file, write_kubeconfig,
};
use crate::http::Address;
use crate::server::{Backend, Launch};
use crate::target::{TOKENS, Target};
use crate::{binary, usage};

const CONFIG: &str = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n\
                      nodes: [{role: control-plane}, {role: worker}, {role: worker}]";
const RUNNING: &str = "/api/v1/namespaces/kube-system/pods?fieldSelector=status.phase=Running";
/// Four control plane pods, two CoreDNS pods, and two DaemonSet pods on each of the three nodes.
const SYSTEM_PODS: usize = 12;

/// Alternately times `kind create cluster` and the start of the baseline's control plane. Then
/// measures a cluster that is idle for `idle`, and returns a report.
///
/// # Errors
///
/// If a program does not start, or a new cluster lacks a running system pod.
pub fn measure(plan: &Plan, idle: Duration) -> Result<String, Error> {
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    for _ in 0..plan.starts {
        ours.push(Home::new(&plan.server)?.create()?.took);
        theirs.extend(plan.baseline.as_ref().map(start_control_plane).transpose()?);
    }

    let [ours, theirs] = [ours, theirs].map(|mut times| {
        times.sort();
        percentile(&times, 50)
    });

    let mut report = format!(
        "kind create cluster, 3 nodes and {SYSTEM_PODS} running pods, median of {}: {}\n",
        plan.starts,
        milliseconds(ours)
    );
    if plan.baseline.is_some() {
        report += &format!(
            "etcd, kube-apiserver, controller manager and scheduler ready: {}, {:.1} times as long\n",
            milliseconds(theirs),
            theirs.div_duration_f64(ours)
        );
    }
    Ok(report + &measure_idle(&plan.server, idle)?)
}

fn measure_idle(program: &Path, idle: Duration) -> Result<String, Error> {
    let home = Home::new(program)?;
    let data = Folder::new()?;
    let cluster = home.create()?;
    let plain = Launch::new(program, data.path(), Backend::Memory);
    // The gate is on by default, but `Launch` turns it off.
    let plain = plain.flag("--feature-gates=APIServerIdentity=true").start()?;

    // All resources share one revision, which each write raises by one.
    let revision = |target: &Target| {
        let found = version(&target.require(&Call::get(RUNNING))?);
        let found = found.and_then(|text| text.parse::<u64>().ok());
        found.ok_or_else(|| Error::Http("a list has no resourceVersion".to_owned()))
    };

    // Wait for the Events and endpoints that are written after the pods have started.
    std::thread::sleep(idle / 10);
    let before = [revision(&cluster.target)?, revision(plain.target())?];
    std::thread::sleep(idle);

    let memory = |id| usage::kilobytes(id, "VmRSS").map_or("unknown".to_owned(), megabytes);
    Ok(format!(
        "idle for {idle:?}: {} writes, {}; a plain server in memory: {} writes, {}",
        revision(&cluster.target)? - before[0],
        memory(cluster.process),
        revision(plain.target())? - before[1],
        memory(plain.pid())
    ))
}

/// A temporary home directory for `kind`. The cluster created in it is deleted on drop.
struct Home<'a> {
    program: &'a Path,
    directory: Folder,
}

struct Created {
    took: Duration,
    target: Target,
    process: u32,
}

impl<'a> Home<'a> {
    fn new(program: &'a Path) -> Result<Self, Error> {
        let directory = Folder::new()?;
        let [config, tokens] = ["config", "tokens"].map(|name| directory.path().join(name));
        write_file(&config, CONFIG)?;
        fs::copy(binary::home().join("data/tokens.csv"), &tokens).map_err(Error::file(&tokens))?;
        Ok(Self { program, directory })
    }

    fn run(&self, name: &str, arguments: &str) -> Result<String, Error> {
        let program = std::path::absolute(self.program).map_err(Error::file(self.program))?;
        let mut command = Command::new(program);
        command
            .arg0(name)
            .args(arguments.split(' '))
            .current_dir(self.directory.path())
            .env_clear()
            .env("HOME", self.directory.path())
            .env("APISERVER_FLAGS", "--token-auth-file=tokens");
        stdout_of(&mut command)
    }

    fn create(&self) -> Result<Created, Error> {
        let start = now();
        self.run("kind", "create cluster --config=config")?;
        let took = now() - start;

        let list = self.run("apiserver", "cluster list")?;
        let mut cells = list.split_whitespace().rev();
        let process = cells.next().and_then(|id| id.parse().ok());
        let process =
            process.ok_or_else(|| Error::program("kind", "the cluster is not running"))?;
        let target = Target::new(Address::parse(cells.next().unwrap_or_default())?, TOKENS);
        match target.require(&Call::get(RUNNING))?["items"].as_array().map(Vec::len) {
            Some(SYSTEM_PODS) => Ok(Created { took, target, process }),
            _ => Err(Error::program("kind", "not all system pods are running")),
        }
    }
}

impl Drop for Home<'_> {
    fn drop(&mut self) {
        // If this fails, the server still exits once its directory is removed.
        drop(self.run("kind", "delete cluster"));
    }
}

/// Starts etcd, kube-apiserver, kube-controller-manager and kube-scheduler together, and returns
/// the time until all pass their health checks. Leader election is off, and no node or pod is
/// waited for.
fn start_control_plane(baseline: &Baseline) -> Result<Duration, Error> {
    let folder = Folder::new()?;
    let start = now();
    let program = Program::KubeApiserver { baseline: baseline.clone(), replicas: 1 };
    let running = program.start(folder.path())?;

    let path = folder.path().join("kubeconfig");
    write_kubeconfig(&path, running.target(), "admin")?;
    let mut others = Vec::new();
    for (name, check) in [("kube-controller-manager", "/healthz"), ("kube-scheduler", "/readyz")] {
        let flags = [
            format!("--kubeconfig={}", path.display()),
            "--bind-address=127.0.0.1".to_owned(),
            "--leader-elect=false".to_owned(),
        ];
        let binary = baseline.apiserver.with_file_name(name);
        let server = start_on_free_port(&binary, &folder.path().join(name), &flags)?;
        others.push((name, server, Call::get(check).sent_by(Sender::Anonymous)));
    }

    running.wait_for_timed_start()?;
    for (name, server, check) in &others {
        let passes = || server.target().call(check).ok().filter(|it| it.head.status == 200);
        poll(READY_WAIT, Duration::from_millis(10), passes)
            .ok_or_else(|| Error::program(*name, "did not become ready"))?;
    }
    Ok(now() - start)
}
