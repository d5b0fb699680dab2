//! Opens the store, and keeps the server's own two entries in it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use features::Release;
use serde_json::{Map, Value};
use storage::etcd::Waiting;
use storage::fault::Faults;
use storage::internal::{EtcdCall, EtcdCalls, ForeignData, OpenError, Starting};
use storage::internal::{etcd_calls, is_empty_prefix, open_etcd, ownership_hint};
use storage::memory::Memory;
use storage::sled::Sled;
use storage::{At, Backend, BackendKind, Change, Key};
use tuning::Tunable;

use crate::identity::pki::ClusterKeys;
use crate::settings::config::{Config, OBJECTS};
use crate::settings::files::outgoing;
use crate::system::output_file;

pub(crate) const INSTALLATION_KEY: &str = "/registry/apiserver/installation";
pub(crate) const CLUSTER_KEYS_KEY: &str = "/registry/apiserver/keys";
/// The ConfigMap from which aggregated API servers learn the CAs of clients.
const PUBLISHED_CAS_KEY: &str =
    "/registry/configmaps/kube-system/extension-apiserver-authentication";
/// The prefix of the keys of CRDs.
pub(crate) const CRDS: &str = "/registry/apiextensions.k8s.io/customresourcedefinitions/";
/// Concurrent writes of a rewrite, so that they share a disk sync.
pub(crate) const CONCURRENCY: Tunable = Tunable::new(64);
/// The field of the installation note that says since when Events expire.
pub(crate) const EVENTS_EXPIRE_SINCE: &str = "eventsExpireSince";
/// The field of the installation note that lists the Kubernetes releases that used the store.
pub(crate) const RELEASES: &str = "releases";
/// The field of the installation note that says that the store may hold simulated pods.
const SIMULATED: &str = "simulated";
/// The field of the installation note that has the first start of each later version of this server.
const UPGRADES: &str = "upgrades";
/// Names a file that says how the disk fails, for tests of the program (`storage::fault`).
const FAULTS_VARIABLE: &str = "APISERVER_STORAGE_FAULTS";
/// etcd may be starting at the same time.
const ETCD_TRIES: u32 = 5;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Store(#[from] storage::Error),
    #[error(transparent)]
    Etcd(#[from] OpenError),
    /// The usual advice to choose another prefix would leave the running nodes with an empty cluster.
    #[error("{0}: only a new cluster can use this server, so put kube-apiserver back in this one")]
    ExistingCluster(ForeignData),
    #[error(transparent)]
    Flags(#[from] outgoing::Error),
    #[error("the store in {} cannot be used: {}{}", .0.display(), .1, ownership_hint(.0, .1))]
    Directory(PathBuf, io::Error),
    #[error("{CLUSTER_KEYS_KEY} in the store cannot be read: {0}")]
    Keys(#[from] serde_json::Error),
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

impl Error {
    /// The error with the advice that fits cluster mode.
    pub(crate) fn in_real_cluster(self) -> Self {
        match self {
            Self::Etcd(OpenError::Foreign(data)) => Self::ExistingCluster(data),
            other => other,
        }
    }
}

/// A store that is opened at once if it exists, but created only when the start is to write.
pub(crate) struct Store {
    place: Place,
    opened: Option<Arc<dyn Backend>>,
    /// Operations wait for an etcd that is unavailable until this is dropped.
    waiting: Option<Waiting>,
    /// Writes may use the reserve of a full disk until this is dropped.
    starting: Option<Arc<Starting>>,
    /// `None` unless etcd has been opened.
    calls: Option<EtcdCalls>,
}

enum Place {
    Etcd(Box<storage::etcd::Settings>),
    Local(BackendKind, PathBuf),
}

impl Store {
    /// Opens the store if it exists, and else checks that it can be created.
    pub(crate) async fn find(config: &Config) -> Result<Self, Error> {
        let place = match &config.etcd {
            Some(flags) => Place::Etcd(Box::new(outgoing::etcd(flags)?)),
            None => Place::Local(config.storage_backend, config.data_dir.join(OBJECTS)),
        };
        let exists = match &place {
            Place::Etcd(settings) => !with_retries(|| is_empty_prefix(settings)).await?,
            Place::Local(BackendKind::Memory, _) => true,
            Place::Local(BackendKind::Sled, directory) => {
                let exists = fs::read_dir(directory).is_ok_and(|mut files| files.next().is_some());
                if !exists {
                    output_file::check(&directory.join("db"))
                        .map_err(|error| Error::Directory(directory.clone(), error))?;
                }
                exists
            }
        };
        let mut store = Self { place, opened: None, waiting: None, starting: None, calls: None };
        if exists {
            store.open().await?;
        }
        Ok(store)
    }

    /// `None` if it is yet to be created.
    pub(crate) fn existing(&self) -> Option<&Arc<dyn Backend>> {
        self.opened.as_ref()
    }

    /// Whether what is written outlasts the process.
    pub(crate) fn is_durable(&self) -> bool {
        !matches!(self.place, Place::Local(BackendKind::Memory, _))
    }

    /// Reports each later call to etcd, if that is the store and it is open.
    pub(crate) fn report_calls_to(&self, observer: impl Fn(EtcdCall<'_>) + Send + Sync + 'static) {
        if let Some(calls) = &self.calls {
            calls.report_to(observer);
        }
    }

    /// The store, which is created if need be.
    pub(crate) async fn open(&mut self) -> Result<Arc<dyn Backend>, Error> {
        let backend = match (&self.opened, &self.place) {
            (Some(opened), _) => Arc::clone(opened),
            (None, Place::Etcd(settings)) => {
                let mut etcd = with_retries(|| open_etcd(settings)).await?;
                self.waiting = Some(etcd.wait_out_outages());
                self.calls = Some(etcd_calls(&etcd));
                Arc::new(etcd)
            }
            (None, Place::Local(BackendKind::Memory, _)) => Arc::new(Memory::new()),
            (None, Place::Local(BackendKind::Sled, directory)) => {
                let mut sled = open_sled(directory.clone()).await?;
                self.starting = Some(Starting::on(&mut sled));
                Arc::new(sled)
            }
        };
        Ok(Arc::clone(self.opened.insert(backend)))
    }
}

async fn open_sled(directory: PathBuf) -> Result<Sled, Error> {
    let options = storage::Options::default();
    let faults = std::env::var_os(FAULTS_VARIABLE).map(|path| Faults::in_file(path.into()));
    let opened = tokio::task::spawn_blocking(move || match faults {
        Some(faults) => Sled::open_with_faults(&directory, options, &faults),
        None => Sled::open(&directory, options),
    });
    Ok(opened.await??)
}

/// What the user can do, if the store is on a disk that has too little space for a start.
pub(crate) fn full_disk_hint(config: &Config) -> Option<String> {
    if config.etcd.is_some() || config.storage_backend != BackendKind::Sled {
        return None;
    }
    storage::internal::full_disk_hint(&config.data_dir.join(OBJECTS))
}

/// Repeats a call to etcd a few times while etcd is unavailable.
async fn with_retries<T, F>(ask_etcd: impl Fn() -> F) -> Result<T, OpenError>
where
    F: Future<Output = Result<T, OpenError>>,
{
    let mut tries = 1;
    loop {
        match ask_etcd().await {
            Err(OpenError::Unavailable(why)) if tries < ETCD_TRIES => {
                tracing::warn!(why, "waiting for etcd");
            }
            answer => return answer,
        }
        tries += 1;
    }
}

/// Writes the installation note into a new store, and returns whether the store is new. The note
/// also uses up a revision, so that no object has revision 1, as on kube-apiserver.
pub(crate) async fn note_installation(
    backend: &dyn Backend,
    now: i64,
    release: Release,
) -> Result<bool, Error> {
    // A new store on etcd already has one entry, the `ClusterKeys` that its replicas share.
    let entries_when_new = usize::from(backend.is_shared());
    let is_new = backend.status().keys <= entries_when_new;
    if is_new {
        let note = serde_json::json!({
            "version": env!("CARGO_PKG_VERSION"),
            "unixSeconds": now,
            EVENTS_EXPIRE_SINCE: now,
            RELEASES: [release.to_string()],
        });
        get_or_create(backend, INSTALLATION_KEY, note.to_string().into()).await?;
    }
    Ok(is_new)
}

/// Adds a release to the installation note, and returns whether another one has used the store.
pub(crate) async fn note_release(backend: &dyn Backend, release: Release) -> bool {
    // A store without the field was written when only Kubernetes 1.37 could be served.
    let only_first = || BTreeSet::from(["1.37".to_owned()]);
    let mut releases = only_first();
    // After a failure the next start tries again.
    let _noted = update_note(backend, |note| {
        let noted = note.get(RELEASES).and_then(|noted| serde_json::from_value(noted.clone()).ok());
        releases = noted.unwrap_or_else(only_first);
        if releases.insert(release.to_string()) {
            note.insert(RELEASES.to_owned(), releases.iter().cloned().collect());
        }
    })
    .await;
    if let Some(newest) = releases.iter().rfind(|noted| !release.includes(noted)) {
        tracing::warn!(
            "the store was used as Kubernetes {newest}: at its next write, an object loses the \
             fields that {release} does not know"
        );
    }
    releases.len() > 1
}

/// Notes whether this server simulates nodes, and returns whether any server on this store ever has.
/// The fact is kept out of API objects, because a user who could set it could stop webhook calls.
pub(crate) async fn note_simulation(backend: &dyn Backend, simulates: bool) -> Result<bool, Error> {
    let mut was_simulated = simulates;
    update_note(backend, |note| {
        was_simulated |= note.contains_key(SIMULATED);
        if simulates {
            note.insert(SIMULATED.to_owned(), true.into());
        }
    })
    .await?;
    if was_simulated && !simulates {
        tracing::warn!(
            "the store was used with --simulate-nodes: calls to Services with simulated pods fail"
        );
    }
    Ok(was_simulated)
}

/// The Unix second since which Events expire in this store. Earlier releases kept them for ever, so
/// theirs get a whole lifetime from the first start of this one.
pub(crate) async fn events_expire_since(backend: &dyn Backend, now: i64) -> i64 {
    let mut since = None;
    let _noted = update_note(backend, |note| {
        since = note.entry(EVENTS_EXPIRE_SINCE).or_insert(now.into()).as_i64();
    })
    .await;
    since.unwrap_or(now)
}

/// When this version of the server first opened the store; `None` if it has created the store.
pub(crate) async fn note_upgrade(backend: &dyn Backend, now: &str) -> Option<String> {
    const VERSION: &str = env!("CARGO_PKG_VERSION");
    let mut upgraded_at = None;
    // After a failure the next start tries again.
    let _noted = update_note(backend, |note| {
        if note.get("version").and_then(Value::as_str) != Some(VERSION)
            && let Value::Object(upgrades) = note.entry(UPGRADES).or_insert(Map::new().into())
        {
            upgraded_at = upgrades.entry(VERSION).or_insert(now.into()).as_str().map(str::to_owned);
        }
    })
    .await;
    upgraded_at
}

/// Reads the installation note, and writes it back if `update` changes it.
pub(crate) async fn update_note(
    backend: &dyn Backend,
    mut update: impl FnMut(&mut Map<String, Value>),
) -> Result<(), Error> {
    loop {
        let key = Key::new(INSTALLATION_KEY);
        let stored = backend.get(&key, At::Latest).await?.value;
        let before: Map<_, _> = stored
            .as_ref()
            .and_then(|stored| serde_json::from_slice(&stored.value).ok())
            .unwrap_or_default();
        let mut note = before.clone();
        update(&mut note);
        if note == before {
            return Ok(());
        }
        let value = Value::Object(note).to_string().into();
        let change = match stored {
            Some(stored) => Change::Update { key, value, expected: stored.modified },
            None => Change::Create { key, value },
        };
        match backend.commit(change).await {
            // Another replica is starting too.
            Err(storage::Error::Conflict(_) | storage::Error::KeyExists { .. }) => {}
            noted => return Ok(noted.map(drop)?),
        }
    }
}

/// The keys of a store that is or was shared.
pub(crate) async fn cluster_keys(backend: &dyn Backend) -> Result<Option<ClusterKeys>, Error> {
    let stored = backend.get(&Key::new(CLUSTER_KEYS_KEY), At::Latest).await?.value;
    Ok(stored.map(|stored| serde_json::from_slice(&stored.value)).transpose()?)
}

/// Deletes the ConfigMap of trusted CAs if it lists the CA that a standalone server generated for this
/// store. Replicas only add to that list, so the CA would stay trusted. The start then recreates it.
pub(crate) async fn withdraw_generated_ca(backend: &dyn Backend) -> Result<(), Error> {
    let Some(keys) = cluster_keys(backend).await? else { return Ok(()) };
    let has_ca = |value: &[u8]| {
        let object: Value = serde_json::from_slice(value).unwrap_or_default();
        object["data"]["client-ca-file"].as_str().is_some_and(|cas| keys.has_ca_in(cas))
    };
    loop {
        let key = Key::new(PUBLISHED_CAS_KEY);
        let stored = backend.get(&key, At::Latest).await?.value;
        let Some(stored) = stored.filter(|stored| has_ca(&stored.value)) else { return Ok(()) };
        match backend.commit(Change::Delete { key, expected: stored.modified }).await {
            // Another replica is starting too.
            Err(storage::Error::Conflict(_) | storage::Error::KeyNotFound) => {}
            deleted => return Ok(deleted.map(drop)?),
        }
    }
}

/// Stores the keys and returns them. Of replicas that start together, all get those of the first.
pub(crate) async fn set_cluster_keys(
    backend: &dyn Backend,
    offered: &ClusterKeys,
) -> Result<ClusterKeys, Error> {
    let stored =
        get_or_create(backend, CLUSTER_KEYS_KEY, serde_json::to_vec(offered)?.into()).await?;
    Ok(serde_json::from_slice(&stored)?)
}

/// Stores a value unless another replica has, and returns what is stored.
async fn get_or_create(
    backend: &dyn Backend,
    key: &str,
    value: bytes::Bytes,
) -> Result<bytes::Bytes, Error> {
    match backend.commit(Change::Create { key: Key::new(key), value: value.clone() }).await {
        Ok(_) => Ok(value),
        Err(storage::Error::KeyExists(stored)) => Ok(stored.value),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_first_start_on_the_store_of_another_version_is_an_upgrade() {
        let (new, released) = (Memory::new(), Memory::new());
        note_installation(&new, 10, Release::LATEST).await.unwrap();
        get_or_create(&released, INSTALLATION_KEY, r#"{"version":"0.1.6"}"#.into()).await.unwrap();
        for now in ["first", "second"] {
            assert_eq!(note_upgrade(&new, now).await, None);
            assert_eq!(note_upgrade(&released, now).await.as_deref(), Some("first"));
        }
    }

    #[tokio::test]
    async fn events_expire_from_the_first_start_of_a_release_that_removes_them() {
        let (new, released) = (Memory::new(), Memory::new());
        note_installation(&new, 10, Release::LATEST).await.unwrap();
        get_or_create(&released, INSTALLATION_KEY, r#"{"unixSeconds":10}"#.into()).await.unwrap();
        for now in [20, 30] {
            assert_eq!(events_expire_since(&new, now).await, 10);
            assert_eq!(events_expire_since(&released, now).await, 20);
        }
    }
}
