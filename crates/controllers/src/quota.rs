//! The ResourceQuota controller. Admission charges for new objects; this recalculates usage when
//! objects are deleted or shrink, or a quota changes.

use std::collections::BTreeSet;
use std::time::Duration;

use admission::QuotaLocks;
use api::status::Status;
use kinds::admission::quota::{Amounts, Counted, count, count_many, counted_status};
use openapi::resource::Verb;
use serde_json::Value;
use storage::EventKind;
use storage::cache::{Event, Freshness};
use tokio::time::Instant;

use crate::Client;
use crate::client::ResourceClient;
use crate::informer::{Informer, InformerEvent};
use crate::pause::pause_after;
use registry::Subresource;
use registry::objects::{Object, ObjectEntry, ObjectStore, metadata};
use registry::write::UpdatedObject;

const FIELD_MANAGER: &str = "kube-controller-manager";
/// Changes within this window share one recalculation.
const BATCH_WINDOW: Duration = Duration::from_millis(50);
/// With replicas: how long a quota must go uncharged before its objects count as all stored.
const SETTLE: Duration = Duration::from_secs(2);
/// How often to check for newly served resources.
const CATCH_UP: Duration = Duration::from_secs(1);
/// The interval of full recalculations.
const RESYNC: Duration = Duration::from_secs(300);

/// Runs the controller until the server stops.
pub(super) fn start(client: &Client, locks: QuotaLocks) -> Result<(), String> {
    let quotas = ResourceClient::find(client, "", "v1", "resourcequotas")?;
    client.spawn(async move {
        let mut watch = quotas.store.cache.subscribe_with_state();
        // Do not start the informer until a quota exists.
        while quotas.store.cache.size().0 == 0 {
            if watch.events.recv().await.is_none() {
                watch = quotas.store.cache.subscribe_with_state();
            }
        }
        drop(watch);
        Counter { quotas, locks, waiting: BTreeSet::new() }.run().await;
    });
    Ok(())
}

struct Counter {
    quotas: ResourceClient,
    locks: QuotaLocks,
    /// The namespaces queued for recalculation.
    waiting: BTreeSet<String>,
}

impl Counter {
    async fn run(mut self) {
        let mut informer = Informer::new(&self.quotas.client, is_counted);
        let (mut catch_up, mut resync) =
            (tokio::time::interval(CATCH_UP), tokio::time::interval(RESYNC));
        let mut due = Instant::now();
        loop {
            if self.waiting.is_empty() {
                // The first change fixes the deadline; later ones do not extend it.
                due = due.max(Instant::now() + BATCH_WINDOW);
            }
            tokio::select! {
                () = tokio::time::sleep_until(due), if !self.waiting.is_empty() => {
                    while let Some(event) = informer.next_ready() {
                        self.handle(&event);
                    }
                    let counting = self.count_waiting().await;
                    due = Instant::now() + pause_after(counting).max(BATCH_WINDOW);
                }
                event = informer.next() => self.handle(&event),
                _ = catch_up.tick() => drop(informer.catch_up()),
                _ = resync.tick() => self.waiting.extend(self.namespaces()),
            }
        }
    }

    fn handle(&mut self, event: &InformerEvent) {
        match event {
            // Events may have been missed.
            InformerEvent::All(..) => self.waiting.extend(self.namespaces()),
            InformerEvent::Changed(store, event) => {
                let namespace = &event.current.object.metadata.namespace;
                if changes_counts(store, event) && !self.quotas_of(namespace).is_empty() {
                    self.waiting.insert(namespace.clone());
                }
            }
            InformerEvent::Unserved(_) => {}
        }
    }

    /// The namespaces that have quotas.
    fn namespaces(&self) -> BTreeSet<String> {
        let list = self.quotas.store.cache.peek_list();
        list.entries.iter().map(|entry| entry.object.metadata.namespace.clone()).collect()
    }

    fn quotas_of(&self, namespace: &str) -> Vec<ObjectEntry> {
        self.quotas.store.peek_in(namespace)
    }

    /// Returns the time that was spent on reading objects.
    async fn count_waiting(&mut self) -> Duration {
        let mut counting = Duration::ZERO;
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        let waiting: Vec<_> =
            waiting.map(|namespace| (self.quotas_of(&namespace), namespace)).collect();
        if self.quotas.store.is_shared()
            && waiting.iter().flat_map(|(quotas, _)| quotas).any(|quota| self.is_in_force(quota))
        {
            tokio::time::sleep(SETTLE).await;
        }
        for (settled, namespace) in waiting {
            match self.count(&namespace, &settled, &mut counting).await {
                Ok(true) => continue,
                Ok(false) => {}
                Err(status) => {
                    tracing::error!(namespace, error = status.message, "quotas cannot be counted");
                }
            }
            self.waiting.insert(namespace);
        }
        counting
    }

    /// Nothing is charged to a quota before its first count.
    fn is_in_force(&self, quota: &ObjectEntry) -> bool {
        quota.object.value(&self.quotas.store.resource)["status"]["used"].is_object()
    }

    /// Recalculates a namespace's quotas, and returns whether all are done. The lock keeps this
    /// replica from charging meanwhile; a charge by another shows as a change since `settled`.
    async fn count(
        &self,
        namespace: &str,
        settled: &[ObjectEntry],
        counting: &mut Duration,
    ) -> Result<bool, Status> {
        let _lock = self.locks.lock(namespace).await;
        let synced = self.quotas.store.cache.wait_until(Freshness::Consistent).await;
        synced.map_err(|error| Status::other(error.to_string()))?;
        let begin = Instant::now();
        let is_shared = self.quotas.store.is_shared();
        let quotas = if is_shared { settled.to_vec() } else { self.quotas_of(namespace) };
        let mut is_done = true;
        let quotas: Vec<Value> =
            quotas.iter().map(|entry| entry.object.value(&self.quotas.store.resource)).collect();
        let sums = self.sums(namespace, &quotas);
        *counting += begin.elapsed();
        for (quota, sums) in quotas.into_iter().zip(sums) {
            if counted_status(&quota, &sums).is_none() && !is_shared {
                continue;
            }
            let name = metadata::text(&quota, "name");
            let context = self.quotas.context(FIELD_MANAGER, namespace, name, Subresource::STATUS);
            let propose = |live: &Value| {
                // Its resourceVersion makes the write conflict with any charge since.
                let mut object = if is_shared { &quota } else { live }.clone();
                if let Some(status) = counted_status(&object, &sums) {
                    object["status"] = status;
                }
                Ok(UpdatedObject { object, applied: false, uid: metadata::uid(&quota) })
            };
            match context.update(propose).await {
                Ok(_) => {}
                Err(status) if status.code == 404 || status.code == 409 => is_done = false,
                Err(status) => return Err(status),
            }
        }
        Ok(is_done)
    }

    /// The usage of each quota. An object is decoded once for all of them.
    fn sums(&self, namespace: &str, quotas: &[Value]) -> Vec<Amounts> {
        let mut sums = vec![Amounts::new(); quotas.len()];
        let served = self.quotas.client.served();
        for store in served.stores.iter().filter(|store| is_counted(store)) {
            let counted = counted(store);
            let concerned = quotas.iter().zip(&mut sums).filter(|(quota, _)| counted.is_in(quota));
            let mut concerned: Vec<_> = concerned.collect();
            if concerned.is_empty() {
                continue;
            }
            let objects = store.peek_in(namespace);
            if counted.is_measured() {
                for object in objects.iter().map(|entry| entry.object.value(&store.resource)) {
                    concerned
                        .iter_mut()
                        .for_each(|(quota, sums)| count(quota, counted, &object, sums));
                }
            } else {
                concerned
                    .iter_mut()
                    .for_each(|(quota, sums)| count_many(quota, counted, objects.len(), sums));
            }
        }
        sums
    }
}

fn is_counted(store: &ObjectStore) -> bool {
    let described = &store.resource.described;
    described.namespaced && described.offers(Verb::Create)
}

fn counted(store: &ObjectStore) -> Counted<'_> {
    Counted { group: &store.resource.kind.group, plural: &store.resource.described.plural }
}

/// Whether an event requires a recalculation.
fn changes_counts(store: &ObjectStore, event: &Event<Object>) -> bool {
    let is_quota = counted(store) == (Counted { group: "", plural: "resourcequotas" });
    match (&event.kind, &event.previous) {
        (EventKind::Delete, _) => true,
        (EventKind::Put, None) => is_quota,
        (EventKind::Put, Some(previous)) if is_quota => {
            let value = |object: &Object| object.value(&store.resource);
            limits_changed(&value(&previous.object), &value(&event.current.object))
        }
        (EventKind::Put, Some(_)) => counted(store).is_measured(),
    }
}

/// Whether a quota's spec changed or `status.hard` is stale. A charge needs no recalculation.
fn limits_changed(before: &Value, now: &Value) -> bool {
    before["spec"] != now["spec"] || now["status"]["hard"] != now["spec"]["hard"]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn charge_does_not_trigger_recalculation() {
        let hard = json!({ "pods": "2" });
        let quota = |used: &str| json!({ "spec": { "hard": hard }, "status": { "hard": hard, "used": { "pods": used } } });
        assert!(!limits_changed(&quota("1"), &quota("2")));
        let mut changed = quota("1");
        changed["status"]["hard"]["pods"] = json!("9");
        assert!(limits_changed(&quota("1"), &changed));
        changed["spec"]["hard"]["pods"] = json!("9");
        assert!(limits_changed(&quota("1"), &changed));
    }
}
