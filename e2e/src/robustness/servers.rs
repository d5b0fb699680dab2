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

use super::configuration::{ADMIN, RENEWER, USERS};
use crate::error::Error;
use crate::harness::{
    Etcd, ON_LOOPBACK, READY_WAIT, cluster_mode, file_flag, signing_key_flags, wait_until,
};
use crate::server::{Backend, Launch, Server};
use crate::target::Target;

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

/// The settings from which the server's flags are built.
#[derive(Debug, Clone)]
pub(crate) struct Setup {
    pub(super) store: Store,
    pub(super) audit: Option<Audit>,
    pub(super) encryption: Option<&'static str>,
    pub(super) compaction_interval: Duration,
    pub(super) seats: u32,
    pub(super) collects_garbage: bool,
}

impl Setup {
    /// A server on sled, without audit, encryption or the garbage collector.
    pub(crate) fn sled(compaction_interval: Duration) -> Self {
        Self {
            store: Store::Sled,
            audit: None,
            encryption: None,
            compaction_interval,
            seats: 600,
            collects_garbage: false,
        }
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
        let Self { store, audit, encryption, compaction_interval, seats, collects_garbage } = self;
        let audit = audit.map_or("off".to_owned(), |it| format!("{} ({})", it.level, it.mode));
        let encryption = encryption.unwrap_or("off");
        write!(f, "{store:?}, audit {audit}, encryption {encryption}, ")?;
        write!(f, "compaction every {compaction_interval:?}, {seats} seats, ")?;
        write!(f, "garbage collector {collects_garbage}")
    }
}

/// Where clients find the replicas, and whether they must expect errors.
#[derive(Debug)]
pub(super) struct Addresses {
    /// `None` while a replica is down, because its port may then belong to any process.
    targets: Vec<RwLock<Option<Target>>>,
    /// Incremented when an injected failure begins and when it ends, so it is odd during a failure.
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

/// The replicas and their etcd. Dropping it kills them.
pub(crate) struct Servers {
    replicas: Vec<(Launch, Option<Server>)>,
    etcd: Option<Etcd>,
    pub(super) binary: PathBuf,
    pub(super) addresses: Arc<Addresses>,
}

impl Servers {
    /// Writes the files and starts etcd, but no replica.
    pub(crate) fn new(binary: &Path, setup: &Setup, folder: &Path) -> Result<Self, Error> {
        let mut program = binary.to_owned();
        let mut flags = common_flags(setup, folder)?;
        let mut etcd = None;
        if let Store::Etcd { binary: etcd_binary, is_cluster_mode, .. } = &setup.store {
            let url = &etcd.insert(Etcd::start(etcd_binary, folder)?).url;
            flags.extend(["--storage-backend=etcd".to_owned(), format!("--etcd-servers={url}")]);
            if *is_cluster_mode {
                let (link, own) = cluster_mode(binary, folder)?;
                program = link;
                flags.extend(own.into_iter().chain(signing_key_flags(folder)?));
                flags.extend(ON_LOOPBACK.map(str::to_owned));
                // Cluster mode rejects these two default flags, so unset them with empty values.
                flags.extend(["--data-dir=", "--kubeconfig-out="].map(str::to_owned));
            }
        }

        let backend =
            if matches!(setup.store, Store::Memory) { Backend::Memory } else { Backend::Sled };
        let replica = |number| {
            let own = folder.join(format!("replica-{number}"));
            std::fs::create_dir(&own).map_err(Error::file(&own))?;
            Ok((flags.iter().fold(Launch::new(&program, &own, backend), Launch::flag), None))
        };
        let replicas: Vec<_> = (0..setup.replicas()).map(replica).collect::<Result<_, Error>>()?;

        let targets = replicas.iter().map(|_| RwLock::new(None)).collect();
        let addresses = Arc::new(Addresses { targets, epoch: AtomicU64::new(0) });
        Ok(Self { replicas, etcd, binary: binary.to_owned(), addresses })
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

    /// Kills a replica with SIGKILL and restarts it. With `also_while_starting`, the first restart
    /// is killed too, after that delay.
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
        etcd.restart()?;
        for path in ["/api/v1/namespaces/default", "/readyz"] {
            let is_ready = || self.running().all(|server| server.target().serves(path));
            wait_until("the server after a restart of etcd", READY_WAIT, is_ready)?;
        }
        self.addresses.epoch.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }

    /// Fails if a replica has ended by itself or has logged a panic.
    pub(crate) fn check_health(&self) -> Result<(), Error> {
        for server in self.running() {
            let log = server.process.log();
            if let Some(at) = log.find("panicked at") {
                return Err(Error::program("the server", &log[at..]));
            }
            server.process.check_running("by itself")?;
        }
        Ok(())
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
    if setup.collects_garbage {
        flags.push("--controllers=*".to_owned());
    }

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
