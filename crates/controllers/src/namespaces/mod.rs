//! The namespace controller: empties terminating namespaces and finalizes them.

mod content;
mod remains;
mod retries;

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use serde_json::Value;
use storage::EventKind;
use storage::cache::Freshness;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;
use tuning::Tunable;

use self::content::empty;
use self::remains::Remains;
use self::retries::Retries;
use crate::Client;
use crate::authorization::check_write;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::hot_loops::HotLoops;
use crate::informer::{Informer, InformerEvent};
use registry::Subresource;
use registry::internal::wait_for_creates;
use registry::objects::{ObjectStore, metadata};
use registry::write::UpdatedObject;

const FIELD_MANAGER: &str = "kube-controller-manager";

/// The finalizer for a namespace's content. Other finalizers are left to their controllers.
const FINALIZER: &str = "kubernetes";

/// How many namespaces are emptied at a time, so that a large one does not hold up the others.
const CONCURRENCY: Tunable = Tunable::new(4);
/// How many passes run at a time, with those that wait for a webhook or an aggregated server.
const PASSES_MAX: usize = 256;
/// Among replicas, the time that the creates of the others get to be stored. Kubernetes waits as long.
const SHARED_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Runs the controller until the server stops.
pub(super) fn start(client: &Client) -> Result<(), Error> {
    let namespaces = ResourceClient::find(client, "", "namespaces")?;
    client.spawn(async move {
        let mut informer = Informer::new(&namespaces.client, is_namespaces);
        let is_shared = namespaces.store.is_shared();
        let mut retries = Retries::new(if is_shared { SHARED_GRACE_PERIOD } else { Duration::ZERO });
        let hot_loops = HotLoops::of_optional("namespace");
        informer.catch_up().iter().flat_map(terminating).for_each(|name| retries.add(name));
        let turns = Semaphore::new(CONCURRENCY.get());
        let mut passes = FuturesUnordered::new();
        loop {
            tokio::select! {
                event = informer.next() => terminating(&event).into_iter().for_each(|name| retries.add(name)),
                name = retries.next_due(), if passes.len() < PASSES_MAX => {
                    passes.push(pass(&namespaces, &hot_loops, &turns, name));
                }
                Some((name, outcome)) = passes.next() => match outcome {
                    Ok(Outcome::Done) => retries.finish(name),
                    Ok(Outcome::Waiting(took)) => retries.postpone(name, took),
                    Ok(Outcome::Blocked(causes)) => retries.back_off(name, &causes),
                    Err(error) => retries.back_off(name, &error.to_string()),
                },
            }
        }
    });
    Ok(())
}

fn is_namespaces(store: &ObjectStore) -> bool {
    store.resource.is_typed() && store.resource.kind.kind == "Namespace"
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

/// How a pass has ended.
enum Outcome {
    /// The namespace is gone, or was empty and is finalized.
    Done,
    /// Deleted objects remain. The pass took so long.
    Waiting(Duration),
    /// Some content could not be deleted, for these causes.
    Blocked(String),
}

/// Empties a namespace once it has a turn. Also returns its name.
async fn pass(
    namespaces: &ResourceClient,
    hot_loops: &HotLoops,
    turns: &Semaphore,
    name: String,
) -> (String, Result<Outcome, Error>) {
    let turn = turns.acquire().await.ok();
    let outcome = Box::pin(empty_and_finalize(namespaces, hot_loops, &name, turn)).await;
    (name, outcome)
}

/// The uid of the namespace, if it is being deleted.
async fn terminating_uid(namespaces: &ResourceClient, name: &str) -> Result<Option<String>, Error> {
    let key = namespaces.store.resource.key("", name);
    let live = namespaces.store.cache.get(&key, Freshness::Consistent).await?;
    let terminating = live.filter(|live| live.object.metadata.deletion_timestamp.is_some());
    Ok(terminating.map(|live| live.object.metadata.uid.clone()))
}

async fn empty_and_finalize(
    namespaces: &ResourceClient,
    hot_loops: &HotLoops,
    name: &str,
    turn: Option<SemaphorePermit<'_>>,
) -> Result<Outcome, Error> {
    let begun = Instant::now();
    // The name may belong to a new namespace by now.
    let Some(uid) = terminating_uid(namespaces, name).await? else { return Ok(Outcome::Done) };
    wait_for_creates(&namespaces.client, name).await;
    namespaces.client.rules.catch_up().await?;
    let remains = empty(namespaces, name, turn).await?;
    if remains.is_empty() {
        let finalized = finalize(namespaces, name, &uid).await;
        // If the namespace stays, its conditions must not name what is gone.
        update_status(namespaces, hot_loops, name, &uid, &remains).await?;
        return finalized.map(|()| Outcome::Done);
    }
    update_status(namespaces, hot_loops, name, &uid, &remains).await?;
    Ok(remains.causes().map_or(Outcome::Waiting(begun.elapsed()), Outcome::Blocked))
}

/// Reports the remaining content in the namespace's conditions.
async fn update_status(
    namespaces: &ResourceClient,
    hot_loops: &HotLoops,
    name: &str,
    uid: &str,
    remains: &Remains,
) -> Result<(), Error> {
    let context = namespaces.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let now = namespaces.client.clock.timestamp().to_string();
    let cached = namespaces.client.served().object("", "namespaces", "", name);
    if cached.is_none_or(|cached| remains.reported(&cached, &now).is_none()) {
        return Ok(());
    }
    let propose = |live: &Value| {
        let reported =
            if metadata::is_being_deleted(live) { remains.reported(live, &now) } else { None };
        let object = reported.unwrap_or_else(|| live.clone());
        Ok(UpdatedObject { object, applied: false, uid: Some(uid.to_owned()) })
    };
    check_write(&namespaces.client, "update", &context).await?;
    match hot_loops.write(&context, remains, context.update(propose)).await {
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
    check_write(&namespaces.client, "update", &context).await?;
    let Err(status) = context.update(propose).await else { return Ok(()) };
    let is_gone = terminating_uid(namespaces, name).await?.is_none_or(|live| live != uid);
    if is_gone { Ok(()) } else { Err(status.into()) }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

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

        empty(&namespaces, "again", None).await.unwrap();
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
