//! The processes under test: how they are started, and how they are made to fail.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::RwLock;
use serde_json::json;
use tempfile::TempDir;

use super::configuration::{ADMIN, RENEWER, USERS};
use crate::bench::process::{Process, etcd_predates, etcd_version, free_port};
use crate::case::Call;
use crate::clock::poll;
use crate::error::Error;
use crate::server::{Backend, Launch, Server};
use crate::target::Target;

const READY_WAIT: Duration = Duration::from_secs(120);
const STOP_WAIT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone)]
pub(crate) enum Store {
    Memory,
    Sled,
    Etcd { binary: PathBuf, replicas: usize, is_cluster_mode: bool },
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Audit {
    pub(super) level: &'static str,
    pub(super) mode: &'static str,
}

/// What decides the server's flags.
#[derive(Debug, Clone)]
pub(crate) struct Setup {
    pub(super) store: Store,
    pub(super) audit: Option<Audit>,
    pub(super) encryption: Option<&'static str>,
    pub(super) compaction_interval: Duration,
    pub(super) seats: u32,
}

impl Setup {
    /// A default start on disk.
    pub(crate) fn sled(compaction_interval: Duration) -> Self {
        Self { store: Store::Sled, audit: None, encryption: None, compaction_interval, seats: 600 }
    }

    pub(super) fn replicas(&self) -> usize {
        if let Store::Etcd { replicas, .. } = self.store { replicas } else { 1 }
    }

    pub(super) fn is_on_etcd(&self) -> bool {
        matches!(self.store, Store::Etcd { .. })
    }

    pub(super) fn runs_controllers(&self) -> bool {
        !matches!(self.store, Store::Etcd { is_cluster_mode: true, .. })
    }
}

impl fmt::Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { store, audit, encryption, compaction_interval, seats } = self;
        let audit = audit.map_or("off".to_owned(), |it| format!("{} ({})", it.level, it.mode));
        let encryption = encryption.unwrap_or("off");
        write!(f, "{store:?}, audit {audit}, encryption {encryption}, ")?;
        write!(f, "compaction every {compaction_interval:?}, {seats} seats")
    }
}

/// Where clients find the replicas, and whether they must expect errors.
#[derive(Debug)]
pub(super) struct Addresses {
    /// `None` while a replica is down, because its port may then belong to any process.
    targets: Vec<RwLock<Option<Target>>>,
    /// Grows when a failure begins and when it ends, so it is odd during one.
    epoch: AtomicU64,
}

impl Addresses {
    pub(super) fn target(&self, replica: usize) -> Option<Target> {
        self.targets[replica].read().clone()
    }

    pub(super) fn forget(&self, replica: usize) {
        *self.targets[replica].write() = None;
    }

    pub(super) fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    /// Whether there was a failure at any time since [`Self::epoch`] returned `epoch`.
    pub(super) fn has_failed_since(&self, epoch: u64) -> bool {
        epoch % 2 == 1 || self.epoch() != epoch
    }
}

/// An etcd that keeps its ports when it is started again.
struct Etcd {
    process: Option<Process>,
    binary: PathBuf,
    client_url: String,
    peer_url: String,
    may_be_killed: bool,
}

impl Etcd {
    fn new(binary: &Path) -> Result<Self, Error> {
        let url = || free_port().map(|port| format!("http://127.0.0.1:{port}"));
        Ok(Self {
            process: None,
            binary: binary.to_owned(),
            client_url: url()?,
            peer_url: url()?,
            may_be_killed: keeps_writes_when_killed(&etcd_version(binary)?),
        })
    }

    fn start(&mut self, folder: &Path) -> Result<(), Error> {
        let flags = [
            format!("--data-dir={}", folder.join("etcd").display()),
            format!("--listen-client-urls={}", self.client_url),
            format!("--advertise-client-urls={}", self.client_url),
            format!("--listen-peer-urls={}", self.peer_url),
            // A hot loop fills the default quota between two compactions.
            format!("--quota-backend-bytes={}", 8_u64 << 30),
        ];
        self.process = Some(Process::start(&self.binary, &folder.join("etcd.log"), &flags)?);
        Ok(())
    }

    /// Sends SIGKILL, or SIGTERM if etcd could otherwise lose a write, for which the run would blame the server.
    fn stop(&mut self) -> Result<(), Error> {
        let Some(mut process) = self.process.take() else { return Ok(()) };
        if !self.may_be_killed && !process.terminate(STOP_WAIT) {
            return Err(Error::program("etcd", "has not ended after SIGTERM"));
        }
        Ok(())
    }
}

/// Before 3.4.21 and 3.5.5, a single member of etcd acknowledges a write before it has saved it.
fn keeps_writes_when_killed(version: &str) -> bool {
    !etcd_predates(version, 21, 5)
}

/// The replicas and their etcd. Dropping it kills them.
pub(crate) struct Servers {
    replicas: Vec<(Launch, Option<Server>)>,
    etcd: Option<Etcd>,
    pub(super) binary: PathBuf,
    pub(super) addresses: Arc<Addresses>,
    folder: TempDir,
}

impl Servers {
    /// Writes the files and starts etcd, but no replica.
    pub(crate) fn new(binary: &Path, setup: &Setup) -> Result<Self, Error> {
        let folder = tempfile::tempdir().map_err(Error::io("creating a folder"))?;
        let (mut program, mut flags) = (binary.to_owned(), common_flags(setup, folder.path())?);
        let mut etcd = None;
        if let Store::Etcd { binary: etcd_binary, is_cluster_mode, .. } = &setup.store {
            let url = etcd.insert(Etcd::new(etcd_binary)?).client_url.clone();
            etcd.iter_mut().try_for_each(|etcd| etcd.start(folder.path()))?;
            flags.extend(["--storage-backend=etcd".to_owned(), format!("--etcd-servers={url}")]);
            if *is_cluster_mode {
                program = folder.path().join("kube-apiserver");
                let binary = std::fs::canonicalize(binary).map_err(Error::file(binary))?;
                std::os::unix::fs::symlink(binary, &program).map_err(Error::file(&program))?;
                flags.extend(cluster_flags(folder.path())?);
            }
        }
        let backend =
            if matches!(setup.store, Store::Memory) { Backend::Memory } else { Backend::Sled };
        let replica = |number| {
            let own = folder.path().join(format!("replica-{number}"));
            std::fs::create_dir(&own).map_err(Error::file(&own))?;
            Ok((flags.iter().fold(Launch::new(&program, &own, backend), Launch::flag), None))
        };
        let replicas: Vec<_> = (0..setup.replicas()).map(replica).collect::<Result<_, Error>>()?;
        let targets = replicas.iter().map(|_| RwLock::new(None)).collect();
        let addresses = Arc::new(Addresses { targets, epoch: AtomicU64::new(0) });
        Ok(Self { replicas, etcd, binary: binary.to_owned(), addresses, folder })
    }

    pub(super) fn start(&mut self, replica: usize) -> Result<(), Error> {
        let (launch, running) = &mut self.replicas[replica];
        let address = running.insert(launch.start()?).target().address.clone();
        let tokens: Vec<_> = users().map(|user| format!("{user}={user}token")).collect();
        *self.addresses.targets[replica].write() = Some(Target::new(address, &tokens.join(",")));
        Ok(())
    }

    /// The settings of the first replica.
    pub(crate) fn launch(&self) -> &Launch {
        &self.replicas[0].0
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Server> {
        self.replicas.iter().filter_map(|(_, running)| running.as_ref())
    }

    /// Sends SIGKILL, and does so again at the time `also_while_starting` of the next start.
    pub(crate) fn kill_and_restart(
        &mut self,
        replica: usize,
        also_while_starting: Option<Duration>,
    ) -> Result<(), Error> {
        self.check_health()?;
        self.kill(replica);
        self.restart(replica, also_while_starting)
    }

    /// Kills a replica at once. [`Self::restart`] must follow.
    pub(crate) fn kill(&mut self, replica: usize) {
        self.addresses.epoch.fetch_add(1, Ordering::SeqCst);
        self.addresses.forget(replica);
        self.replicas[replica].1 = None;
    }

    pub(crate) fn restart(
        &mut self,
        replica: usize,
        also_while_starting: Option<Duration>,
    ) -> Result<(), Error> {
        if let Some(after) = also_while_starting {
            self.replicas[replica].0.start_and_kill(after)?;
        }
        self.start(replica)?;
        self.addresses.epoch.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }

    /// Stops etcd, starts it again, and waits until all replicas are ready.
    pub(super) fn restart_etcd(&mut self) -> Result<(), Error> {
        let Some(etcd) = &mut self.etcd else { return Ok(()) };
        self.addresses.epoch.fetch_add(1, Ordering::SeqCst);
        etcd.stop()?;
        etcd.start(self.folder.path())?;
        let is_ready = |server: &Server| {
            ["/api/v1/namespaces/default", "/readyz"].into_iter().all(|path| {
                server.target().call(&Call::of("GET", path)).is_ok_and(|it| it.head.status == 200)
            })
        };
        poll(READY_WAIT, Duration::from_millis(100), || self.running().all(is_ready).then_some(()))
            .ok_or_else(|| Error::program("the server", "is not ready after a restart of etcd"))?;
        self.addresses.epoch.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }

    /// Fails if a replica has ended by itself or has logged a panic.
    pub(crate) fn check_health(&mut self) -> Result<(), Error> {
        for (launch, running) in &mut self.replicas {
            let Some(server) = running else { continue };
            let log = std::fs::read(launch.folder().join("stderr.log")).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            if let Some(at) = log.find("panicked at") {
                return Err(Error::program("the server", &log[at..]));
            }
            if let Some(status) = server.wait(Duration::ZERO) {
                return Err(Error::program(
                    "the server",
                    format!("{status}\n{}", server.log_tail()),
                ));
            }
        }
        Ok(())
    }

    /// Keeps the servers' files after the run, and returns their folder.
    pub(crate) fn keep(&mut self) -> &Path {
        self.folder.disable_cleanup(true);
        self.folder.path()
    }
}

fn users() -> impl Iterator<Item = &'static str> {
    USERS.into_iter().chain([ADMIN, RENEWER])
}

fn common_flags(setup: &Setup, folder: &Path) -> Result<Vec<String>, Error> {
    let file = |flag: &str, content: String| file_flag(folder, flag, &content);
    let group = |user| if user == ADMIN { "system:masters" } else { "robustness" };
    let tokens = users().map(|user| format!("{user}token,{user},{user},{}\n", group(user)));
    let mut flags = vec![
        file("token-auth-file", tokens.collect())?,
        format!("--etcd-compaction-interval={}ms", setup.compaction_interval.as_millis()),
        format!("--max-requests-inflight={}", setup.seats / 3 * 2),
        format!("--max-mutating-requests-inflight={}", setup.seats / 3),
    ];
    if let Some(Audit { level, mode }) = setup.audit {
        let policy = json!({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{ "level": level }],
        });
        flags.push(file("audit-policy-file", policy.to_string())?);
        flags.push(format!("--audit-log-mode={mode}"));
        flags.extend(["--audit-log-path=audit.log", "--audit-log-maxbackup=1"].map(str::to_owned));
    }
    if let Some(provider) = setup.encryption {
        let keys = json!({ "keys": [{ "name": "a", "secret": STANDARD.encode([7; 32]) }] });
        let configuration = json!({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{ "resources": ["*.*"], "providers": [{ provider: keys }] }],
        });
        flags.push(file("encryption-provider-config", configuration.to_string())?);
    }
    Ok(flags)
}

/// The flags that select cluster mode. They also take back those that it refuses.
fn cluster_flags(folder: &Path) -> Result<Vec<String>, Error> {
    let signed = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])
        .map_err(|why| Error::program("making a certificate", why.to_string()))?;
    let (certificate, key) = (signed.cert.pem(), signed.signing_key.serialize_pem());
    let files = [
        ("tls-cert-file", &certificate),
        ("tls-private-key-file", &key),
        ("kubelet-client-certificate", &certificate),
        ("kubelet-client-key", &key),
        ("service-account-key-file", &key),
        ("service-account-signing-key-file", &key),
    ];
    let others = [
        "--service-account-issuer=https://kubernetes.default.svc",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--data-dir=",
        "--kubeconfig-out=",
    ];
    let files = files.map(|(flag, content)| file_flag(folder, flag, content));
    files.into_iter().chain(others.map(|flag| Ok(flag.to_owned()))).collect()
}

/// Writes a file, and returns the flag that names it.
fn file_flag(folder: &Path, flag: &str, content: &str) -> Result<String, Error> {
    let path = folder.join(flag);
    std::fs::write(&path, content).map_err(Error::file(&path))?;
    Ok(format!("--{flag}={}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_etcd_that_keeps_its_writes_is_killed() {
        assert!(["3.4.21", "3.5.5", "3.6.0"].into_iter().all(keeps_writes_when_killed));
        assert!(!["3.4.16", "3.4.20", "3.5.4"].into_iter().any(keeps_writes_when_killed));
    }
}
