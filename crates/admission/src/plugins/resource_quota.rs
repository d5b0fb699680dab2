//! ResourceQuota: a write is charged before it is stored, and refunded if it is not.
//!
//! A recount must not miss a write that is charged but not yet stored. Within one replica, a lock
//! per namespace ensures that. Between replicas, the recount first writes the namespace's barrier
//! key. The charge, the write and the refund commit only if that key has not changed since, so an
//! overtaken write is retried, and the recount drops its earlier charge.
//!
//! Contention: a namespace's lock is held for one commit for each charged quota, and one for the
//! object. A webhook on `resourcequotas/status` is called under the lock. A recount decodes the
//! objects before it takes the lock, and under it only those that changed meanwhile.
//!
//! Upstream: `QuotaAdmission.Validate` in `k8s.io/apiserver/pkg/admission/plugin/resourcequota`.
//!
//! If the built-in quota controller runs, a write that consumes a resource whose limit has just
//! changed waits until the controller has updated the quota's status. It gets a 429 if that takes
//! too long. With several replicas, the leader runs the controller.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use api::status::Status;
use futures_util::future::BoxFuture;
use kinds::admission::quota::charge_status;
use kinds::admission::quota::{Amounts, Counted, added, charge, concerns, with_known_count};
use registry::admission::{Admitting, Attributes, Operation, Phase, Plugin, Reservation};
use registry::errors::try_again_later;
use registry::objects::{ObjectEntry, ObjectStore, metadata, undo};
use registry::own_writes::{SERVER, without_admission};
use registry::write::{UpdatedObject, WriteContext, Written};
use registry::{Registry, Subresource, errors};
use serde_json::{Value, json};
use storage::cache::Freshness;
use storage::{Guard, Key};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::extended_claims::extended_usage_of_claim;
use super::namespace_lifecycle::has_active_namespace;

const FIELD_MANAGER: &str = "kube-apiserver";
/// The pause before a charged write that conflicted on the barrier is retried. It gives the recount
/// time to drop the write's earlier charge, which could otherwise get the retry rejected.
const BARRED_PAUSE: Duration = Duration::from_millis(100);
/// How often a waiting write checks whether the controller has recounted a changed quota.
const RECOUNT_POLL: Duration = Duration::from_millis(20);
/// How long a write waits for the recount before it gets a 429. It keeps its APF seats meanwhile.
const RECOUNT_WAIT_MAX: Duration = Duration::from_secs(5);

/// Serializes charging and recounting in a namespace, so that a recount does not miss a write that
/// is charged but not yet stored. Clones share the locks.
#[derive(Debug, Clone)]
pub struct QuotaLocks {
    namespaces: Arc<parking_lot::Mutex<QuotaLockState>>,
    is_recounted: bool,
}

#[derive(Debug, Default)]
struct QuotaLockState {
    locks: BTreeMap<String, Weak<Mutex<()>>>,
    /// The number of locks at which the unused ones are removed.
    sweep_at: usize,
    /// For each namespace, the resourceVersions of the quotas whose status cannot be written.
    /// Writes do not wait for a recount of these quotas.
    uncountable: BTreeMap<String, BTreeSet<String>>,
    /// Whether a kube-controller-manager has taken over. It may run without its quota controller.
    is_left_to_others: bool,
}

impl Default for QuotaLocks {
    fn default() -> Self {
        Self::new(true)
    }
}

impl QuotaLocks {
    /// `is_recounted` says whether this server runs the quota controller. If not, a create that
    /// fails with AlreadyExists stays charged, as in kube-apiserver.
    #[must_use]
    pub fn new(is_recounted: bool) -> Self {
        Self { namespaces: Arc::default(), is_recounted }
    }

    /// Waits for the lock of a namespace.
    pub async fn lock(&self, namespace: &str) -> OwnedMutexGuard<()> {
        self.lock_of(namespace).lock_owned().await
    }

    fn lock_of(&self, namespace: &str) -> Arc<Mutex<()>> {
        let QuotaLockState { locks, sweep_at, .. } = &mut *self.namespaces.lock();
        if let Some(lock) = locks.get(namespace).and_then(Weak::upgrade) {
            return lock;
        }
        if locks.len() >= *sweep_at {
            locks.retain(|_, lock| lock.strong_count() > 0);
            *sweep_at = 2 * locks.len() + 1;
        }
        let lock = Arc::default();
        locks.insert(namespace.to_owned(), Arc::downgrade(&lock));
        lock
    }

    /// Records the resourceVersions of a namespace's quotas whose status cannot be written, so that
    /// writes do not wait for them.
    pub fn set_uncountable(&self, namespace: &str, versions: BTreeSet<String>) {
        let uncountable = &mut self.namespaces.lock().uncountable;
        match versions.is_empty() {
            true => uncountable.remove(namespace),
            false => uncountable.insert(namespace.to_owned(), versions),
        };
    }

    /// Records whether a kube-controller-manager has taken over from the built-in controller. If
    /// so, writes do not wait for recounts.
    pub fn leave_to_others(&self, is_left: bool) {
        self.namespaces.lock().is_left_to_others = is_left;
    }

    /// Whether a kube-controller-manager has taken over.
    #[must_use]
    pub fn is_left_to_others(&self) -> bool {
        self.namespaces.lock().is_left_to_others
    }

    /// Whether this server's controller has yet to put the quota's limits into its status, which is
    /// what writes are charged against.
    fn awaits_recount(&self, quota: &Value) -> bool {
        quota["spec"]["hard"] != quota["status"]["hard"] && self.can_recount(quota)
    }

    /// Whether this server's controller is running, and has not failed to write the quota's status.
    fn can_recount(&self, quota: &Value) -> bool {
        let namespaces = self.namespaces.lock();
        let versions = namespaces.uncountable.get(metadata::text(quota, "namespace"));
        self.is_recounted
            && !namespaces.is_left_to_others
            && !versions.is_some_and(|it| it.contains(metadata::text(quota, "resourceVersion")))
    }

    /// Waits until the quota has another version, or its recount is no longer expected. It compares
    /// only versions, because a large quota both waits longer and takes longer to decode.
    async fn wait_for_change(&self, store: &ObjectStore, quota: &Value) {
        let text = |field| metadata::text(quota, field);
        let key = store.resource.key(text("namespace"), text("name"));
        let is_same =
            |now: ObjectEntry| now.object.metadata.resource_version == text("resourceVersion");
        loop {
            tokio::time::sleep(RECOUNT_POLL).await;
            if !store.cache.peek(&key).is_some_and(is_same) || !self.can_recount(quota) {
                return;
            }
        }
    }

    /// The storage key of a namespace's barrier, which orders charges and recounts between
    /// replicas.
    #[must_use]
    pub fn barrier(namespace: &str) -> Key {
        Key::new(&format!("/registry/apiserver/quota-barriers/{namespace}"))
    }
}

pub(crate) struct ResourceQuota(pub(crate) QuotaLocks);

fn counted<'a>(request: &Attributes<'a>) -> Counted<'a> {
    Counted { group: &request.resource.kind.group, plural: &request.resource.described.plural }
}

/// The quota usage of the request's new or old object.
pub(super) fn usage_of(request: &Attributes<'_>, object: &Value) -> Amounts {
    let mut usage = counted(request).usage(object);
    if counted(request).is_resource_claim() {
        usage.extend(extended_usage_of_claim(request.registry, object));
    }
    usage
}

/// Whether the request updates an overdue pod, which is not charged.
fn updates_overdue_pod(request: &Attributes<'_>) -> bool {
    let now = request.registry.clock.timestamp();
    request.old.is_some_and(|old| counted(request).is_overdue_pod(old, now))
}

/// Whether an update through this subresource can change what the object uses.
pub(super) fn may_change_usage(request: &Attributes<'_>) -> bool {
    match request.subresource {
        "" | "resize" => counted(request).is_measured(),
        "status" => request.group_kind() == ("", "PersistentVolumeClaim"),
        _ => false,
    }
}

/// Checks the quota conditions that an update must meet even if its usage does not grow: the
/// quota's usage is known, and all containers specify the limited resources. A pod is checked only
/// if it is resized, or if `activeDeadlineSeconds` is added or removed.
fn check_update(request: &Attributes<'_>, object: &Value) -> Result<(), Status> {
    let has_deadline = |pod: &Value| !pod["spec"]["activeDeadlineSeconds"].is_null();
    let is_plain_pod_update = request.group_kind() == ("", "Pod")
        && request.subresource.is_empty()
        && request.old.map(has_deadline) == Some(has_deadline(object));
    if is_plain_pod_update {
        return Ok(());
    }
    for quota in request.registry.served().objects("", "resourcequotas", request.namespace) {
        let checked = charge(&quota, counted(request), object, &Amounts::new());
        checked.map_err(|why| request.forbidden(object, &why.0))?;
    }
    Ok(())
}

fn not_counted_yet() -> Status {
    try_again_later("changed resource quotas are not in force yet")
}

/// Whether the quota's spec and status differ in a limit on anything that this resource uses.
fn has_changed_limit(quota: &Value, counted: Counted<'_>) -> bool {
    let limits = [&quota["spec"]["hard"], &quota["status"]["hard"]];
    let names = limits.into_iter().filter_map(Value::as_object).flat_map(|hard| hard.keys());
    let changed = names.filter(|name| limits[0][name.as_str()] != limits[1][name.as_str()]);
    let changed: Value = changed.map(|name| (name.clone(), Value::Null)).collect();
    counted.is_in(&json!({ "spec": { "hard": changed } }))
}

impl Plugin for ResourceQuota {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        if phase == Phase::Validate {
            return request.operation == Operation::Update && may_change_usage(request);
        }
        let may_grow = || {
            request.old.is_none() || (may_change_usage(request) && !updates_overdue_pod(request))
        };
        phase == Phase::Reserve
            && request.resource.described.namespaced
            && !counted(request).is_exempt()
            && may_grow()
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        Box::pin(std::future::ready(check_update(request, object)))
    }

    fn reserve<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        object: &'a Value,
    ) -> Admitting<'a, Option<Box<dyn Reservation>>> {
        Box::pin(async move {
            let Attributes { registry, namespace, old, .. } = *request;
            let served = registry.served();
            let counted = counted(request);
            let Some(store) = served.stores.find("", "resourcequotas") else { return Ok(None) };
            let quotas = || served.objects("", "resourcequotas", namespace);
            let mut cached = quotas();

            let guard = || {
                let guard = || Guard::new(QuotaLocks::barrier(namespace), store.cache.progress());
                (store.is_shared() && !request.dry_run).then(guard)
            };
            // An uncharged write needs the barrier too, because another replica may know a quota
            // that this one does not.
            let uncharged = || guard().map(|guard| Box::new(BarrierOnly(guard)) as _);
            if cached.is_empty() {
                return Ok(uncharged());
            }

            let usage = usage_of(request, object);
            let growth = added(&usage, &old.map(|old| usage_of(request, old)).unwrap_or_default());
            // An object that enters a quota's scope is charged in full.
            let delta = |quota: &Value| match old {
                Some(old) if concerns(quota, counted, old) => &growth,
                _ => &usage,
            };
            let is_charged =
                |quota: &Value| concerns(quota, counted, object) && !delta(quota).is_empty();
            let is_outdated = |quota: &Value| {
                self.0.awaits_recount(quota)
                    && has_changed_limit(quota, counted)
                    && is_charged(quota)
            };

            // The namespace may be deleted during the waits below, and its cleanup would then miss
            // the new object.
            let creates_in_active_namespace = old.is_none() && has_active_namespace(request);
            let confirm_namespace = || {
                if creates_in_active_namespace && !has_active_namespace(request) {
                    return Err(try_again_later("the namespace has just been deleted"));
                }
                Ok(())
            };

            // The server's own writes do not wait, because some are made at startup, before any
            // controller runs.
            if request.user.is_some() && cached.iter().any(is_outdated) {
                let recounted = async {
                    while let Some(outdated) = cached.iter().position(is_outdated) {
                        self.0.wait_for_change(store, &cached[outdated]).await;
                        cached = quotas();
                    }
                };
                let waited = tokio::time::timeout(RECOUNT_WAIT_MAX, recounted).await;
                waited.map_err(|_| not_counted_yet())?;
                confirm_namespace()?;
            }
            if !cached.iter().any(is_charged) {
                return Ok(uncharged());
            }

            let lock = self.0.lock(namespace).await;
            let synced = store.cache.wait_until(Freshness::Consistent).await;
            synced.map_err(|error| errors::read(&error))?;
            undo::finished(store).await;
            confirm_namespace()?;
            let guard = guard();

            let is_status = old.is_some() && request.subresource == "status";
            let charge = if is_status { charge_status } else { charge };
            // This server's controller gives no usage to a resource that is not served. If a CRD
            // has added the resource since the last count, this is its first object.
            let charge = |quota: &Value, delta: &Amounts| {
                if request.resource.is_typed() || !self.0.can_recount(quota) {
                    return charge(quota, counted, object, delta);
                }
                charge(&with_known_count(quota, counted), counted, object, delta)
            };
            // Nothing is charged until all quotas are known to have room.
            let mut due = Vec::new();
            for quota in quotas() {
                let delta = delta(&quota);
                let used = charge(&quota, delta);
                let used = used.map_err(|why| request.forbidden(object, &why.0))?;
                due.extend(used.map(|_| (metadata::text(&quota, "name").to_owned(), delta)));
            }
            if request.dry_run {
                return Ok(None);
            }

            let mut charged = Box::new(QuotaCharge {
                store: guard.clone().map_or_else(|| Arc::clone(store), |it| store.guarded(it)),
                guard,
                namespace: namespace.to_owned(),
                charges: Vec::new(),
                is_recounted: self.0.is_recounted,
                lock,
            });
            for (name, delta) in due {
                // Charges the stored quota, which another replica may have charged since the check.
                let more = |live: &Value| match charge(live, delta) {
                    Ok(used) => Ok(used.unwrap_or_else(|| live["status"]["used"].clone())),
                    Err(why) => Err(request.forbidden(object, &why.0)),
                };
                let write = set_used(registry, &charged.store, (namespace, &name), more);
                let written = SERVER.writes(write).await;
                if charged.store.is_barred() {
                    // The object's write will conflict on the same barrier, and be retried.
                    break;
                }
                match written {
                    Ok(quota) => charged.charges.extend(quota.map(|it| (it, delta.clone()))),
                    Err(status) => {
                        charged.cancel(registry).await;
                        return Err(status);
                    }
                }
            }
            Ok(Some(charged as _))
        })
    }
}

/// A write that no quota is known to limit.
struct BarrierOnly(Guard);

impl Reservation for BarrierOnly {
    fn guard(&self) -> Option<Guard> {
        Some(self.0.clone())
    }

    fn cancel(self: Box<Self>, _: &Registry) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// The quota charges of one write. Cancelling the reservation refunds them.
struct QuotaCharge {
    store: Arc<ObjectStore>,
    guard: Option<Guard>,
    namespace: String,
    /// Each quota as it was stored after the charge, with the charged amounts.
    charges: Vec<(ObjectEntry, Amounts)>,
    is_recounted: bool,
    lock: OwnedMutexGuard<()>,
}

impl Reservation for QuotaCharge {
    fn guard(&self) -> Option<Guard> {
        self.guard.clone()
    }

    fn outlives_taken_name(&self) -> bool {
        !self.is_recounted
    }

    fn cancel(self: Box<Self>, registry: &Registry) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            for (quota, delta) in &self.charges {
                let name = quota.object.metadata.name.as_str();
                let less = |live: &Value| Ok(subtract_refund(&live["status"]["used"], delta));
                let refund = set_used(registry, &self.store, (&self.namespace, name), less);
                if let Err(status) = without_admission(refund).await
                    && !self.store.is_barred()
                {
                    tracing::warn!(
                        quota = name,
                        error = status.loggable_summary(),
                        "a refund has failed"
                    );
                    refund_after_outage(&self.store, quota, delta);
                }
            }
            drop(self.lock);
            if self.store.is_barred() {
                tokio::time::sleep(BARRED_PAUSE).await;
            }
        })
    }
}

/// Retries a failed refund in the background, for a limited time, while etcd is unavailable. A
/// quota that changes meanwhile gets no refund, because a recount may already have dropped the
/// charge.
fn refund_after_outage(store: &Arc<ObjectStore>, quota: &ObjectEntry, delta: &Amounts) {
    let mut status = quota.object.value(&store.resource)["status"].take();
    status["used"] = subtract_refund(&status["used"], delta);
    let quotas = Arc::clone(store);
    let quota = Arc::clone(quota);
    undo::after_outage(store, move || {
        undo::restore_status(Arc::clone(&quotas), Arc::clone(&quota), status.clone())
    });
}

/// Updates a quota's `status.used`. Returns the stored quota, or `None` if it has been deleted.
async fn set_used(
    registry: &Registry,
    store: &Arc<ObjectStore>,
    quota: (&str, &str),
    used: impl Fn(&Value) -> Result<Value, Status> + Send + Sync,
) -> Result<Option<ObjectEntry>, Status> {
    let write = WriteContext::internal(registry, store, FIELD_MANAGER, quota, Subresource::STATUS);
    let propose = |live: &Value| {
        if store.is_barred() {
            return Err(Status::conflict(
                store.resource.group_resource(),
                quota.1,
                errors::MODIFIED,
            ));
        }
        let mut object = live.clone();
        object["status"]["used"] = used(live)?;
        Ok(UpdatedObject { object, applied: false, uid: None })
    };

    match Box::pin(write.update(propose)).await {
        Ok(Written::Stored(quota)) => Ok(Some(quota)),
        Ok(Written::Unstored(_)) | Err(Status { code: 404, .. }) => Ok(None),
        Err(status) => Err(status),
    }
}

/// `used` minus a refund.
fn subtract_refund(used: &Value, delta: &Amounts) -> Value {
    use api::quantity::Quantity;
    let mut used = used.clone();
    for (name, amount) in delta {
        if let Some(known) = used.get_mut(name) {
            *known = Quantity::of(known).less(*amount).to_string().into();
        }
    }
    used
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn refund_is_subtracted_from_used() {
        let delta = Amounts::from([
            ("pods".to_owned(), "1".parse().unwrap()),
            ("cpu".to_owned(), "500m".parse().unwrap()),
        ]);
        let used = json!({ "pods": "3", "memory": "1Gi" });
        assert_eq!(subtract_refund(&used, &delta), json!({ "pods": "2", "memory": "1Gi" }));
    }

    #[test]
    fn a_lock_excludes_only_its_own_namespace() {
        let locks = QuotaLocks::default();
        let held = locks.lock("a").now_or_never().unwrap();
        for other in 0..200 {
            let waits = locks.lock(&format!("other-{other}")).now_or_never().is_none();
            assert!(!waits);
        }
        assert!(locks.lock("a").now_or_never().is_none());
        drop(held);
        assert!(locks.lock("a").now_or_never().is_some());
    }
}
