//! Waits until the objects that a namespace or a CRD still has are gone.

use std::collections::BTreeSet;

use registry::objects::ObjectStore;
use storage::EventKind;
use storage::cache::{Attribute, Filter};

/// Returns once all objects are gone that `store` now has in `namespace`, or anywhere if that is
/// empty. It never returns if the cache ends its watches first, so the caller needs a timeout.
pub(crate) async fn until_emptied(store: &ObjectStore, namespace: &str) {
    if watch_deletions(store, namespace).await.is_none() {
        std::future::pending::<()>().await;
    }
}

async fn watch_deletions(store: &ObjectStore, namespace: &str) -> Option<()> {
    // The cache indexes watchers by this value, so writes in other namespaces cost nothing more.
    let mut filter = Filter::default();
    if !namespace.is_empty() {
        let field = Attribute::Field("metadata.namespace".to_owned());
        filter.values.push((field, namespace.to_owned()));
    }
    let (mut subscription, _) = store.cache.resume_matching(filter, store.cache.progress()).ok()?;

    // Listed after the watch has begun, so that no deletion is missed.
    let entries = store.peek_in(namespace).into_iter();
    let mut keys: BTreeSet<_> = entries.map(|entry| entry.key.clone()).collect();
    while !keys.is_empty() {
        let event = subscription.events.recv().await?;
        if event.kind == EventKind::Delete {
            keys.remove(&event.current.key);
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use registry::options::DeleteOptions;
    use registry::testing::TestCluster;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn only_the_last_deletion_ends_the_wait() {
        let test = TestCluster::start().await;
        let maps = [("own", "a"), ("own", "b"), ("other", "a")].map(|(namespace, name)| {
            let metadata = json!({ "namespace": namespace, "name": name });
            json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata })
        });
        for map in &maps {
            test.create(map).await.unwrap();
        }

        let served = test.registry.served();
        let store = served.stores.find("", "configmaps").unwrap();
        let waits = ["own", ""].map(|namespace| Box::pin(until_emptied(store, namespace)).shared());
        let have_ended = || waits.clone().map(|wait| wait.now_or_never().is_some());
        assert_eq!(have_ended(), [false, false]);

        for (map, expected) in maps.iter().zip([[false, false], [true, false], [true, true]]) {
            test.delete(map, &DeleteOptions::default()).await.unwrap();
            assert_eq!(have_ended(), expected, "{map}");
        }
    }
}
