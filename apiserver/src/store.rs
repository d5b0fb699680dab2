//! Opens the store, and keeps the server's own two entries in it.

use std::collections::BTreeSet;
use std::sync::Arc;

use features::Release;
use serde_json::{Map, Value};
use storage::etcd::{Etcd, Waiting};
use storage::fault::Faults;
use storage::{At, Backend, Change, Key};

use crate::config::{Config, OBJECTS};
use crate::outgoing;
use crate::pki::{self, ClusterKeys};

const INSTALLATION_KEY: &str = "/registry/apiserver/installation";
pub(crate) const CLUSTER_KEYS_KEY: &str = "/registry/apiserver/keys";
/// The field of the installation note that says since when Events expire.
const EVENTS_EXPIRE_SINCE: &str = "eventsExpireSince";
/// The field of the installation note that lists the Kubernetes releases that used the store.
const RELEASES: &str = "releases";
/// The field of the installation note that says that the store may hold simulated pods.
const SIMULATED: &str = "simulated";
/// Names a file that says how the disk fails, for tests of the program (`storage::fault`).
const FAULTS_VARIABLE: &str = "APISERVER_STORAGE_FAULTS";
/// etcd may be starting at the same time.
const ETCD_TRIES: u32 = 5;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Store(#[from] storage::Error),
    #[error("{0}")]
    Unavailable(String),
    #[error(transparent)]
    Flags(#[from] outgoing::Error),
    #[error(transparent)]
    Pki(#[from] pki::Error),
    #[error("{CLUSTER_KEYS_KEY} in the store cannot be read: {0}")]
    Keys(#[from] serde_json::Error),
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

/// Operations wait for an etcd that is unavailable until the second result is dropped.
pub(crate) async fn open(config: &Config) -> Result<(Arc<dyn Backend>, Option<Waiting>), Error> {
    if let Some(flags) = &config.etcd {
        let mut etcd = Box::pin(open_etcd(&outgoing::etcd(flags)?)).await?;
        let waiting = etcd.wait_out_outages();
        return Ok((Arc::new(etcd), Some(waiting)));
    }
    let (kind, directory) = (config.storage_backend, config.data_dir.join(OBJECTS));
    let options = storage::Options::default();
    let faults = std::env::var_os(FAULTS_VARIABLE).map(|path| Faults::in_file(path.into()));
    let opened = tokio::task::spawn_blocking(move || match faults {
        Some(faults) => storage::open_with_faults(kind, &directory, options, &faults),
        None => storage::open(kind, &directory, options),
    });
    Ok((opened.await??, None))
}

async fn open_etcd(settings: &storage::etcd::Settings) -> Result<Etcd, Error> {
    let mut tries = 1;
    loop {
        match Etcd::open(settings).await {
            Err(storage::Error::ReadOnly(why)) if tries == ETCD_TRIES => {
                return Err(Error::Unavailable(why));
            }
            Err(storage::Error::ReadOnly(why)) => tracing::warn!(why, "waiting for etcd"),
            opened => return Ok(opened?),
        }
        tries += 1;
    }
}

/// Notes in a new store when and by whom it was made. So that no state that clients can ask for
/// is empty: as on kube-apiserver, a watch from the very first revision is too old.
pub(crate) async fn note_installation(
    backend: &dyn Backend,
    now: i64,
    release: Release,
) -> Result<(), Error> {
    // A shared store has its cluster keys by now.
    if backend.status().keys <= backend.is_shared().into() {
        let note = serde_json::json!({
            "version": env!("CARGO_PKG_VERSION"),
            "unixSeconds": now,
            EVENTS_EXPIRE_SINCE: now,
            RELEASES: [release.to_string()],
        });
        first_value(backend, INSTALLATION_KEY, note.to_string().into()).await?;
    }
    Ok(())
}

/// Adds a release to the installation note, and returns whether another one has used the store.
pub(crate) async fn note_release(backend: &dyn Backend, release: Release) -> bool {
    // A store without the field is from before there was a choice.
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

/// Notes that this server `simulates` nodes, and returns whether any has on this store. It is not
/// read from an object, because whoever may write that could then keep webhooks from being called.
pub(crate) async fn note_simulation(backend: &dyn Backend, simulates: bool) -> Result<bool, Error> {
    let mut was_simulated = simulates;
    update_note(backend, |note| {
        was_simulated |= note.contains_key(SIMULATED);
        note.extend(simulates.then(|| (SIMULATED.to_owned(), true.into())));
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

/// Reads the installation note, and writes it back if `update` changes it.
async fn update_note(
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

/// The keys of a store that is or was shared. Of replicas that start together, the first sets them.
pub(crate) async fn cluster_keys(
    backend: &dyn Backend,
    config: &Config,
) -> Result<Option<ClusterKeys>, Error> {
    let stored = match backend.get(&Key::new(CLUSTER_KEYS_KEY), At::Latest).await?.value {
        Some(stored) => stored.value,
        None if backend.is_shared() => {
            first_value(
                backend,
                CLUSTER_KEYS_KEY,
                serde_json::to_vec(&ClusterKeys::offer(config)?)?.into(),
            )
            .await?
        }
        None => return Ok(None),
    };
    Ok(Some(serde_json::from_slice(&stored)?))
}

/// Stores a value unless another replica has, and returns what is stored.
async fn first_value(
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
    use storage::memory::Memory;

    use super::*;

    #[tokio::test]
    async fn events_expire_from_the_first_start_of_a_release_that_removes_them() {
        let (new, released) = (Memory::new(), Memory::new());
        note_installation(&new, 10, Release::LATEST).await.unwrap();
        first_value(&released, INSTALLATION_KEY, r#"{"unixSeconds":10}"#.into()).await.unwrap();
        for now in [20, 30] {
            assert_eq!(events_expire_since(&new, now).await, 10);
            assert_eq!(events_expire_since(&released, now).await, 20);
        }
    }
}
