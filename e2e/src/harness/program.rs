//! Starts this server or kube-apiserver, with the other processes that it needs.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::etcd::Etcd;
use super::files::{Folder, write_kubeconfig};
use super::flags::{ON_LOOPBACK, cluster_mode, free_port, path_flag, signing_key_flags};
use super::process::{Process, READY_WAIT};
use crate::bench::Baseline;
use crate::binary::home;
use crate::clock::poll;
use crate::error::Error;
use crate::http::Address;
use crate::server::{Backend, Launch, Server};
use crate::target::{TOKENS, Target};

const READY_POLL: Duration = Duration::from_millis(50);

/// An API server. Each gets a free port on loopback and the tokens of the recorded cases. All but
/// the oracle use RBAC by default.
#[derive(Debug)]
pub(crate) enum Program {
    Ours(PathBuf),
    OursOnEtcd {
        binary: PathBuf,
        etcd: PathBuf,
        replicas: usize,
    },
    /// Either server, under the name and with the flags that it has in a real cluster.
    ClusterMode {
        binary: PathBuf,
        etcd: PathBuf,
    },
    KubeApiserver {
        baseline: Baseline,
        replicas: usize,
    },
    /// The program of `e2e/oracle`, which takes only a few of kube-apiserver's flags.
    Oracle {
        binary: PathBuf,
        etcd: PathBuf,
    },
}

impl Program {
    /// Starts the program in a temporary folder, and waits until it is ready.
    pub(crate) fn serve(&self, flags: &[String]) -> Result<Running, Error> {
        let folder = Folder::new()?;
        let mut flags = flags.to_vec();
        if matches!(self, Self::KubeApiserver { .. }) {
            flags.extend(ON_LOOPBACK.map(str::to_owned));
        }
        let mut running = self.start_with(folder.path(), &flags)?;
        running.temporary = Some(folder);
        running.wait_until_ready()?;
        // kube-apiserver creates this namespace in the background.
        running.wait_until_served("/api/v1/namespaces/default", READY_POLL).map(|()| running)
    }

    /// Starts the program with its files below `folder`. It may not be ready when this returns.
    pub(crate) fn start_with(&self, folder: &Path, flags: &[String]) -> Result<Running, Error> {
        let folder = std::path::absolute(folder).map_err(Error::file(folder))?;
        let (etcd, count) = match self {
            Self::Ours(_) => (None, 1),
            Self::OursOnEtcd { etcd, replicas, .. } => (Some(etcd), *replicas),
            Self::ClusterMode { etcd, .. } | Self::Oracle { etcd, .. } => (Some(etcd), 1),
            Self::KubeApiserver { baseline, replicas } => (Some(&baseline.etcd), *replicas),
        };
        let etcd = etcd.map(|binary| Etcd::start(binary, &folder)).transpose()?;

        let replica = |number| {
            let Some(Etcd { url, .. }) = &etcd else { return self.start_replica(&folder, flags) };
            let own = folder.join(format!("replica-{number}"));
            if !own.exists() {
                std::fs::create_dir(&own).map_err(Error::file(&own))?;
            }
            self.start_replica(&own, &[flags, &[format!("--etcd-servers={url}")]].concat())
        };

        let replicas = (0..count).map(replica).collect::<Result<_, _>>()?;
        Ok(Running { components: Vec::new(), replicas, etcd, folder, temporary: None })
    }

    fn start_replica(&self, folder: &Path, flags: &[String]) -> Result<Server, Error> {
        let ours =
            |binary| flags.iter().fold(Launch::new(binary, folder, Backend::Sled), Launch::flag);
        let mut usual = vec![path_flag("token-auth-file", &home().join("data/tokens.csv"))];
        let binary = match self {
            Self::Ours(binary) => return ours(binary).start(),
            Self::OursOnEtcd { binary, .. } => {
                return ours(binary).flag("--storage-backend=etcd").start();
            }
            Self::ClusterMode { binary, .. } => {
                let (link, own) = cluster_mode(binary, folder)?;
                usual.extend(kube_apiserver_flags(folder, flags)?.into_iter().chain(own));
                link
            }
            Self::KubeApiserver { baseline, .. } => {
                usual.extend(kube_apiserver_flags(folder, flags)?);
                baseline.apiserver.clone()
            }
            Self::Oracle { binary, .. } => binary.clone(),
        };
        start_on_free_port(&binary, &folder.join("apiserver.log"), &[&usual, flags].concat())
    }
}

/// The flags that kube-apiserver needs to start. The caller puts the `given` flags after them.
fn kube_apiserver_flags(folder: &Path, given: &[String]) -> Result<Vec<String>, Error> {
    let mut flags = signing_key_flags(folder)?;
    flags.push(path_flag("cert-dir", &folder.join("certificates")));
    flags.push("--bind-address=127.0.0.1".to_owned());
    flags.push("--service-cluster-ip-range=10.0.0.0/24".to_owned());
    // Unlike most flags, a second `--authorization-mode` adds to the first instead of replacing it.
    if !given.iter().any(|flag| flag.starts_with("--authorization-mode=")) {
        flags.push("--authorization-mode=RBAC".to_owned());
    }
    Ok(flags)
}

/// Starts a program with a free port as `--secure-port`. Does not wait until it responds.
pub(crate) fn start_on_free_port(
    binary: &Path,
    log: &Path,
    flags: &[String],
) -> Result<Server, Error> {
    let port = free_port()?;
    let process =
        Process::start(binary, log, &[flags, &[format!("--secure-port={port}")]].concat())?;
    let target = Target::new(Address::parse(&format!("https://127.0.0.1:{port}"))?, TOKENS);
    Ok(Server { process, target, ready_line: String::new() })
}

/// A program that was started. Dropping it kills its processes.
pub(crate) struct Running {
    components: Vec<Process>,
    /// Never empty.
    pub(crate) replicas: Vec<Server>,
    pub(crate) etcd: Option<Etcd>,
    folder: PathBuf,
    // Declared last, so that it is dropped after the processes.
    temporary: Option<Folder>,
}

impl Running {
    /// The first replica.
    pub(crate) fn target(&self) -> &Target {
        self.replicas[0].target()
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = &Target> + Clone {
        self.replicas.iter().map(Server::target)
    }

    pub(crate) fn processes(&self) -> impl Iterator<Item = &Process> {
        let replicas = self.replicas.iter().map(|it| &it.process);
        self.etcd.iter().map(|it| &it.process).chain(replicas).chain(&self.components)
    }

    pub(crate) fn wait_until_ready(&self) -> Result<(), Error> {
        self.wait_until_served("/readyz", READY_POLL)
    }

    /// Asks every replica for `path` until it is served. Fails at once if a process has ended.
    pub(crate) fn wait_until_served(&self, path: &str, pause: Duration) -> Result<(), Error> {
        let outcome = poll(READY_WAIT, pause, || {
            let running =
                self.processes().try_for_each(|it| it.check_running("before it was ready"));
            (running.is_err() || self.targets().all(|it| it.serves(path))).then_some(running)
        });
        let late = || self.replicas[0].process.error(&format!("not ready after {READY_WAIT:?}"));
        outcome.ok_or_else(late)?
    }

    /// Starts kube-controller-manager as the administrator, without leader election.
    pub(crate) fn start_controller_manager(
        &mut self,
        binary: &Path,
        flags: &[String],
    ) -> Result<(), Error> {
        self.start_component(binary, "admin", &[flags, &["--leader-elect=false".into()]].concat())
    }

    /// Starts kube-controller-manager or kube-scheduler as `user`, with its HTTPS port turned off.
    pub(crate) fn start_component(
        &mut self,
        binary: &Path,
        user: &str,
        flags: &[String],
    ) -> Result<(), Error> {
        let log = self.folder.join(binary.file_name().unwrap_or_default()).with_extension("log");
        let kubeconfig = log.with_extension("conf");
        write_kubeconfig(&kubeconfig, self.target(), user)?;
        let usual = [path_flag("kubeconfig", &kubeconfig), "--secure-port=0".to_owned()];
        self.components.push(Process::start(binary, &log, &[&usual, flags].concat())?);
        Ok(())
    }
}
