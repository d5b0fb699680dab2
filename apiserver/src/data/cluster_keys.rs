//! Reads and writes the storage entry through which replicas share their generated CA and keys.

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
/// because replicas otherwise keep a listed CA until it expires.
pub(crate) async fn unpublish_generated_ca(backend: &dyn Backend) -> Result<(), OpenStoreError> {
    let Some(keys) = read(backend).await? else { return Ok(()) };
    let has_ca = |value: &[u8]| {
        let object = api::json::parse(value).unwrap_or_default();
        object["data"]["client-ca-file"].as_str().is_some_and(|cas| keys.has_ca_in(cas))
    };
    loop {
        let key = Key::new(PUBLISHED_CAS_KEY);
        let stored = backend.get(&key, At::Latest).await?.value;
        let Some(stored) = stored.filter(|stored| has_ca(&stored.value)) else { return Ok(()) };
        match backend.commit(Change::Delete { key, expected: stored.modified }.into()).await {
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

#[cfg(test)]
mod tests {
    use serde_json::json;
    use storage::memory::Memory;

    use super::*;

    fn new_certificate() -> String {
        rcgen::generate_simple_self_signed([]).unwrap().cert.pem()
    }

    fn keys_with_ca(ca: &str) -> ClusterKeys {
        serde_json::from_value(json!({"caCertificate": ca, "caKey": "", "tokenKey": ""})).unwrap()
    }

    #[tokio::test]
    async fn every_replica_gets_the_keys_that_were_stored_first() {
        let store = Memory::default();
        let first = keys_with_ca("first");
        for offered in [&first, &keys_with_ca("second")] {
            assert!(store_unless_present(&store, offered).await.unwrap() == first);
        }
        assert!(read(&store).await.unwrap() == Some(first));
    }

    #[tokio::test]
    async fn the_published_cas_are_deleted_only_if_they_include_the_generated_ca() {
        let generated = new_certificate();
        let operators = new_certificate();
        let both = format!("{operators}{generated}");

        for (published, is_deleted) in [(both, true), (operators, false)] {
            let store = Memory::default();
            store_unless_present(&store, &keys_with_ca(&generated)).await.unwrap();
            let key = Key::new(PUBLISHED_CAS_KEY);
            let value = json!({"data": {"client-ca-file": published}}).to_string().into();
            store.commit(Change::Create { key: key.clone(), value }.into()).await.unwrap();

            unpublish_generated_ca(&store).await.unwrap();
            assert_eq!(store.get(&key, At::Latest).await.unwrap().value.is_none(), is_deleted);
        }
    }
}
