//! The namespace controller: empties terminating namespaces and finalizes them.

mod remains;
mod retries;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde_json::Value;
use storage::EventKind;
use storage::cache::Freshness;
use tokio::time::Instant;
use tuning::Tunable;

use self::remains::Remains;
use self::retries::Retries;
use crate::Client;
use crate::client::ResourceClient;
use crate::disputes::Disputes;
use crate::error::Error;
use crate::informer::{Informer, InformerEvent};
use crate::pause::let_watchers_catch_up;
use registry::Subresource;
use registry::internal::{is_damaged, parts, serving, wait_for_creates};
use registry::objects::{ObjectStore, metadata};
use registry::options::DeleteOptions;
use registry::options::Propagation;
use registry::write::Deleted;
use registry::write::Deletion;
use registry::write::UpdatedObject;

const FIELD_MANAGER: &str = "kube-controller-manager";

/// The finalizer for a namespace's content. Other finalizers are left to their controllers.
const FINALIZER: &str = "kubernetes";

/// How many namespaces are emptied at a time, so that a large one does not hold up the others.
const CONCURRENCY: Tunable = Tunable::new(4);
/// After so many deletes, slow watchers get time to catch up.
const DELETES_IN_A_ROW: usize = 8;
/// Among replicas, the time that the creates of the others get to be stored. Kubernetes waits as long.
const SHARED_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Runs the controller until the server stops.
pub(super) fn start(client: &Client) -> Result<(), Error> {
    let namespaces = ResourceClient::find(client, "", "namespaces")?;
    client.spawn(async move {
        let mut informer = Informer::new(&namespaces.client, is_namespaces);
        let is_shared = namespaces.store.is_shared();
        let mut retries = Retries::new(if is_shared { SHARED_GRACE_PERIOD } else { Duration::ZERO });
        let disputes = Disputes::of_optional("namespace");
        informer.catch_up().iter().flat_map(terminating).for_each(|name| retries.add(name));
        let mut passes = FuturesUnordered::new();
        loop {
            tokio::select! {
                event = informer.next() => terminating(&event).into_iter().for_each(|name| retries.add(name)),
                name = retries.next_due(), if passes.len() < CONCURRENCY.get() => {
                    passes.push(pass(&namespaces, &disputes, name));
                }
                Some((name, unfinished)) = passes.next() => match unfinished {
                    Some(took) => retries.postpone(name, took),
                    None => retries.finish(name),
                },
            }
        }
    });
    Ok(())
}

fn is_namespaces(store: &ObjectStore) -> bool {
    store.resource.is_typed() && store.resource.kind.kind == "Namespace"
}

fn is_pods(store: &ObjectStore) -> bool {
    store.resource.is_typed() && store.resource.kind.kind == "Pod"
}

/// The terminating namespaces that an event is about.
fn terminating(event: &InformerEvent) -> Vec<String> {
    let entries = match event {
        InformerEvent::All(_, list) => &list.entries[..],
        InformerEvent::Changed(_, event) if event.kind == EventKind::Put => {
            std::slice::from_ref(&event.current)
        }
        // A namespace that is gone must not start the grace period of the next one with its name.
        InformerEvent::Changed(..) | InformerEvent::Unserved(_) => &[],
    };
    let terminating =
        entries.iter().filter(|entry| entry.object.metadata.deletion_timestamp.is_some());
    terminating.map(|entry| entry.object.metadata.name.clone()).collect()
}

/// Empties a namespace. Returns its name and, if it must be tried again, how long this pass took.
async fn pass(
    namespaces: &ResourceClient,
    disputes: &Disputes,
    name: String,
) -> (String, Option<Duration>) {
    let begun = Instant::now();
    // A failure in one namespace must not block the others.
    let is_done = empty_and_finalize(namespaces, disputes, &name).await.unwrap_or_else(|error| {
        tracing::error!(%error, name, "a namespace could not be emptied");
        false
    });
    (name, (!is_done).then(|| begun.elapsed()))
}

/// The uid of the namespace, if it is being deleted.
async fn terminating_uid(namespaces: &ResourceClient, name: &str) -> Result<Option<String>, Error> {
    let key = namespaces.store.resource.key("", name);
    let live = namespaces.store.cache.get(&key, Freshness::Consistent).await?;
    let terminating = live.filter(|live| live.object.metadata.deletion_timestamp.is_some());
    Ok(terminating.map(|live| live.object.metadata.uid.clone()))
}

/// Whether to go on deleting after a failure, whose cause may be a restore of etcd.
async fn may_continue(namespaces: &ResourceClient, name: &str) -> bool {
    matches!(terminating_uid(namespaces, name).await, Ok(Some(_)))
}

/// Returns whether the namespace is gone, or was empty and is finalized.
async fn empty_and_finalize(
    namespaces: &ResourceClient,
    disputes: &Disputes,
    name: &str,
) -> Result<bool, Error> {
    // The name may belong to a new namespace by now.
    let Some(uid) = terminating_uid(namespaces, name).await? else { return Ok(true) };
    wait_for_creates(&namespaces.client, name).await;
    let remains = empty(namespaces, name).await?;
    if remains.is_empty() {
        finalize(namespaces, name, &uid).await?;
        return Ok(true);
    }
    update_status(namespaces, disputes, name, &uid, &remains).await?;
    Ok(false)
}

/// Deletes a namespace's content; returns what remains. Pods are deleted first, because they may
/// need the other objects to shut down cleanly.
async fn empty(namespaces: &ResourceClient, namespace: &str) -> Result<Remains, Error> {
    let served = namespaces.client.served();
    let namespaced = || served.stores.iter().filter(|store| store.resource.described.namespaced);
    let mut remains = Remains::default();
    for store in namespaced().filter(|store| is_pods(store)) {
        delete_all(namespaces, store, namespace, &mut remains).await?;
    }
    if !remains.is_empty() {
        return Ok(remains);
    }
    let mut result = Ok(());
    for store in namespaced().filter(|store| !is_pods(store)) {
        if let Err(error) = delete_all(namespaces, store, namespace, &mut remains).await {
            result = result.and(Err(error));
            if !may_continue(namespaces, namespace).await {
                break;
            }
        }
    }
    result.map(|()| remains)
}

/// Tries every object, and returns the first failure.
async fn delete_all(
    namespaces: &ResourceClient,
    store: &Arc<ObjectStore>,
    namespace: &str,
    remains: &mut Remains,
) -> Result<(), Error> {
    store.cache.wait_until(Freshness::Consistent).await?;
    let entries = store.peek_in(namespace);
    // During a long pass, a user can finalize the namespace by force and create it again.
    if entries.is_empty() || terminating_uid(namespaces, namespace).await?.is_none() {
        return Ok(());
    }
    let deletion = Deletion { registry: &namespaces.client, resource: &store.resource, store };
    let mut result = Ok(());
    let (plural, group) = (&store.resource.described.plural, &store.resource.kind.group);
    let mut deletes = 0_usize;
    for entry in entries {
        // Another delete would change nothing, but would parse the pod in each pass.
        if is_pods(store) && parts::is_in_grace_period(&entry.object) {
            remains.add(plural, group, &entry.object.metadata.finalizers);
            tokio::task::consume_budget().await;
            continue;
        }
        deletes += 1;
        if deletes.is_multiple_of(DELETES_IN_A_ROW) {
            let_watchers_catch_up(store).await;
        }
        // Overrides kinds that orphan their dependents by default.
        let propagation = Some(Propagation::Background);
        let uid = (!is_damaged(&entry.object)).then(|| entry.object.metadata.uid.clone());
        let options = DeleteOptions { propagation, uid, ..DeleteOptions::default() };
        let name = &entry.object.metadata.name;
        match deletion.delete(entry.key.as_str(), name, &options).await {
            Ok(Deleted::Gone(_)) => {}
            // No client could remove its finalizers.
            Ok(Deleted::Waiting(_)) if serving::is_hidden(&namespaces.client.served(), store) => {}
            Ok(Deleted::Waiting(object)) => remains.add(plural, group, &object.metadata.finalizers),
            Err(status) if status.code == 404 => {}
            Err(status) if !may_continue(namespaces, namespace).await => return Err(status.into()),
            Err(status) => result = result.and(Err(status.into())),
        }
    }
    result
}

/// Reports the remaining content in the namespace's conditions.
async fn update_status(
    namespaces: &ResourceClient,
    disputes: &Disputes,
    name: &str,
    uid: &str,
    remains: &Remains,
) -> Result<(), Error> {
    let context = namespaces.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let now = namespaces.client.clock.timestamp().to_string();
    let propose = |live: &Value| {
        let reported =
            if metadata::is_being_deleted(live) { remains.reported(live, &now) } else { None };
        let object = reported.unwrap_or_else(|| live.clone());
        Ok(UpdatedObject { object, applied: false, uid: Some(uid.to_owned()) })
    };
    match disputes.write(&context, remains, context.update(propose)).await {
        Ok(_) => Ok(()),
        Err(status) if status.code == 404 || status.code == 409 => Ok(()),
        Err(status) => Err(status.into()),
    }
}

/// Removes the `kubernetes` finalizer. Removing the last finalizer deletes the namespace.
async fn finalize(namespaces: &ResourceClient, name: &str, uid: &str) -> Result<(), Error> {
    let context = namespaces.context(FIELD_MANAGER, "", name, Subresource::FINALIZE);
    let propose = |live: &Value| {
        let mut object = live.clone();
        // A restore of etcd may have undone the deletion during the pass.
        if metadata::is_being_deleted(live)
            && let Some(finalizers) = object["spec"]["finalizers"].as_array_mut()
        {
            finalizers.retain(|finalizer| finalizer != FINALIZER);
        }
        Ok(UpdatedObject { object, applied: false, uid: Some(uid.to_owned()) })
    };
    match context.update(propose).await {
        Ok(_) => Ok(()),
        Err(status) if status.code == 404 || status.code == 409 => Ok(()),
        Err(status) => Err(status.into()),
    }
}

#[cfg(test)]
mod tests {
    use registry::testing::TestCluster;
    use serde_json::json;
    use tokio_util::sync::CancellationToken;

    use super::*;

    #[tokio::test]
    async fn the_rest_of_a_pass_leaves_a_recreated_namespace_alone() {
        let test = TestCluster::start().await;
        let namespace =
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "again" } });
        let metadata = json!({ "namespace": "again", "name": "new" });
        let content = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
        let created = test.create(&namespace).await.unwrap();
        test.create(&content).await.unwrap();
        let client = Client::new(Arc::new(test.registry), CancellationToken::new());
        let namespaces = ResourceClient::find(&client, "", "namespaces").unwrap();

        empty(&namespaces, "again").await.unwrap();
        for uid in ["the-former-uid", metadata::text(&created, "uid")] {
            finalize(&namespaces, "again", uid).await.unwrap();
        }
        let served = client.served();
        assert_eq!(served.objects("", "configmaps", "again").len(), 1);
        let kept = served.stores.peek("", "namespaces", "", "again").unwrap();
        assert_eq!(
            kept.object.value(&namespaces.store.resource)["spec"]["finalizers"],
            json!([FINALIZER])
        );
    }
}
