//! The server's process. It ends unless `create` completes, and when its state is removed, so that
//! no server runs which the commands cannot find.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGKILL, SIGTERM};
use signal_hook::low_level::raise;

use super::error::Error;
use super::kubeconfig::{Entries, Files, Unique};
use super::state::{Cluster, LOGS, Record};
use super::{kind, lifecycle};
use crate::identity::pki::PendingRsaKey;
use crate::settings::config::Settings;
use crate::settings::flags::{self, variable};
use crate::start::Started;
use crate::system::os;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const SHUTDOWN_WAIT: Duration = Duration::from_secs(3);
const LOG_BYTES_MAX: u64 = 16 << 20;

pub(crate) struct Background {
    cluster: Cluster,
    record: Record,
    flags: Vec<OsString>,
    /// For the administrator of a kind cluster.
    key: Option<PendingRsaKey>,
}

impl Background {
    /// Leaves the caller's session, and takes the server's lock until the process ends.
    pub(crate) fn detach(arguments: &[OsString]) -> Result<Self, Error> {
        let word = |index: usize| arguments.get(index).and_then(|it| it.to_str()).unwrap_or("");
        let (cluster, id) = (Cluster::named(word(1))?, word(2).to_owned());
        let path = cluster.server_lock(&id);
        let lock = os::start_session().and_then(|()| os::hold_lock(&path));
        let lock = lock.map_err(Error::file(&path))?;
        let record = cluster.record()?.filter(|record| record.id == id && path.exists());
        let record = record.ok_or_else(|| Error::Unknown(cluster.name.clone()))?;
        let watched = cluster.clone();
        let watching = thread::Builder::new().spawn(move || {
            let _held = lock;
            end_unless_created(&watched, &id);
            end_when_removed(&watched, &id);
        });
        watching.map_err(Error::file(&path))?;
        let key = record.topology.is_some().then(PendingRsaKey::start);
        Ok(Self { cluster, record, key, flags: arguments.iter().skip(3).cloned().collect() })
    }

    pub(crate) fn settings(&self) -> Result<Settings, Vec<String>> {
        let mut added = std::env::var_os(variable::NAME).unwrap_or_default();
        let Some(topology) = &self.record.topology else {
            return flags::parse_cluster(&self.flags, &added);
        };
        // Last, because the first rule that matches wins.
        added.push("\n--simulate-state=shell-commands");
        let mut settings = flags::parse_cluster(&self.flags, &added)?;
        controllers::internal::use_local_paths(&mut settings.config.controllers);
        settings.server_names.clone_from(&topology.server_names);
        let release = settings.config.features().release();
        settings.config.load.insert(0, kind::objects::initial(topology, release));
        Ok(settings)
    }

    /// Completes the cluster, and tells `create` that it is ready.
    pub(crate) async fn announce(self, started: &Started) -> Result<(), Error> {
        let (mut kubeconfig, config) =
            (started.kubeconfig.clone(), &started.server.settings.config);
        let is_in_memory = !config.keeps_pki && config.etcd.is_none();
        let own = started.authority.as_ref();
        let unique = Unique {
            authority: is_in_memory
                && own.is_some_and(|own| own.certificate == kubeconfig.authority),
            user: is_in_memory,
        };
        if let Some(topology) = &self.record.topology {
            kind::objects::install(started, topology).await?;
        }
        if let Some(key) = self.key {
            kubeconfig.users = vec![kind::objects::administrator(started, key)?];
        }
        self.cluster.set_entries(&Entries::new(
            &self.record.context,
            &kubeconfig.document(),
            unique,
        ))
    }
}

/// `create` holds the cluster's lock until it has ended, in whichever way.
fn end_unless_created(cluster: &Cluster, id: &str) {
    let _lock = cluster.lock();
    match cluster.record().ok().flatten().filter(|record| record.id == id) {
        Some(record) if record.is_complete => return,
        Some(record) => {
            drop(fs::remove_file(cluster.server_lock(id)));
            drop(lifecycle::remove(cluster, &record, &Files::default(), &|_| ()));
        }
        None => {}
    }
    // The start may be blocked on a file, and would not notice another signal.
    drop(raise(SIGKILL));
}

fn end_when_removed(cluster: &Cluster, id: &str) {
    let is_listed = || !matches!(cluster.record(), Ok(None));
    while cluster.server_lock(id).try_exists().unwrap_or(true) && is_listed() {
        drop(rotate_log(cluster));
        thread::sleep(CHECK_INTERVAL);
    }
    // `delete` has sent its own signal, and a second one would cut the shutdown short.
    for signal in [SIGTERM, SIGKILL] {
        thread::sleep(SHUTDOWN_WAIT);
        drop(raise(signal));
    }
}

/// Copies and truncates, because the file is open as standard error.
fn rotate_log(cluster: &Cluster) -> io::Result<()> {
    let [log, older] = LOGS.map(|name| cluster.directory.join(name));
    if fs::metadata(&log)?.len() > LOG_BYTES_MAX {
        drop(fs::copy(&log, older));
        File::options().write(true).open(log)?.set_len(0)?;
    }
    Ok(())
}
