//! The `eviction` subresource: deletes a pod, unless a PodDisruptionBudget forbids it.

use std::sync::Arc;

use api::json::Fields as _;
use api::meta::GroupVersionKind;
use api::status::{Cause, Details, GroupResource, Reason, Status};
use features::{Change, Release};
use kinds::eviction;
use parking_lot::Mutex;
use serde_json::{Value, json};
use storage::cache::{Freshness, ReadError};
use validation::field::{Error, Path};

use super::super::ResourceRequest;
use super::super::options::WriteVerb;
use super::{SubresourceInput, success_reply};
use crate::serving::response::{HandlerReply, RequestFailure};
use registry::Subresource;
use registry::admission::unstored;
use registry::errors;
use registry::objects::{ObjectEntry, ObjectStore, metadata, undo};
use registry::options::DeleteOptions;
use registry::own_writes::SERVER;
use registry::write::{Deleted, UncancellableWrite, UpdatedObject, WriteContext, Written};

/// The field manager for the eviction's updates of the PodDisruptionBudget and the pod.
const FIELD_MANAGER: &str = "kube-apiserver";

/// The maximum number of attempts if the pod changes during its eviction.
const CONFLICT_TRIES: u32 = 20;

/// Returns the `policy/v1beta1` kind if `kind` is an Eviction. That version is still accepted, and
/// has the same fields.
pub(super) fn older_version(kind: &GroupVersionKind) -> Option<GroupVersionKind> {
    (kind.kind == "Eviction").then(|| GroupVersionKind::new("policy", "v1beta1", "Eviction"))
}

/// Evicts the pod in the path, with the delete options in the body.
pub(crate) async fn evict(mut call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_accept_and_parent()?;
    let kind = GroupVersionKind::new("policy", "v1", "Eviction");
    let SubresourceInput { mut object, options: query, accepted } =
        call.read_input(&kind, WriteVerb::Create).await?;
    call.check_body_namespace(&object)?;
    unstored::clear_system_fields(&mut object);

    // Admission sees a dry run only if the query asks for it; `deleteOptions.dryRun` in the body
    // does not count here.
    let request = call.attributes("eviction", &kind, query.dry_run);
    let manager = call.request.field_manager(&query.field_manager);
    let manager = unstored::is_shown(&request).then_some(&*manager);
    let mut object = Box::pin(unstored::mutate(&request, object, manager)).await?;

    if metadata::text(&object, "name") != call.name {
        return Err(
            Status::bad_request("name in URL does not match name in Eviction object").into()
        );
    }

    let options = delete_options(&object, query.dry_run)?;
    if query.dry_run && object["deleteOptions"].is_object() {
        object["deleteOptions"]["dryRun"] = json!(["All"]);
    }
    call.server.registry.admission.validate(&request, &object).await?;

    // Finish the eviction even if the client disconnects. Otherwise the pod could keep running
    // after it was counted against its PodDisruptionBudget or marked as a `DisruptionTarget`.
    let _committing =
        if options.dry_run { None } else { Some(UncancellableWrite::begin(&*call.request.record)) };
    let version = charge_budget_and_delete_pod(&call, &options).await?;
    Ok(success_reply(&call, &version, accepted))
}

/// Reads the `deleteOptions` of an Eviction. `dry_run` is whether the request's query asks for a
/// dry run.
fn delete_options(eviction: &Value, dry_run: bool) -> Result<DeleteOptions, Status> {
    const UNSAFE: &str = "ignoreStoreReadErrorWithClusterBreakingPotential";
    let given = eviction.member("deleteOptions");
    if given.flag(UNSAFE) {
        let detail = "can not be set for pod eviction, try after removing the option";
        let error = Error::invalid(&Path::new("deleteOptions").child(UNSAFE), true, detail);
        let kind = GroupResource { group: "policy", resource: "Eviction" };
        errors::invalid_as(kind, metadata::text(eviction, "name"), &[error].into_iter().collect())?;
    }
    let values = given.texts("dryRun");
    if dry_run && !values.is_empty() && values != ["All"] {
        return Err(Status::other(format!(
            "Non-matching dry-run options in request and content: [All] and [{}]",
            values.join(" ")
        )));
    }
    let mut options = DeleteOptions::read(given.clone())?;
    options.dry_run |= dry_run;
    Ok(options)
}

/// Evicts the pod in up to four writes: it updates the PodDisruptionBudget, adds the pod's
/// condition, sets its deletionTimestamp, and removes it. Returns the resource version of the last
/// write.
async fn charge_budget_and_delete_pod(
    call: &ResourceRequest,
    options: &DeleteOptions,
) -> Result<String, Status> {
    let has_conditions = options.uid.is_some() || options.resource_version.is_some();
    for _ in 0..CONFLICT_TRIES {
        let entry = call.entry(Freshness::Consistent).await?;
        let pod = entry.object.value(&call.resource);
        let disruption = call.count_disruption(&pod, options.dry_run).await?;
        let is_counted = matches!(disruption, BudgetEffect::Counted(_));

        match call.delete_evicted(&entry, options, is_counted).await {
            // The pod has changed, so start over. It may now be ready, in which case its eviction
            // counts against the PodDisruptionBudget.
            Err(status) if status.code == 409 && !is_counted && !has_conditions => {}
            Err(Status { code: 409, .. })
                if options.resource_version.is_none()
                    && let BudgetEffect::SparedBy(budget) = &disruption =>
            {
                return Err(budget_violation_error(eviction::Refusal::unsettled(budget)));
            }
            // etcd is unavailable, and the client is asked to try again.
            Err(status) if status.code == 503 && status.retry_after_seconds().is_some() => {
                if let BudgetEffect::Counted(Some(charge)) = disruption {
                    charge.refund_after_outage(&call.store, entry);
                }
                return Err(status);
            }
            other => return other,
        }
    }
    Err(Status::conflict(call.resource.group_resource(), &call.name, errors::MODIFIED))
}

/// How an eviction affects the pod's PodDisruptionBudget.
enum BudgetEffect {
    /// No budget is affected, because the pod is pending, finished or already being deleted.
    None,
    /// The pod is not ready, and the named budget allows evicting it without using up a disruption.
    SparedBy(String),
    /// The eviction counts as a disruption. The value is `None` if no budget was updated, for
    /// example because the pod has none.
    Counted(Option<Box<BudgetCharge>>),
}

/// A disruption that was deducted from a PodDisruptionBudget, with the data needed to undo that.
struct BudgetCharge {
    budgets: Arc<ObjectStore>,
    /// The stored PodDisruptionBudget after the deduction.
    budget: ObjectEntry,
    status_before: Value,
}

impl BudgetCharge {
    /// Restores the budget's previous status once etcd is available again, unless the pod's
    /// deletion has begun or the budget has changed. Gives up after `UNDO_TIMEOUT`.
    fn refund_after_outage(self: Box<Self>, pods: &Arc<ObjectStore>, pod: ObjectEntry) {
        let budgets = Arc::clone(&self.budgets);
        let pods = Arc::clone(pods);
        let charge: Arc<Self> = self.into();
        undo::after_outage(&budgets, move || {
            let charge = Arc::clone(&charge);
            let pods = Arc::clone(&pods);
            let pod = Arc::clone(&pod);
            async move { charge.refund_if_pod_survived(&pods, &pod).await }
        });
    }

    async fn refund_if_pod_survived(
        &self,
        pods: &ObjectStore,
        pod: &ObjectEntry,
    ) -> Result<(), storage::Error> {
        match pods.cache.get(pod.key.as_str(), Freshness::Consistent).await {
            Ok(Some(live)) if live.object.metadata.deletion_timestamp.is_none() => {
                let budgets = Arc::clone(&self.budgets);
                let budget = Arc::clone(&self.budget);
                undo::restore_status(budgets, budget, self.status_before.clone()).await
            }
            Err(ReadError::Store(error)) => Err(error),
            _ => Ok(()),
        }
    }
}

impl ResourceRequest {
    /// Deducts one allowed disruption from the pod's PodDisruptionBudget, if the eviction counts
    /// against one.
    async fn count_disruption(&self, pod: &Value, dry_run: bool) -> Result<BudgetEffect, Status> {
        if !eviction::disrupts(pod) {
            return Ok(BudgetEffect::None);
        }

        let served = self.server.served();
        let store = served.stores.find("policy", "poddisruptionbudgets");
        let store = store.ok_or_else(budgets_disabled_error)?;
        let seen = store.cache.wait_until(Freshness::Consistent).await;
        seen.map_err(|error| errors::read(&error))?;
        undo::finished(store).await;

        let budgets = store.peek_in(&self.namespace);
        let budgets = budgets.iter().map(|each| each.object.value(&store.resource));
        let budgets: Vec<Value> =
            budgets.filter(|budget| eviction::covers(budget, pod)).take(2).collect();

        match budgets.as_slice() {
            [] => Ok(BudgetEffect::Counted(None)),
            [budget] if eviction::spares(budget, pod) => {
                Ok(BudgetEffect::SparedBy(metadata::text(budget, "name").to_owned()))
            }
            [budget] => self
                .charge_budget(store, metadata::text(budget, "name"), dry_run)
                .await
                .map(BudgetEffect::Counted),
            _ => Err(Status::other(
                "This pod has more than one PodDisruptionBudget, which the eviction subresource \
                 does not support.",
            )),
        }
    }

    async fn charge_budget(
        &self,
        store: &Arc<ObjectStore>,
        name: &str,
        dry_run: bool,
    ) -> Result<Option<Box<BudgetCharge>>, Status> {
        let registry = &self.server.registry;
        let budget = (&*self.namespace, name);
        let mut context =
            WriteContext::internal(registry, store, FIELD_MANAGER, budget, Subresource::STATUS);
        context.options.dry_run = dry_run;

        let now = self.server.registry.clock.timestamp().to_string();
        let release = registry.features().release();
        let status_before = Mutex::new(Value::Null);
        let propose = |live: &Value| {
            if let Some(why) = eviction::backlog_error(live) {
                return Err(backlog_error(name, why, release));
            }
            *status_before.lock() = live["status"].clone();
            let mut object = live.clone();
            eviction::charge(&mut object, &self.name, &now, release)
                .map_err(budget_violation_error)?;
            Ok(UpdatedObject { object, applied: false, uid: None })
        };

        let written = SERVER.writes(context.update(propose)).await?;
        let Written::Stored(budget) = written else { return Ok(None) };
        let status_before = status_before.into_inner();
        Ok(Some(Box::new(BudgetCharge { budgets: Arc::clone(store), budget, status_before })))
    }

    /// Adds the `DisruptionTarget` condition and deletes the pod. If the eviction was not counted
    /// as a disruption, the pod must not have changed since it was read.
    async fn delete_evicted(
        &self,
        entry: &ObjectEntry,
        options: &DeleteOptions,
        is_counted: bool,
    ) -> Result<String, Status> {
        let mut options = options.clone();
        if !is_counted {
            options.resource_version.get_or_insert_with(|| entry.modified.to_string());
        }
        let deletion = self.deletion();
        deletion.check_preconditions(entry, &self.name, &options)?;
        if !options.dry_run {
            let marked = self.mark_evicted(options.resource_version.as_deref()).await?;
            options.resource_version = options.resource_version.and(Some(marked));
        }
        let key = self.resource.key(&self.namespace, &self.name);
        let (Deleted::Gone(pod) | Deleted::Waiting(pod)) =
            deletion.delete(&key, &self.name, &options, None).await?;
        Ok(pod.metadata.resource_version.clone())
    }

    /// Adds the `DisruptionTarget` condition, and returns the pod's new resource version.
    async fn mark_evicted(&self, expected: Option<&str>) -> Result<String, Status> {
        let registry = &self.server.registry;
        let pod = (&*self.namespace, &*self.name);
        let context = WriteContext::internal(
            registry,
            &self.store,
            FIELD_MANAGER,
            pod,
            Subresource::EVICTION,
        );
        let now = self.server.registry.clock.timestamp().to_string();
        let propose = |live: &Value| {
            let mut object = live.clone();
            if let Some(expected) = expected {
                metadata::set(&mut object, "resourceVersion", expected.into());
            }
            eviction::mark(&mut object, &now);
            // `applied: true` skips the managedFields update, so no field manager owns the
            // condition.
            Ok(UpdatedObject { object, applied: true, uid: None })
        };
        let written = context.update(propose).await?;
        Ok(written.metadata.resource_version.clone())
    }
}

/// The error for an eviction while the PodDisruptionBudget API is disabled. It reads like a
/// client's error, because kube-apiserver lists the budgets through a loopback client.
fn budgets_disabled_error() -> Status {
    let cause = Cause {
        reason: "UnexpectedServerResponse".to_owned(),
        message: "404 page not found".to_owned(),
        ..Cause::default()
    };
    let message =
        "the server could not find the requested resource (get poddisruptionbudgets.policy)";
    Status::failure(404, Some(Reason::NotFound), message).with_details(Details {
        group: "policy".to_owned(),
        kind: "poddisruptionbudgets".to_owned(),
        causes: vec![cause],
        ..Details::default()
    })
}

fn budget_cause(message: String) -> Cause {
    Cause { reason: "DisruptionBudget".to_owned(), message, ..Cause::default() }
}

fn backlog_error(budget: &str, why: &str, release: Release) -> Status {
    let kind = GroupResource { group: "policy", resource: "poddisruptionbudget" };
    let mut details = kind.details(budget);
    if release.has(Change::BacklogCause) {
        details.causes.push(budget_cause(format!(
            "The disruption budget {budget} does not allow evicting pods currently: too many \
             pending evictions not confirmed by PDB controller"
        )));
    }
    Status::denied_by_server(kind, budget, why).with_details(details)
}

fn budget_violation_error(refusal: eviction::Refusal) -> Status {
    let eviction::Refusal { message, retry_after_seconds } = refusal;
    let cause = budget_cause(message);
    Status::failure(
        429,
        Some(Reason::TooManyRequests),
        "Cannot evict pod as it would violate the pod's disruption budget.",
    )
    .with_details(Details { causes: vec![cause], retry_after_seconds, ..Details::default() })
}

#[cfg(test)]
mod tests {
    use system::shutdown::Shutdown;

    use super::*;
    use crate::serving::testing;

    const PODS: &str = "/api/v1/namespaces/default/pods";
    const BUDGETS: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";

    /// A refund for a pod that is going away would let a second pod be evicted beyond the budget.
    #[tokio::test(start_paused = true)]
    async fn a_disruption_is_refunded_only_if_the_deletion_of_the_pod_has_not_begun() {
        let flags = "--disable-admission-plugins=ServiceAccount";
        let ready = testing::start(flags, Shutdown::default()).await;
        let call = async |method: &str, path: &str, body: &Value| -> Value {
            let request = testing::request("admin", method, path, body);
            serde_json::from_slice(&testing::succeed(&ready, request).await).unwrap()
        };
        let served = ready.server.served();
        let pods = served.stores.find("", "pods").unwrap();
        let budgets = served.stores.find("policy", "poddisruptionbudgets").unwrap();

        for (name, grace_seconds, allowed) in
            [("running", None, 1), ("terminating", Some(30), 0), ("gone", Some(0), 0)]
        {
            let metadata = json!({"name": name});
            let spec = json!({"nodeName": "a", "containers": [{"name": "c", "image": "i"}]});
            call("POST", PODS, &json!({"metadata": metadata, "spec": spec})).await;
            call("POST", BUDGETS, &json!({"metadata": metadata})).await;
            let pod = served.stores.peek("", "pods", "default", name).unwrap();
            let budget =
                served.stores.peek("policy", "poddisruptionbudgets", "default", name).unwrap();
            let mut status_before = budget.object.value(&budgets.resource)["status"].take();
            status_before["disruptionsAllowed"] = json!(1);
            if let Some(seconds) = grace_seconds {
                let path = format!("{PODS}/{name}?gracePeriodSeconds={seconds}");
                call("DELETE", &path, &Value::Null).await;
            }

            let charge = BudgetCharge { budgets: Arc::clone(budgets), budget, status_before };
            charge.refund_if_pod_survived(pods, &pod).await.unwrap();

            let budget = call("GET", &format!("{BUDGETS}/{name}"), &Value::Null).await;
            assert_eq!(budget["status"]["disruptionsAllowed"], allowed, "{name}");
        }
    }
}
