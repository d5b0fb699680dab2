//! The ResourceQuota controller. Admission charges for new objects; this recalculates usage when
//! objects are deleted or shrink, or a quota changes.
//!
//! With replicas, the controller first writes the namespace's *barrier*, a storage key whose
//! revision is a precondition of charged writes. A write that was charged before the barrier is
//! then either stored or bound to fail, so the objects at the barrier's revision give the exact
//! usage. Charges made after the barrier are added to that usage.
//!
//! Contention: the controller counts one namespace after the other. If a thousand namespaces get a
//! quota at once, a write can get 429s for some seconds.

mod aggregated;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use admission::QuotaLocks;
use api::json::Fields as _;
use api::quantity::Quantity;
use api::status::Status;
use kinds::admission::quota::{Amounts, Counted, count_many, counted_status};
use openapi::resource::Verb;
use parking_lot::Mutex;
use serde_json::Value;
use storage::cache::{Event, Freshness};
use storage::{EventKind, Guard, Revision};
use tokio::time::Instant;

use self::tally::Tallies;
use crate::Client;
use crate::client::ResourceClient;
use crate::client::write::Write;
use crate::error::Error;
use crate::informer::watch::Watch;
use crate::informer::{InformerEvent, holds};
use crate::runtime::isolation::log_rejection;
use crate::runtime::pause::{PAUSE_MAX, pause_after};
use crate::runtime::{self, Attempt, Failure, Options, Outcome, Queue, Reconciler, Reconciling};
use registry::catalog::Served;
use registry::objects::{Object, ObjectEntry, ObjectStore, metadata};
use registry::write::{UpdatedObject, WriteContext};
use registry::{Subresource, errors, serving};

const FIELD_MANAGER: &str = "kube-controller-manager";
/// Changes within this window share one recalculation.
const BATCH_WINDOW: Duration = Duration::from_millis(50);
/// The batch window with replicas. It is longer, because each barrier forces the writes in flight
/// to retry.
const SHARED_BATCH_WINDOW: Duration = Duration::from_millis(500);
/// The interval of full recalculations.
const RESYNC: Duration = Duration::from_secs(300);

/// Runs the controller until `client` is stopped.
pub(super) fn start(client: &Client, locks: QuotaLocks) -> Result<(), Error> {
    let quotas = ResourceClient::find(client, "", "resourcequotas")?;
    client.spawn(async move {
        // Do not watch every resource until a quota exists.
        let mut watch = Watch::new(&quotas.store);
        while watch.next_ready().is_none_or(|event| event.entries().is_empty()) {
            watch.ready().await;
        }
        drop(watch);

        let counter = Arc::new(QuotaCounter {
            quotas,
            locks,
            needs_recount: Mutex::default(),
            rejected: Mutex::default(),
            paused_until: Mutex::new(Instant::now() + BATCH_WINDOW),
        });
        if counter.quotas.store.is_shared() {
            // The previous leader may have died between the two counts that a new limit needs.
            *counter.needs_recount.lock() = counter.namespaces();
        }

        let watches = |it: &ObjectStore| is_counted(it) || affects_every_quota(it);
        let options = Options::new("resourcequota", watches).with_short_pauses();
        let options = Options { watches_custom_resources: true, ..options };
        let queue = runtime::start(&counter.quotas.client, options, counter.clone());

        loop {
            tokio::time::sleep(RESYNC).await;
            let rejected = std::mem::take(&mut *counter.rejected.lock());
            for namespace in rejected.into_keys() {
                counter.locks.set_uncountable(&namespace, BTreeSet::new());
            }
            counter.queue_all(&queue);
        }
    });
    Ok(())
}

/// Recalculates the usage in each namespace, and writes the status of its quotas.
struct QuotaCounter {
    quotas: ResourceClient,
    locks: QuotaLocks,
    /// No new count is scheduled before this time. Each count and each event extends the pause.
    paused_until: Mutex<Instant>,
    /// The namespaces that need another count, because a write that was admitted before a new limit
    /// took effect may still be in flight.
    needs_recount: Mutex<BTreeSet<String>>,
    /// The resourceVersions of the quotas whose status write was rejected, by namespace. These
    /// quotas are skipped until they change, or until the next resync.
    rejected: Mutex<BTreeMap<String, BTreeSet<String>>>,
}

impl Reconciler for QuotaCounter {
    fn observe(&self, event: &InformerEvent, queue: &Queue) {
        match event {
            InformerEvent::Changed(store, event) if !affects_every_quota(store) => {
                let namespace = &event.current.object.metadata.namespace;
                if changes_counts(store, event)
                    && (is_quota(store) || !self.quotas.store.peek_in(namespace).is_empty())
                {
                    queue.add_at(namespace, self.next_count());
                }
            }
            // A new list may contain changes whose events were missed.
            InformerEvent::Changed(..) | InformerEvent::All(..) => self.queue_all(queue),
            InformerEvent::Unserved(_) => {}
        }
        // The first change after a quiet period is counted at once. Changes that follow within the
        // batch window share one count.
        let mut until = self.paused_until.lock();
        *until = (Instant::now() + BATCH_WINDOW).max(*until);
    }

    fn reconcile<'a>(&'a self, namespace: &'a str, attempt: &'a Attempt<'a>) -> Reconciling<'a> {
        Box::pin(async move {
            tasks::delay_in_tests().await;
            // Wait here, before the namespace's quota lock is taken, so that clients do not wait
            // too.
            self.quotas.client.rules.catch_up().await?;
            if self.needs_admission(namespace) {
                // A client may hold the namespace's quota lock while it waits for a webhook.
                attempt.slot.release();
            }
            // A new limit takes a second count, for the writes that were in flight.
            for _ in 0..2 {
                if !self.count(namespace, attempt).await? {
                    break;
                }
                if !self.needs_recount.lock().contains(namespace) {
                    return Ok(Outcome::Done);
                }
            }
            Ok(Outcome::Unfinished { retry_at: self.next_count() })
        })
    }
}

impl QuotaCounter {
    /// The namespaces that have quotas.
    fn namespaces(&self) -> BTreeSet<String> {
        let list = self.quotas.store.cache.peek_list();
        list.entries.iter().map(|entry| entry.object.metadata.namespace.clone()).collect()
    }

    fn queue_all(&self, queue: &Queue) {
        let time = self.next_count();
        for namespace in &self.namespaces() {
            queue.add_at(namespace, time);
        }
    }

    /// When a change that happens now is counted.
    fn next_count(&self) -> Instant {
        Instant::now().max(*self.paused_until.lock())
    }

    fn extend_pause(&self, counting: Duration) {
        let window = if self.quotas.store.is_shared() { SHARED_BATCH_WINDOW } else { BATCH_WINDOW };
        let mut until = self.paused_until.lock();
        let now = Instant::now();
        *until = (now.max(*until) + pause_after(counting)).clamp(now + window, now + PAUSE_MAX);
    }

    fn needs_admission(&self, namespace: &str) -> bool {
        self.quotas.store.peek_in(namespace).iter().any(|quota| {
            self.quotas.needs_admission(namespace, &quota.object.metadata.name, Subresource::STATUS)
        })
    }

    /// Recalculates the usage of a namespace's quotas, and returns false if it must be repeated. It
    /// holds the namespace's quota lock, so that this replica's admission charges nothing
    /// meanwhile.
    async fn count(&self, namespace: &str, attempt: &Attempt<'_>) -> Result<bool, Failure> {
        // Decode the objects before taking the lock. Under the lock, only objects that have changed
        // since then are decoded.
        let tallies = &mut Tallies::new(&self.quotas.client);
        self.usages(namespace, None, tallies);

        let _lock = self.locks.lock(namespace).await;
        let mut store = self.quotas.store.clone();
        let barrier = QuotaLocks::barrier(namespace);
        store.cache.wait_until(Freshness::Consistent).await.map_err(|it| errors::read(&it))?;
        let seen = store.cache.progress();

        let Some(mut usages) = self.usages(namespace, None, tallies) else {
            return Ok(false);
        };
        if !self.needs_recount.lock().contains(namespace) || usages.is_empty() {
            if usages.is_empty() && store.is_shared() {
                self.needs_recount.lock().remove(namespace);
                store.remove_barrier(barrier, seen).await.map_err(|it| errors::storage(&it))?;
                return Ok(true);
            }
            if usages.iter().all(|(quota, sums)| counted_status(quota, sums).is_none()) {
                return Ok(true);
            }
        }

        if store.is_shared() {
            let raised = store.raise_barrier(barrier.clone()).await;
            let raised = raised.map_err(|error| errors::storage(&error))?;
            let Some(exact) = self.usages(namespace, Some(raised), tallies) else {
                return Ok(false);
            };
            usages = exact;
            store = store.guarded(Guard::new(barrier, raised));
            if usages.iter().any(|(quota, _)| quota["status"]["hard"] != quota["spec"]["hard"]) {
                self.needs_recount.lock().insert(namespace.to_owned());
            } else {
                self.needs_recount.lock().remove(namespace);
            }
        }

        let mut is_done = true;
        let mut denial = None;
        for (quota, sums) in usages.iter().filter(|(it, sums)| counted_status(it, sums).is_some()) {
            let client = &self.quotas.client;
            let name = metadata::text(quota, "name");
            aggregated::warn_of_uncounted(&client.served(), quota);
            let context = WriteContext::internal(
                client,
                &store,
                FIELD_MANAGER,
                (namespace, name),
                Subresource::STATUS,
            );

            let propose = |live: &Value| {
                if store.is_barred() || live["spec"] != quota["spec"] {
                    let resource = store.resource.group_resource();
                    return Err(Status::conflict(resource, name, errors::MODIFIED));
                }
                let mut object = live.clone();
                if let Some(status) = counted_status(live, &with_charges(sums, quota, live)) {
                    object["status"] = status;
                }
                Ok(UpdatedObject { object, applied: false, uid: metadata::uid(quota) })
            };

            let limits = &quota["spec"]["hard"];
            // Only a write of `status.hard` is checked for hot loops. Writing the same usage
            // repeatedly is normal.
            let written = if quota["status"]["hard"] == *limits {
                attempt.write(&context, Write::Update(&propose)).await
            } else {
                attempt.restore(&context, limits.to_string(), Write::Update(&propose)).await
            };

            match written {
                Ok(()) => {}
                Err(Failure::Outdated) => is_done = false,
                Err(Failure::Rejected(cause)) => {
                    log_rejection("resourcequotas", name, &cause);
                    self.note_rejected(namespace, quota);
                }
                Err(blocked @ Failure::Blocked(_)) => {
                    denial = Some(blocked);
                    self.note_rejected(namespace, quota);
                }
                Err(unavailable @ Failure::Unavailable(_)) => return Err(unavailable),
            }
        }

        let Some(denial) = denial else { return Ok(is_done) };
        // After the back-off, the same status may be accepted.
        self.rejected.lock().insert(namespace.to_owned(), BTreeSet::new());
        Err(denial)
    }

    /// Records that this quota's status was rejected, and tells admission not to wait for it.
    fn note_rejected(&self, namespace: &str, quota: &Value) {
        let mut rejected = self.rejected.lock();
        let versions = rejected.entry(namespace.to_owned()).or_default();
        versions.insert(metadata::text(quota, "resourceVersion").to_owned());
        self.locks.set_uncountable(namespace, versions.clone());
    }

    /// Returns each quota with its usage, now or at the revision `at`. `None` if a watch cache no
    /// longer has that revision.
    fn usages(
        &self,
        namespace: &str,
        at: Option<Revision>,
        tallies: &mut Tallies<'_>,
    ) -> Option<Vec<(Value, Amounts)>> {
        let begin = Instant::now();
        let store = &self.quotas.store;
        let objects = |store: &ObjectStore| match at {
            Some(at) => store.cache.peek_below_at(&store.resource.key_prefix_in(namespace), at),
            None => Some(store.peek_in(namespace)),
        };
        let mut quotas: Vec<_> =
            objects(store)?.iter().map(|it| it.object.value(&store.resource)).collect();
        if let Some(rejected) = self.rejected.lock().get(namespace) {
            quotas.retain(|quota| !rejected.contains(metadata::text(quota, "resourceVersion")));
        }
        let sums = self.sums(&quotas, objects, tallies);
        self.extend_pause(begin.elapsed());
        Some(quotas.into_iter().zip(sums?).collect())
    }

    /// The usage of each quota. An object is decoded once for all of them.
    fn sums(
        &self,
        quotas: &[Value],
        objects: impl Fn(&ObjectStore) -> Option<Vec<ObjectEntry>>,
        tallies: &mut Tallies<'_>,
    ) -> Option<Vec<Amounts>> {
        let served = self.quotas.client.served();
        let mut sums: Vec<_> = quotas.iter().map(|quota| zero_usage(&served, quota)).collect();
        for store in served.stores.iter().filter(|store| is_counted(store)) {
            let counted = counted(store);
            let concerned = quotas.iter().zip(&mut sums).filter(|(quota, _)| counted.is_in(quota));
            let mut concerned: Vec<_> = concerned.collect();
            if concerned.is_empty() || serving::is_hidden(&served, store) {
                continue;
            }

            let objects = objects(store)?;
            if counted.is_measured() {
                let quotas: Vec<_> = concerned.iter().map(|(quota, _)| *quota).collect();
                let tallied = tallies.usages(store, &quotas, objects);
                for ((_, sums), usage) in concerned.iter_mut().zip(tallied) {
                    tally::add(sums, usage);
                }
            } else {
                for (quota, sums) in &mut concerned {
                    count_many(quota, counted, objects.len(), sums);
                }
            }
        }
        Some(sums)
    }
}

/// A usage of zero for each of the quota's limits that something served counts towards. An
/// aggregated server's resources have one too, because that server would otherwise deny all creates.
fn zero_usage(served: &Served, quota: &Value) -> Amounts {
    let limits = quota["spec"].entries("hard").map(|(name, _)| name).filter(|name| {
        let mut stores = served.stores.iter().filter(|store| is_counted(store));
        stores.any(|store| counted(store).matches_quota_resource(name))
            || aggregated::is_uncounted(served, name)
    });
    limits.map(|name| (name.clone(), Quantity::ZERO)).collect()
}

/// Adds to `sums` what admission has charged since the count. That is the growth of `status.used`
/// from the `counted` quota to the `live` one.
fn with_charges(sums: &Amounts, counted: &Value, live: &Value) -> Amounts {
    let mut sums = sums.clone();
    for (name, used) in live["status"]["used"].as_object().into_iter().flatten() {
        let Some(before) = counted["status"]["used"].get(name) else { continue };
        let charged = Quantity::of(used).less(Quantity::of(before));
        if charged.sign().is_gt() {
            sums.entry(name.clone()).and_modify(|sum| *sum = sum.plus(charged)).or_insert(charged);
        }
    }
    sums
}

fn is_quota(store: &ObjectStore) -> bool {
    counted(store) == Counted { group: "", plural: "resourcequotas" }
}

/// An APIService may hide a resource, and a DeviceClass decides what its claims are charged as.
fn affects_every_quota(store: &ObjectStore) -> bool {
    serving::holds_api_services(store) || holds(store, "resource.k8s.io", "deviceclasses")
}

fn is_counted(store: &ObjectStore) -> bool {
    let described = &store.resource.described;
    described.namespaced && described.offers(Verb::Create) && !counted(store).is_exempt()
}

fn counted(store: &ObjectStore) -> Counted<'_> {
    Counted { group: &store.resource.kind.group, plural: &store.resource.described.plural }
}

/// Whether an event requires a recalculation.
fn changes_counts(store: &ObjectStore, event: &Event<Object>) -> bool {
    let is_quota = is_quota(store);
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

    #[tokio::test(start_paused = true)]
    async fn a_change_after_a_quiet_time_is_counted_at_once() {
        let registry = registry::testing::TestCluster::start().await.registry;
        let client = Client::for_test(registry.into());
        let quotas = ResourceClient::find(&client, "", "resourcequotas").unwrap();
        start(&client, QuotaLocks::default()).unwrap();
        for (name, wait) in [("first", 10 * BATCH_WINDOW), ("second", BATCH_WINDOW / 2)] {
            let context = quotas.context("test", "a", name, Subresource::NONE);
            let quota =
                json!({ "metadata": { "name": name }, "spec": { "hard": { "pods": "1" } } });
            Write::Create(&quota).send(&context).await.unwrap();
            tokio::time::sleep(wait).await;
            let counted = client.served().object("", "resourcequotas", "a", name).unwrap();
            assert_eq!(counted["status"]["used"]["pods"], "0", "{name}");
        }
    }

    #[test]
    fn charges_since_the_count_are_kept() {
        let quota = |used: Value| json!({ "status": { "used": used } });
        let amounts = |pods: &str| Amounts::from([("pods".to_owned(), pods.parse().unwrap())]);
        let counted = quota(json!({ "pods": "9", "cpu": "1" }));
        let live = quota(json!({ "pods": "11", "cpu": "1" }));
        assert_eq!(with_charges(&amounts("4"), &counted, &live), amounts("6"));
        assert_eq!(with_charges(&amounts("4"), &live, &counted), amounts("4"));
    }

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
