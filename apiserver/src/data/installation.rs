//! Maintains the installation record: an internal storage entry that lists the server versions,
//! Kubernetes versions and modes with which the store has been used.

use std::collections::BTreeSet;

use features::Release;
use registry::records::layout::{EVENTS_EXPIRE_SINCE, INSTALLATION_KEY, RELEASES};
use serde_json::{Map, Value};
use storage::{At, Backend, Change, Key};

use super::store::{OpenStoreError, get_or_create};

/// This field of the installation record is set if the store may hold simulated pods.
const SIMULATED: &str = "simulated";
/// The field of the installation record that lists upgrades. It maps each new server version to the
/// time when that version first started.
const UPGRADES: &str = "upgrades";

/// If the store is new, writes its metadata entry (the installation record) and returns true. The
/// write also consumes a revision, so that no object has revision 1, as on kube-apiserver.
pub(crate) async fn initialize_store_if_new(
    backend: &dyn Backend,
    now: i64,
    release: Release,
) -> Result<bool, OpenStoreError> {
    // A new store on etcd may already have one entry: the `ClusterKeys` that replicas share outside
    // cluster mode.
    let entries_when_new = usize::from(backend.is_shared());
    let is_new = backend.status().keys <= entries_when_new;
    if is_new {
        let record = serde_json::json!({
            "version": env!("CARGO_PKG_VERSION"),
            "unixSeconds": now,
            EVENTS_EXPIRE_SINCE: now,
            RELEASES: [release.to_string()],
        });
        get_or_create(backend, INSTALLATION_KEY, record.to_string().into()).await?;
    }
    Ok(is_new)
}

/// Adds the emulated Kubernetes version to the installation record. Returns whether the store has
/// also been used with a different Kubernetes version.
pub(crate) async fn record_kubernetes_version(backend: &dyn Backend, release: Release) -> bool {
    // If the field is missing, the store was written by a server version that supported only
    // Kubernetes 1.37.
    let only_first = || BTreeSet::from(["1.37".to_owned()]);
    let mut releases = only_first();
    // Ignore a failed write: the next startup tries again.
    let _recorded = update_installation_record(backend, |record| {
        let recorded =
            record.get(RELEASES).and_then(|recorded| serde_json::from_value(recorded.clone()).ok());
        releases = recorded.unwrap_or_else(only_first);
        if releases.insert(release.to_string()) {
            record.insert(RELEASES.to_owned(), releases.iter().cloned().collect());
        }
    })
    .await;
    if let Some(newest) = releases.iter().rfind(|recorded| !release.includes(recorded)) {
        tracing::warn!(
            "the store was used as Kubernetes {newest}: at its next write, an object loses the \
             fields that {release} does not know"
        );
    }
    releases.len() > 1
}

/// Records whether this server simulates nodes, and returns whether the store has ever been used
/// with simulated nodes. The flag makes calls to Services with simulated pods fail. It is therefore
/// not kept in an API object, where a user could set it to block webhook calls.
pub(crate) async fn record_node_simulation_flag(
    backend: &dyn Backend,
    simulates: bool,
) -> Result<bool, OpenStoreError> {
    let mut was_simulated = simulates;
    update_installation_record(backend, |record| {
        was_simulated |= record.contains_key(SIMULATED);
        if simulates {
            record.insert(SIMULATED.to_owned(), true.into());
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

/// Returns the Unix time at which Event expiry was first enabled for this store, and records `now`
/// if there is none yet. Early versions of this server kept Events forever and recorded no such
/// time.
pub(crate) async fn get_or_init_event_expiry_start(backend: &dyn Backend, now: i64) -> i64 {
    let mut since = None;
    let _recorded = update_installation_record(backend, |record| {
        since = record.entry(EVENTS_EXPIRE_SINCE).or_insert(now.into()).as_i64();
    })
    .await;
    since.unwrap_or(now)
}

/// Returns when this version of the server first opened the store, and records `now` if this is the
/// first time. Returns `None` if this version created the store.
pub(crate) async fn record_upgrade(backend: &dyn Backend, now: &str) -> Option<String> {
    const VERSION: &str = env!("CARGO_PKG_VERSION");
    let mut upgraded_at = None;
    // Ignore a failed write: the next startup tries again.
    let _recorded = update_installation_record(backend, |record| {
        if record.get("version").and_then(Value::as_str) != Some(VERSION)
            && let Value::Object(upgrades) = record.entry(UPGRADES).or_insert(Map::new().into())
        {
            upgraded_at = upgrades.entry(VERSION).or_insert(now.into()).as_str().map(str::to_owned);
        }
    })
    .await;
    upgraded_at
}

/// Reads the installation record, and writes it back if `update` changes it.
pub(crate) async fn update_installation_record(
    backend: &dyn Backend,
    mut update: impl FnMut(&mut Map<String, Value>),
) -> Result<(), OpenStoreError> {
    loop {
        let key = Key::new(INSTALLATION_KEY);
        let stored = backend.get(&key, At::Latest).await?.value;
        let before: Map<_, _> = stored
            .as_ref()
            .and_then(|stored| serde_json::from_slice(&stored.value).ok())
            .unwrap_or_default();

        let mut record = before.clone();
        update(&mut record);
        if record == before {
            return Ok(());
        }

        let value = Value::Object(record).to_string().into();
        let change = match stored {
            Some(stored) => Change::Update { key, value, expected: stored.modified },
            None => Change::Create { key, value },
        };
        match backend.commit(change.into()).await {
            // Another replica that is starting has written the record, so read it again.
            Err(storage::Error::Conflict(_) | storage::Error::KeyExists { .. }) => {}
            recorded => return Ok(recorded.map(drop)?),
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::memory::Memory;

    use super::*;

    #[tokio::test]
    async fn an_upgrade_is_recorded_only_when_a_new_server_version_first_starts() {
        let new = Memory::default();
        let released = Memory::default();
        initialize_store_if_new(&new, 10, Release::LATEST).await.unwrap();
        get_or_create(&released, INSTALLATION_KEY, r#"{"version":"0.1.6"}"#.into()).await.unwrap();
        for now in ["first", "second"] {
            assert_eq!(record_upgrade(&new, now).await, None);
            assert_eq!(record_upgrade(&released, now).await.as_deref(), Some("first"));
        }
    }

    #[tokio::test]
    async fn event_ttls_count_from_the_first_start_of_a_server_that_supports_expiry() {
        let new = Memory::default();
        let released = Memory::default();
        initialize_store_if_new(&new, 10, Release::LATEST).await.unwrap();
        get_or_create(&released, INSTALLATION_KEY, r#"{"unixSeconds":10}"#.into()).await.unwrap();
        for now in [20, 30] {
            assert_eq!(get_or_init_event_expiry_start(&new, now).await, 10);
            assert_eq!(get_or_init_event_expiry_start(&released, now).await, 20);
        }
    }

    #[tokio::test]
    async fn a_store_counts_as_simulated_once_it_was_started_with_simulated_nodes() {
        let store = Memory::default();
        for (simulates, expected) in [(false, false), (false, false), (true, true), (false, true)] {
            assert_eq!(record_node_simulation_flag(&store, simulates).await.unwrap(), expected);
        }
    }
}
