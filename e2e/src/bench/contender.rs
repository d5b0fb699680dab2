//! The servers that are measured.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::common::allow;
use super::process::{self, Process};
use super::processor_time::Stopwatch;
use super::{Baseline, Plan};
use crate::case::Call;
use crate::clock::poll;
use crate::error::Error;
use crate::os::{self, Signal};
use crate::server::{Backend, Launch, Server};
use crate::target::{TOKENS, Target};
use crate::usage;

const READY_WAIT: Duration = Duration::from_secs(120);

const READY_POLL: Duration = Duration::from_millis(1);

/// A server to benchmark. All load comes from an ordinary user, so it passes through API Priority
/// and Fairness and RBAC.
pub(crate) enum Program {
    Ours(PathBuf),
    OursOnEtcd { binary: PathBuf, etcd: PathBuf, replicas: usize },
    ClusterMode { binary: PathBuf, etcd: PathBuf },
    KubeApiserver { baseline: Baseline, replicas: usize },
}

impl Program {
    pub(super) fn ours(plan: &Plan) -> Self {
        Self::Ours(plan.server.clone())
    }

    /// This project's server, and kube-apiserver if the plan has one.
    pub(super) fn all(plan: &Plan) -> impl Iterator<Item = Self> {
        let kube_apiserver =
            plan.baseline.clone().map(|baseline| Self::KubeApiserver { baseline, replicas: 1 });
        std::iter::once(Self::ours(plan)).chain(kube_apiserver)
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Ours(_) => "apiserver, sled on disk",
            Self::OursOnEtcd { .. } => "apiserver and etcd",
            Self::ClusterMode { .. } => "apiserver in cluster mode and etcd",
            Self::KubeApiserver { .. } => "kube-apiserver and etcd",
        }
    }

    /// Starts the server without waiting until it is ready.
    pub(super) fn start(&self, folder: &Path) -> Result<Running, Error> {
        self.start_with(folder, &[])
    }

    /// Like [`Self::start`], with extra flags for the API server.
    pub(crate) fn start_with(&self, folder: &Path, flags: &[String]) -> Result<Running, Error> {
        match self {
            Self::Ours(binary) => {
                Ok(Running { replicas: vec![ours(binary, folder, flags)?], etcd: None })
            }
            Self::OursOnEtcd { binary, etcd, replicas } => {
                let flags = [flags, &["--storage-backend=etcd".to_owned()]].concat();
                on_etcd(etcd, folder, *replicas, &flags, |folder, flags| {
                    ours(binary, folder, flags)
                })
            }
            Self::ClusterMode { binary, etcd } => {
                on_etcd(etcd, folder, 1, flags, |folder, flags| {
                    let (process, address) = process::as_in_a_cluster(binary, folder, flags)?;
                    Ok(Replica::KubeApiserver(process, Target::new(address, TOKENS)))
                })
            }
            Self::KubeApiserver { baseline, replicas } => {
                let start = |folder: &Path, flags: &[String]| {
                    kube_apiserver(&baseline.apiserver, folder, flags)
                };
                on_etcd(&baseline.etcd, folder, *replicas, flags, start)
            }
        }
    }
}

/// A program that was started. Dropping it kills its processes.
pub(crate) struct Running {
    /// Never empty.
    replicas: Vec<Replica>,
    etcd: Option<Process>,
}

enum Replica {
    Ours(Server),
    /// Also this server under that name.
    KubeApiserver(Process, Target),
}

impl Replica {
    fn target(&self) -> &Target {
        match self {
            Self::Ours(server) => server.target(),
            Self::KubeApiserver(_, target) => target,
        }
    }

    fn pid(&self) -> u32 {
        match self {
            Self::Ours(server) => server.pid(),
            Self::KubeApiserver(process, _) => process.id(),
        }
    }
}

impl Running {
    /// The first replica.
    pub(crate) fn target(&self) -> &Target {
        self.replicas[0].target()
    }

    pub(super) fn targets(&self) -> impl Iterator<Item = &Target> + Clone {
        self.replicas.iter().map(Replica::target)
    }

    /// Polls `/readyz` until every replica returns 200.
    pub(crate) fn wait_until_ready(&self) -> Result<(), Error> {
        let request = Call::of("GET", "/readyz");
        let is_ready = |target: &Target| {
            target.call(&request).is_ok_and(|response| response.head.status == 200)
        };
        let ready = poll(READY_WAIT, READY_POLL, || self.targets().all(is_ready).then_some(()));
        ready.ok_or_else(|| Error::program("the server", "did not become ready"))
    }

    /// Waits until the server is ready, and grants the benchmark user all permissions.
    pub(super) fn open(&self) -> Result<(), Error> {
        self.wait_until_ready()?;
        allow(self.target())
    }

    /// The resident memory of all processes, in kilobytes.
    pub(super) fn resident_kilobytes(&self) -> u64 {
        self.kilobytes("VmRSS")
    }

    /// The sum of the processes' peak resident memory, in kilobytes.
    pub(super) fn peak_kilobytes(&self) -> u64 {
        self.kilobytes("VmHWM")
    }

    /// A line of the first replica's memory, such as `VmRSS`, in kilobytes.
    pub(super) fn server_kilobytes(&self, line: &str) -> u64 {
        usage::kilobytes(self.replicas[0].pid(), line).unwrap_or_default()
    }

    /// Lets the first replica's `VmHWM` start again from its current size.
    pub(super) fn reset_server_peak(&self) -> Result<(), Error> {
        os::reset_peak_memory(self.replicas[0].pid()).map_err(Error::io("resetting peak memory"))
    }

    /// Starts to measure the processor time of all its processes.
    pub(super) fn stopwatch(&self) -> Result<Stopwatch, Error> {
        Stopwatch::start(self.pids())
    }

    /// Like [`Self::stopwatch`], for etcd alone.
    pub(super) fn etcd_stopwatch(&self) -> Result<Stopwatch, Error> {
        Stopwatch::start(self.etcd.as_ref().map(Process::id))
    }

    /// The part of [`Self::resident_kilobytes`] that is etcd's.
    pub(super) fn etcd_kilobytes(&self) -> u64 {
        self.etcd.as_ref().and_then(|etcd| usage::kilobytes(etcd.id(), "VmRSS")).unwrap_or_default()
    }

    /// Pauses all processes with SIGSTOP.
    pub(super) fn pause(&self) -> Result<(), Error> {
        self.signal(Signal::STOP)
    }

    /// Resumes the paused server, runs `work`, and pauses the server again.
    pub(super) fn during<T>(&self, work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
        self.signal(Signal::CONT)?;
        let outcome = work()?;
        self.pause().map(|()| outcome)
    }

    /// Pauses the server, runs `work`, and resumes the server.
    pub(super) fn while_paused<T>(
        &self,
        work: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.pause()?;
        let outcome = work()?;
        self.signal(Signal::CONT).map(|()| outcome)
    }

    fn signal(&self, signal: Signal) -> Result<(), Error> {
        let sent = self.pids().into_iter().try_for_each(|pid| os::kill(pid, signal));
        sent.map_err(Error::io("pausing a server"))
    }

    fn kilobytes(&self, line: &str) -> u64 {
        self.pids().into_iter().filter_map(|pid| usage::kilobytes(pid, line)).sum()
    }

    fn pids(&self) -> Vec<u32> {
        self.replicas.iter().map(Replica::pid).chain(self.etcd.as_ref().map(Process::id)).collect()
    }
}

/// Starts a new etcd and `replicas` API servers on it, each in its own folder.
fn on_etcd(
    etcd: &Path,
    folder: &Path,
    replicas: usize,
    flags: &[String],
    start: impl Fn(&Path, &[String]) -> Result<Replica, Error>,
) -> Result<Running, Error> {
    let (etcd, url) = process::etcd(etcd, folder)?;
    let flags = [flags, &[format!("--etcd-servers={url}")]].concat();
    let replica = |number| {
        let folder = folder.join(format!("replica-{number}"));
        std::fs::create_dir_all(&folder).map_err(Error::file(&folder))?;
        start(&folder, &flags)
    };
    Ok(Running {
        replicas: (0..replicas).map(replica).collect::<Result<_, _>>()?,
        etcd: Some(etcd),
    })
}

fn ours(binary: &Path, folder: &Path, flags: &[String]) -> Result<Replica, Error> {
    let launch = Launch::new(binary, folder, Backend::Sled);
    flags.iter().fold(launch, Launch::flag).start().map(Replica::Ours)
}

fn kube_apiserver(binary: &Path, folder: &Path, flags: &[String]) -> Result<Replica, Error> {
    let (process, address) = process::kube_apiserver(binary, folder, flags)?;
    Ok(Replica::KubeApiserver(process, Target::new(address, TOKENS)))
}
