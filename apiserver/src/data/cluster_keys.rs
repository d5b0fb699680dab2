//! Reads and writes the storage entry through which replicas share their generated CA and keys.

use serde_json::Value;
use storage::{At, Backend, Change, Key};

use super::store::{CLUSTER_KEYS_KEY, OpenStoreError, get_or_create};
use crate::identity::pki::ClusterKeys;

/// The storage key of the ConfigMap from which aggregated API servers read the client CAs.
const PUBLISHED_CAS_KEY: &str =
    "/registry/configmaps/kube-system/extension-apiserver-authentication";

/// Reads the CA and token key that replicas share; `None` if the store has none.
pub(crate) async fn read(backend: &dyn Backend) -> Result<Option<ClusterKeys>, OpenStoreError> {
    let stored = backend.get(&Key::new(CLUSTER_KEYS_KEY), At::Latest).await?.value;
    Ok(stored.map(|stored| serde_json::from_slice(&stored.value)).transpose()?)
}

/// Deletes the ConfigMap of trusted CAs if it lists the CA that a standalone server generated for
/// this store. A later startup step recreates the ConfigMap without that CA. The deletion is needed
/// because replicas only ever add CAs to the list.
pub(crate) async fn unpublish_generated_ca(backend: &dyn Backend) -> Result<(), OpenStoreError> {
    let Some(keys) = read(backend).await? else { return Ok(()) };
    let has_ca = |value: &[u8]| {
        let object: Value = serde_json::from_slice(value).unwrap_or_default();
        object["data"]["client-ca-file"].as_str().is_some_and(|cas| keys.has_ca_in(cas))
    };
    loop {
        let key = Key::new(PUBLISHED_CAS_KEY);
        let stored = backend.get(&key, At::Latest).await?.value;
        let Some(stored) = stored.filter(|stored| has_ca(&stored.value)) else { return Ok(()) };
        match backend.commit(Change::Delete { key, expected: stored.modified }).await {
            // Another replica that is starting has changed the ConfigMap, so read it again.
            Err(storage::Error::Conflict(_) | storage::Error::KeyNotFound) => {}
            deleted => return Ok(deleted.map(drop)?),
        }
    }
}

/// Stores these keys unless the store already has keys, and returns whichever keys are stored. If
/// replicas start concurrently, they all get the keys of the replica that wrote first.
pub(crate) async fn store_unless_present(
    backend: &dyn Backend,
    offered: &ClusterKeys,
) -> Result<ClusterKeys, OpenStoreError> {
    let stored =
        get_or_create(backend, CLUSTER_KEYS_KEY, serde_json::to_vec(offered)?.into()).await?;
    Ok(serde_json::from_slice(&stored)?)
}
