//! Measures and pauses a running server.

use std::path::Path;
use std::time::Duration;

use super::Plan;
use super::common::grant_cluster_admin;
use super::processor_time::Stopwatch;
use crate::error::Error;
use crate::harness::{Process, Program, Running};
use crate::os::{self, Signal};
use crate::usage;

/// The interval of polling `/readyz`. It is short, because it adds to the measured start-up time.
const READY_POLL: Duration = Duration::from_millis(1);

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
            Self::Oracle { .. } => "the oracle and etcd",
        }
    }

    /// Starts the server without extra flags. It may not be ready when this returns.
    pub(super) fn start(&self, folder: &Path) -> Result<Running, Error> {
        self.start_with(folder, &[])
    }
}

impl Running {
    /// Like [`Self::wait_until_ready`], but polls more often, so that the start can be timed.
    pub(super) fn wait_for_timed_start(&self) -> Result<(), Error> {
        self.wait_until_served("/readyz", READY_POLL)
    }

    /// Waits until the server is ready, and grants the benchmark user all permissions. That is an
    /// ordinary user, so its requests pass through API Priority and Fairness and RBAC.
    pub(super) fn wait_and_grant_access(&self) -> Result<(), Error> {
        self.wait_until_ready()?;
        grant_cluster_admin(self.target())
    }

    /// The resident memory of all processes, in kilobytes.
    pub(super) fn resident_kilobytes(&self) -> u64 {
        self.kilobytes("VmRSS")
    }

    /// The part of [`Self::resident_kilobytes`] that no file backs, so that a second server cannot
    /// share it. It is zero unless the system is Linux.
    pub(super) fn private_kilobytes(&self) -> u64 {
        self.kilobytes("RssAnon")
    }

    /// The sum of the processes' peak resident memory, in kilobytes.
    pub(super) fn peak_kilobytes(&self) -> u64 {
        self.kilobytes("VmHWM")
    }

    /// A memory figure of the first replica, such as `VmRSS`, in kilobytes.
    pub(super) fn server_kilobytes(&self, line: &str) -> u64 {
        usage::kilobytes(self.replicas[0].pid(), line).unwrap_or_default()
    }

    /// Resets the first replica's peak memory (`VmHWM`) to its current resident memory.
    pub(super) fn reset_server_peak(&self) -> Result<(), Error> {
        os::reset_peak_memory(self.replicas[0].pid()).map_err(Error::io("resetting peak memory"))
    }

    /// Starts to measure the CPU time of all processes.
    pub(super) fn stopwatch(&self) -> Result<Stopwatch, Error> {
        Stopwatch::start(self.pids())
    }

    /// Like [`Self::stopwatch`], for etcd alone.
    pub(super) fn etcd_stopwatch(&self) -> Result<Stopwatch, Error> {
        Stopwatch::start(self.etcd.as_ref().map(|etcd| etcd.process.id()))
    }

    /// The part of [`Self::resident_kilobytes`] that is etcd's.
    pub(super) fn etcd_kilobytes(&self) -> u64 {
        self.etcd
            .as_ref()
            .and_then(|etcd| usage::kilobytes(etcd.process.id(), "VmRSS"))
            .unwrap_or_default()
    }

    /// Pauses all processes with SIGSTOP.
    pub(super) fn pause(&self) -> Result<(), Error> {
        self.signal(Signal::STOP)
    }

    /// Resumes the paused server, runs `work`, and pauses the server again.
    pub(super) fn while_resumed<T>(
        &self,
        work: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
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
        self.processes().map(Process::id).collect()
    }
}
