//! Opens the store.

use std::fs::{self, DirEntry};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use commands::gitignore;
use settings::config::{EtcdRole, LocalStore, OBJECTS, Settings};
use settings::files::outgoing;
use storage::etcd::{Etcd, EtcdCall, EtcdCalls, Waiting, is_empty_prefix};
use storage::fault::Faults;
use storage::memory::Memory;
use storage::sled::{Sled, StartupReserve, has_store_files, ownership_hint};
use storage::{Backend, Change, ForeignData, Key};
use system::output_file;
use tuning::Tunable;

use super::envtest_store;

pub(crate) const CLUSTER_KEYS_KEY: &str = "/registry/apiserver/keys";
/// How many writes a migration or re-encryption issues at once, so that they share a disk sync.
pub(crate) const CONCURRENCY: Tunable = Tunable::new(64);
/// The environment variable with which tests inject disk failures. Its value is the path of a file
/// that describes them (`storage::fault`).
const FAULTS_VARIABLE: &str = "APISERVER_STORAGE_FAULTS";
/// How many times the server tries to reach etcd at startup. etcd may still be starting too.
const ETCD_TRIES: u32 = 5;

#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenStoreError {
    #[error(transparent)]
    Store(#[from] storage::Error),
    #[error(transparent)]
    Etcd(storage::Error),
    /// etcd holds the data of an existing kube-apiserver cluster. The generic error suggests
    /// choosing another prefix, but the running nodes would then see an empty cluster, so this case
    /// has its own message.
    #[error("{0}: only a new cluster can use this server, so put kube-apiserver back in this one")]
    ExistingCluster(ForeignData),
    #[error("{0}; to run without etcd, pass --storage-backend=memory")]
    AvoidableEtcd(storage::Error),
    #[error(
        "there is a sled store in {}, and --etcd-servers may hold another store: pass \
         --storage-backend=sled to serve the first, or --storage-backend=etcd to store in etcd",
        .0.display()
    )]
    SledBesideEtcd(PathBuf),
    #[error(transparent)]
    Flags(#[from] outgoing::Error),
    #[error("the store in {} cannot be used: {}{}", .0.display(), .1, ownership_hint(.0, .1))]
    Directory(PathBuf, io::Error),
    #[error("{CLUSTER_KEYS_KEY} in the store cannot be read: {0}")]
    Keys(#[from] serde_json::Error),
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

impl OpenStoreError {
    /// Adds the way out of an error of etcd. A real cluster with another server's data must go back
    /// to kube-apiserver, and any other server can do without etcd.
    pub(crate) fn with_etcd_hint(self, settings: &Settings) -> Self {
        match self {
            Self::Etcd(storage::Error::Foreign(data)) if settings.cluster_mode.is_some() => {
                Self::ExistingCluster(data)
            }
            Self::Etcd(error @ storage::Error::Foreign(_)) => Self::AvoidableEtcd(error),
            Self::Etcd(error) if settings.has_found_real_etcd() => Self::AvoidableEtcd(error),
            other => other,
        }
    }
}

/// A store that is created lazily. An existing store is opened immediately, but a new store is
/// created only after the startup checks have passed. The store in the directory of envtest's
/// `etcd` stub is an exception: it is created immediately.
pub(crate) struct LazyStore {
    location: StoreLocation,
    opened: Option<Arc<dyn Backend>>,
    /// While this guard is held, operations wait up to a minute for an unavailable etcd.
    waiting: Option<Waiting>,
    /// While this guard is held, writes may use some of the disk space reserved for deletions.
    starting: Option<Arc<StartupReserve>>,
    /// The handle for observing calls to etcd. `None` unless etcd has been opened.
    calls: Option<EtcdCalls>,
}

enum StoreLocation {
    Etcd(Box<storage::etcd::Settings>),
    Sled(PathBuf),
    Memory(Arc<Memory>),
}

impl LazyStore {
    /// Opens the store if it exists. Otherwise only checks that it can be created, unless it is
    /// kept in the directory of envtest's `etcd` stub. `memory` is the store of
    /// `--storage-backend=memory`.
    pub(crate) async fn open_if_exists(
        settings: &Settings,
        memory: Arc<Memory>,
    ) -> Result<Self, OpenStoreError> {
        if let Some(store) = Self::open_under_envtest(settings).await? {
            return Ok(store);
        }

        let location = match (settings.storage.etcd(), settings.storage.local_store) {
            (Some(flags), _) => StoreLocation::Etcd(Box::new(outgoing::etcd(flags)?)),
            (None, LocalStore::Sled) => {
                StoreLocation::Sled(settings.storage.data_dir.join(OBJECTS))
            }
            (None, LocalStore::Memory) => StoreLocation::Memory(memory),
        };

        let exists = match &location {
            StoreLocation::Etcd(settings) => !with_retries(|| is_empty_prefix(settings)).await?,
            StoreLocation::Memory(_) => true,
            StoreLocation::Sled(directory) => {
                let exists = has_files(directory);
                if !exists {
                    output_file::check(&directory.join("db"))
                        .map_err(|error| OpenStoreError::Directory(directory.clone(), error))?;
                }
                exists
            }
        };

        let mut store = Self { location, opened: None, waiting: None, starting: None, calls: None };
        if exists {
            store.open().await?;
        }
        Ok(store)
    }

    /// Under envtest, opens the store in the data directory of the `etcd` stub. Returns `None` if
    /// the settings do not ask for that, if the server's own data directory already has a store, or
    /// if the stub's directory cannot be used.
    async fn open_under_envtest(settings: &Settings) -> Result<Option<Self>, OpenStoreError> {
        let Some(flags) = settings.storage.etcd_if(EtcdRole::stub_keeps_objects).cloned() else {
            return Ok(None);
        };
        // Keep using an existing store in the old place: with `--storage-backend=etcd3`, versions
        // up to 0.1.8 kept it under `--cert-dir`.
        if settings.storage.is_in_sled() && has_sled_store(settings) {
            return Ok(None);
        }
        let opened = tokio::task::spawn_blocking(move || envtest_store::open_if_possible(&flags));
        Ok(opened.await??.map(|(mut sled, directory)| Self {
            location: StoreLocation::Sled(directory),
            starting: Some(StartupReserve::on(&mut sled)),
            opened: Some(Arc::new(sled)),
            waiting: None,
            calls: None,
        }))
    }

    /// Returns the data directory that contains the sled store, or `None` for other backends.
    pub(crate) fn data_dir(&self) -> Option<PathBuf> {
        match &self.location {
            StoreLocation::Sled(objects) => objects.parent().map(Path::to_owned),
            _ => None,
        }
    }

    /// The open store; `None` if it is yet to be created.
    pub(crate) fn existing(&self) -> Option<&Arc<dyn Backend>> {
        self.opened.as_ref()
    }

    /// Whether the data survives the process, which is true for sled and etcd.
    pub(crate) fn is_durable(&self) -> bool {
        !matches!(self.location, StoreLocation::Memory(_))
    }

    /// Reports each later etcd call to `observer`. Does nothing unless etcd has been opened.
    pub(crate) fn report_calls_to(&self, observer: impl Fn(EtcdCall<'_>) + Send + Sync + 'static) {
        if let Some(calls) = &self.calls {
            calls.report_to(observer);
        }
    }

    /// Returns the backend, and opens or creates it on the first call.
    pub(crate) async fn open(&mut self) -> Result<Arc<dyn Backend>, OpenStoreError> {
        let backend = match (&self.opened, &self.location) {
            (Some(opened), _) => Arc::clone(opened),
            (None, StoreLocation::Etcd(settings)) => {
                let mut etcd = with_retries(|| Etcd::open(settings)).await?;
                self.waiting = Some(etcd.wait_out_outages());
                self.calls = Some(etcd.calls());
                Arc::new(etcd)
            }
            (None, StoreLocation::Memory(memory)) => Arc::clone(memory) as _,
            (None, StoreLocation::Sled(directory)) => {
                let mut sled = open_sled(directory.clone()).await?;
                self.starting = Some(StartupReserve::on(&mut sled));
                Arc::new(sled)
            }
        };
        Ok(Arc::clone(self.opened.insert(backend)))
    }
}

pub(crate) fn has_sled_store(settings: &Settings) -> bool {
    has_store_files(&settings.storage.data_dir.join(OBJECTS))
}

/// Whether the directory has any file but its `.gitignore`, which `rm objects/*` leaves behind.
fn has_files(directory: &Path) -> bool {
    let is_gitignore = |file: DirEntry| file.file_name() == gitignore::NAME;
    fs::read_dir(directory).is_ok_and(|mut files| files.any(|file| !file.is_ok_and(is_gitignore)))
}

async fn open_sled(directory: PathBuf) -> Result<Sled, OpenStoreError> {
    let options = storage::Options::default();
    let faults = std::env::var_os(FAULTS_VARIABLE).map(|path| Faults::in_file(path.into()));
    let opened = tokio::task::spawn_blocking(move || match faults {
        Some(faults) => Sled::open_with_faults(&directory, options, &faults),
        None => Sled::open(&directory, options),
    });
    Ok(opened.await??)
}

/// Returns advice for the user if the sled store's disk is too full for the server to start.
pub(crate) fn full_disk_hint(settings: &Settings) -> Option<String> {
    if !settings.storage.is_in_sled() {
        return None;
    }
    storage::sled::full_disk_hint(&settings.storage.data_dir.join(OBJECTS))
}

/// Calls etcd, and retries a few times if it is unavailable.
async fn with_retries<T, F>(ask_etcd: impl Fn() -> F) -> Result<T, OpenStoreError>
where
    F: Future<Output = Result<T, storage::Error>>,
{
    let mut tries = 1;
    loop {
        match ask_etcd().await {
            Err(storage::Error::Unreachable(why)) if tries < ETCD_TRIES => {
                tracing::warn!(why, "waiting for etcd");
            }
            answer => return answer.map_err(OpenStoreError::Etcd),
        }
        tries += 1;
    }
}

/// Creates the key with this value unless it already exists, and returns the stored value. Another
/// replica may have created it first.
pub(super) async fn get_or_create(
    backend: &dyn Backend,
    key: &str,
    value: bytes::Bytes,
) -> Result<bytes::Bytes, OpenStoreError> {
    match backend.commit(Change::Create { key: Key::new(key), value: value.clone() }.into()).await {
        Ok(_) => Ok(value),
        Err(storage::Error::KeyExists(stored)) => Ok(stored.value),
        Err(error) => Err(error.into()),
    }
}
