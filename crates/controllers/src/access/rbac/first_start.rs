//! Creates the default roles and bindings in a new store.
//!
//! There are about 140, and sending each through the write path would take much of the start's
//! time. Most differ only in their name and in atomic lists, so they have the same managedFields.
//! So one object of each such group is written as usual, and the rest are stored as edited copies
//! of its JSON.

use std::collections::BTreeMap;

use auth::authorize::rbac::bootstrap::{PolicyLine, objects, policy_lines};
use features::Features;
use futures_util::future::try_join_all;
use registry::Subresource;
use registry::objects::metadata;
use registry::write::LabelSource;

use super::{FIELD_MANAGER, GROUP, PLURALS, client_of, ensure, ensure_all};
use crate::client::{ResourceClient, find_all};
use crate::error::Error;
use crate::{Client, Starting};

/// Creates or reconciles the default roles and bindings of a release.
pub fn bootstrap_policy(client: &Client, features: Features) -> Starting<'_> {
    Box::pin(async move {
        let clients = find_all(client, GROUP, &PLURALS)?;
        // Copies bypass admission, so they are used only if there are no quotas, webhooks or policies.
        let quotas = ResourceClient::find(client, "", "resourcequotas").ok();
        if client.postpones_writes()
            || clients
                .iter()
                .chain(&quotas)
                .any(|it| !it.store.cache.peek_list().entries.is_empty())
        {
            return ensure_all(client, objects(features)).await;
        }

        let lines: Vec<_> = policy_lines(features).collect::<Result<_, _>>()?;
        let mut forms = BTreeMap::<_, Vec<_>>::new();
        for line in &lines {
            forms.entry(line.form()).or_default().push(line);
        }
        try_join_all(forms.values().map(|alike| create_group_by_copying(&clients, alike)))
            .await
            .map(drop)
    })
}

async fn create_group_by_copying(
    clients: &[ResourceClient],
    lines: &[&PolicyLine],
) -> Result<(), Error> {
    let Some((first, others)) = lines.split_first() else { return Ok(()) };
    let first = first.object()?;
    let client = client_of(clients, &first)?;
    let namespace = metadata::text(&first, "namespace");
    let name = metadata::text(&first, "name");
    let context = client.context(FIELD_MANAGER, namespace, name, Subresource::NONE);
    let created = async { context.create(client.canonical(&first)?, LabelSource::Defaulted).await };

    let Ok(model) = created.await else {
        // Another replica was first, or the store is failing. Fall back to the regular write path.
        for line in lines {
            ensure(clients, &line.object()?).await?;
        }
        return Ok(());
    };

    let copy = async |line: &PolicyLine| {
        let kind = &client.store.resource.kind.kind;
        match client.store.create_copy(&model, line.name(), line.content()).await {
            Ok(()) | Err(storage::Error::KeyExists(_)) => Ok(()),
            Err(error) => Err(Error::of_object(kind, line.name(), error)),
        }
    };
    try_join_all(others.iter().map(|line| copy(line))).await.map(drop)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use features::Release;
    use registry::testing::TestCluster;
    use serde_json::json;

    use super::*;

    async fn new_store() -> Client {
        let cluster = TestCluster::start().await;
        for name in ["kube-system", "kube-public"] {
            let namespace =
                json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name } });
            cluster.create(&namespace).await.unwrap();
        }
        Client::for_test(Arc::new(cluster.registry))
    }

    fn stored(client: &Client) -> Vec<String> {
        let clients = find_all(client, GROUP, &PLURALS).unwrap();
        clients.iter().flat_map(ResourceClient::stored_texts).collect()
    }

    #[tokio::test]
    async fn copies_equal_what_the_write_path_stores() {
        let all_gates = Features::from_flag(Release::LATEST, ["AllAlpha=true,AllBeta=true"]);
        for features in Release::all().map(Features::of).chain([all_gates.unwrap()]) {
            let copied = new_store().await;
            let written = new_store().await;
            bootstrap_policy(&copied, features).await.unwrap();
            ensure_all(&written, objects(features)).await.unwrap();
            let copied = stored(&copied);
            let written = stored(&written);
            assert!(written.len() > 100 && copied.len() == written.len());
            for (copied, written) in copied.iter().zip(&written) {
                assert_eq!(copied, written);
            }
        }
    }

    #[tokio::test]
    async fn a_missing_default_is_created_without_what_its_manifest_removes() {
        let client = new_store().await;
        let group = |name: &str| json!({ "kind": "Group", "apiGroup": GROUP, "name": name });
        let name = "system:public-info-viewer";
        let metadata = json!({ "name": name });
        let subjects = [group("system:authenticated"), group("developers")];
        let manifests = [
            json!({ "kind": "ClusterRole", "metadata": metadata, "rules": [] }),
            json!({ "kind": "ClusterRoleBinding", "metadata": metadata, "subjects": subjects }),
        ];
        crate::access::rbac::leave_to_manifests(&client, &manifests);
        ensure_all(&client, objects(Features::default())).await.unwrap();

        let object = |plural| {
            let store = ResourceClient::find(&client, GROUP, plural).unwrap().store;
            let list = store.cache.peek_list();
            let entry = list.entries.iter().find(|it| it.object.metadata.name == name).unwrap();
            entry.object.value(&store.resource)
        };
        assert!(object("clusterroles")["rules"].as_array().is_none_or(Vec::is_empty));
        assert_eq!(
            object("clusterrolebindings")["subjects"],
            json!([group("system:authenticated")])
        );
    }

    #[tokio::test]
    async fn two_replicas_that_start_at_once_store_each_object_once() {
        let shared = new_store().await;
        let alone = new_store().await;
        let features = Features::default();
        let start = |client| bootstrap_policy(client, features);
        tokio::try_join!(start(&shared), start(&shared), start(&alone)).unwrap();
        assert_eq!(stored(&shared), stored(&alone));
    }
}
