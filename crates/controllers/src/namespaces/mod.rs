//! The namespace controller: empties terminating namespaces and finalizes them.

mod content;
pub(crate) mod defaults;
mod held;
mod remains;

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use storage::EventKind;
use storage::cache::Freshness;
use tasks::Backoff;
use tokio::time::Instant;
use tuning::Tunable;

use self::content::{Leftovers, empty};
use self::held::HeldNamespaces;
use self::remains::Remains;
use crate::Client;
use crate::client::ResourceClient;
use crate::client::write::Write;
use crate::error::Error;
use crate::informer::emptied::until_emptied;
use crate::informer::{InformerEvent, holds};
use crate::runtime::pause::pause_after;
use crate::runtime::{self, Attempt, Failure, Options, Outcome, Queue, Reconciler, Reconciling};
use registry::Subresource;
use registry::objects::metadata;

const FIELD_MANAGER: &str = "kube-controller-manager";

/// The finalizer for a namespace's content. Other finalizers are left to their controllers.
const FINALIZER: &str = "kubernetes";

/// How many namespaces are emptied at a time, so that a large one does not hold up the others.
const CONCURRENCY: Tunable = Tunable::new(4);
/// The most passes that run at a time, including passes that have released their slot to wait for a
/// webhook or an aggregated server.
const PASSES_MAX: usize = 256;
/// With replicas, the wait before a namespace is emptied, so that creates in flight on other
/// replicas are stored first. Kubernetes' controller also waits 5 s.
const SHARED_GRACE_PERIOD: Duration = Duration::from_secs(5);
/// The wait for the next pass while content remains. It doubles each time.
const DELAY_FIRST: Duration = Duration::from_millis(20);
const DELAY_MAX: Duration = Duration::from_secs(1);

/// Runs the controller until `client` is stopped.
pub(super) fn start(client: &Client) -> Result<(), Error> {
    let namespaces = ResourceClient::find(client, "", "namespaces")?;
    let options = Options {
        concurrency: CONCURRENCY.get(),
        in_flight_max: PASSES_MAX,
        ..Options::new("namespace", |store| holds(store, "", "namespaces"))
    };
    let held = HeldNamespaces::new(client);
    runtime::start(client, options, Arc::new(Controller { namespaces, held }));
    Ok(())
}

struct Controller {
    namespaces: ResourceClient,
    held: HeldNamespaces,
}

impl Reconciler for Controller {
    fn observe(&self, event: &InformerEvent, queue: &Queue) {
        // A namespace that is gone must not start the grace period of the next one with its name.
        if matches!(event, InformerEvent::Changed(_, event) if event.kind == EventKind::Delete) {
            return;
        }
        let is_shared = self.namespaces.store.is_shared();
        let due = Instant::now() + if is_shared { SHARED_GRACE_PERIOD } else { Duration::ZERO };
        for entry in event.entries() {
            if entry.object.metadata.deletion_timestamp.is_some() {
                queue.add_at(&entry.object.metadata.name, due);
            }
        }
    }

    fn reconcile<'a>(&'a self, name: &'a str, attempt: &'a Attempt<'a>) -> Reconciling<'a> {
        Box::pin(async move {
            // Back off after every failure. Waiting for an event would not work, because a change
            // of the content causes no event on the namespace.
            let outcome = Box::pin(empty_and_finalize(self, name, attempt)).await;
            outcome.map_err(Failure::into_blocked)
        })
    }
}

/// The wait before the next pass. It doubles with each pass, and is longer after a slow pass,
/// because each pass reads all pods that are still terminating.
fn delay(earlier_passes: u32, pass: Duration) -> Duration {
    Backoff { first: DELAY_FIRST, max: DELAY_MAX }.pause(earlier_passes).max(pause_after(pass))
}

/// The uid of the namespace, if it is being deleted.
async fn terminating_uid(namespaces: &ResourceClient, name: &str) -> Result<Option<String>, Error> {
    let key = namespaces.store.resource.key("", name);
    let live = namespaces.store.cache.get(&key, Freshness::Consistent).await?;
    let terminating = live.filter(|live| live.object.metadata.deletion_timestamp.is_some());
    Ok(terminating.map(|live| live.object.metadata.uid.clone()))
}

async fn empty_and_finalize(
    Controller { namespaces, held }: &Controller,
    name: &str,
    attempt: &Attempt<'_>,
) -> Result<Outcome, Failure> {
    let begun = Instant::now();
    // The name may belong to a new namespace by now.
    let Some(uid) = terminating_uid(namespaces, name).await? else {
        held.update(name, []);
        return Ok(Outcome::Done);
    };

    namespaces.client.catalog.wait_for_creates(name).await;
    namespaces.client.rules.catch_up().await?;
    let Leftovers { remains, occupied } = empty(namespaces, name, &attempt.slot).await?;
    held.update(name, remains.finalizers());

    if remains.is_empty() {
        let finalized = finalize(namespaces, name, &uid).await;
        // Other finalizers may keep the namespace, so remove the deleted content from its
        // conditions.
        update_status(namespaces, attempt, name, &uid, &remains).await?;
        finalized?;
        return Ok(Outcome::Done);
    }

    update_status(namespaces, attempt, name, &uid, &remains).await?;
    if let Some(cause) = remains.first_cause() {
        return Err(Failure::Blocked(cause));
    }
    let retry_at = Instant::now() + delay(attempt.earlier_attempts, begun.elapsed());
    // The objects of aggregated servers are only polled.
    if occupied.is_empty() {
        return Ok(Outcome::Unfinished { retry_at });
    }
    let name = name.to_owned();
    let ready = Box::pin(async move {
        for store in occupied {
            until_emptied(&store, &name).await;
        }
    });
    Ok(Outcome::Waiting { retry_at, ready })
}

/// Reports the remaining content in the namespace's conditions.
async fn update_status(
    namespaces: &ResourceClient,
    attempt: &Attempt<'_>,
    name: &str,
    uid: &str,
    remains: &Remains,
) -> Result<(), Failure> {
    let context = namespaces.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let now = namespaces.client.clock.timestamp().to_string();
    let cached = namespaces.client.served().object("", "namespaces", "", name);
    if cached.is_none_or(|cached| remains.reported(&cached, &now).is_none()) {
        return Ok(());
    }

    let change = |object: &mut Value| {
        if metadata::is_being_deleted(object)
            && let Some(reported) = remains.reported(object, &now)
        {
            *object = reported;
        }
    };

    let write = Write::Edit { uid: Some(uid), change: &change };
    match attempt.restore(&context, remains, write).await {
        Err(Failure::Outdated) => Ok(()),
        written => written,
    }
}

/// Removes the `kubernetes` finalizer. Removing the last finalizer deletes the namespace.
async fn finalize(namespaces: &ResourceClient, name: &str, uid: &str) -> Result<(), Error> {
    let context = namespaces.context(FIELD_MANAGER, "", name, Subresource::FINALIZE);
    let change = |object: &mut Value| {
        // A restore of etcd may have undone the deletion during the pass.
        if metadata::is_being_deleted(object)
            && let Some(finalizers) = object["spec"]["finalizers"].as_array_mut()
        {
            finalizers.retain(|finalizer| finalizer != FINALIZER);
        }
    };

    let write = Write::Edit { uid: Some(uid), change: &change };
    namespaces.client.permit(write.verb(), &context).await?;
    let Err(status) = write.send(&context).await else { return Ok(()) };
    let is_gone = terminating_uid(namespaces, name).await?.is_none_or(|live| live != uid);
    if is_gone { Ok(()) } else { Err(status.into()) }
}

#[cfg(test)]
mod tests {
    use registry::testing::TestCluster;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_delay_doubles_and_is_longer_after_a_long_pass() {
        let delays = (0..8).map(|passes| delay(passes, Duration::ZERO).as_millis());
        assert_eq!(Vec::from_iter(delays), [20, 40, 80, 160, 320, 640, 1000, 1000]);
        assert_eq!(delay(0, Duration::from_millis(200)), Duration::from_millis(1800));
    }

    #[tokio::test(start_paused = true)]
    async fn a_namespace_goes_as_soon_as_its_last_object_is_gone() {
        let test = TestCluster::start().await;
        let namespace =
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "held" } });
        test.create(&namespace).await.unwrap();
        let metadata = json!({ "namespace": "held", "name": "a", "finalizers": ["example.com/f"] });
        for kind in ["ConfigMap", "Secret"] {
            let object = json!({ "apiVersion": "v1", "kind": kind, "metadata": metadata });
            test.create(&object).await.unwrap();
        }
        test.delete(&namespace, &Default::default()).await.unwrap();
        let client = Client::for_test(Arc::new(test.registry));
        start(&client).unwrap();

        for (plural, remains) in [("secrets", true), ("configmaps", false)] {
            tokio::time::sleep(5 * DELAY_MAX).await;
            let objects = ResourceClient::find(&client, "", plural).unwrap();
            let release = |object: &mut Value| object["metadata"]["finalizers"] = json!([]);
            let context = objects.context("test", "held", "a", Subresource::NONE);
            Write::edit(&release).send(&context).await.unwrap();
            tokio::time::sleep(DELAY_FIRST / 2).await;
            assert_eq!(client.served().object("", "namespaces", "", "held").is_some(), remains);
        }
    }

    #[tokio::test]
    async fn the_rest_of_a_pass_leaves_a_recreated_namespace_alone() {
        let test = TestCluster::start().await;
        let namespace =
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "again" } });
        let metadata = json!({ "namespace": "again", "name": "new" });
        let content = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata });
        let created = test.create(&namespace).await.unwrap();
        test.create(&content).await.unwrap();
        let client = Client::for_test(Arc::new(test.registry));
        let namespaces = ResourceClient::find(&client, "", "namespaces").unwrap();

        empty(&namespaces, "again", &Default::default()).await.unwrap();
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
