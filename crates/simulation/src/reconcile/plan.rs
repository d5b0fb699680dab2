//! A controller's result (`Plan`), and its context while it runs (`ReconcilePass`).

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};

use crate::Program;
use crate::cluster::object::{Object, Resource};
use crate::cluster::{Cluster, Index};
use crate::config::ConfigKind;
use crate::reconcile::budget::WriteBudget;
use crate::reconcile::event::{Event, FAILED_SCHEDULING, NOT_SIMULATED, not_simulated_message};
use crate::reconcile::{bounds, generation};
use crate::time::{self, Millis};

/// Only this many writes of a plan get an event. Kubernetes drops events beyond a burst of this
/// size.
const EVENTS_MAX: usize = 25;

/// The result of one reconcile: the writes to send, the events to record, and when to run again.
#[derive(Debug, Default)]
pub struct Plan {
    /// The writes, in order. After a failure, only status writes are still sent, and with
    /// `skips_status_on_failure` none.
    pub writes: Vec<Write>,
    /// Warning events. Later plans may repeat them for as long as their cause remains.
    pub warnings: Vec<Event>,
    /// When to run again even if nothing changes.
    pub wake: Option<Millis>,
    /// An ObjectReference to the object, for events.
    pub subject: Value,
    pub(crate) reserved: Option<Index>,
    /// Whether the plan has reached its size limit, so that further writes, except status updates,
    /// are left to the next plan.
    pub(crate) is_full: bool,
    /// Whether the status write must be skipped if another write fails, because it describes their
    /// result.
    pub(crate) skips_status_on_failure: bool,
    /// Normal events that are recorded if all writes succeed.
    pub(crate) success_events: Vec<Event>,
    /// Normal events that describe a state. Like the warnings, later plans may repeat them.
    pub(crate) state_events: Vec<Event>,
    /// All that the pod now waits for: a node, a volume, a Secret or a ConfigMap. The messages are
    /// worded for the log. The Events that are to be recorded are in `warnings`.
    pub(crate) waits: Vec<Event>,
    /// Whether the pod waits only for a claim that the simulation creates, provisions or binds.
    pub awaits_simulated_volume: bool,
    /// Whether the claim stays unbound until a pod uses it.
    pub awaits_consumer: bool,
    /// Whether routine pod events were skipped because the cluster or the workload has too many
    /// pods.
    pub(crate) omits_events: bool,
    /// The kinds and names of the config that the plan starts a container without.
    pub(crate) excused_config: BTreeSet<(ConfigKind, String)>,
    /// Overrides the default event for a rejected write other than a status update. The
    /// rejection's message is appended to it.
    pub(crate) rejection: Option<Event>,
    /// Overrides the controller's name as the source of the events.
    pub(crate) source: Option<String>,
    /// Whether the plan's update changes only `replicas`, and is sent to the `/scale` subresource.
    pub(crate) scales: bool,
    /// Whether the scheduler has chosen a node for the pod in this plan.
    pub(crate) takes_room: bool,
    /// Whether the pod's node stays reserved after this plan, while the pod waits for its volumes.
    pub(crate) keeps_reservation: bool,
    /// A time that is kept only in memory and passed to the next plan, such as when to evict a pod.
    pub(crate) deadline: Option<Millis>,
}

/// One write request to the API server.
#[derive(Debug)]
pub struct Write {
    /// The operation to perform.
    pub verb: Verb,
    /// The resource of the object.
    pub resource: Resource,
    /// The object. Its uid, if present, is a precondition, and so is the resourceVersion of an
    /// update.
    pub object: Value,
    /// The event to record if the write succeeds. `{name}` in its message is replaced by the
    /// written object's name.
    pub event: Option<Event>,
}

/// The kind of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Creates the object.
    Create,
    /// Replaces the object.
    Update,
    /// Replaces the object's status.
    UpdateStatus,
    /// Binds a pod to a node. The write's object is the Binding.
    Bind,
    /// Deletes the object with its default grace period.
    Delete,
    /// Deletes the object with no grace period.
    DeleteNow,
    /// Deletes the object at once, and leaves its dependents to the garbage collector.
    DeleteBackground,
    /// Deletes the object after its dependents.
    DeleteForeground,
}

/// A rejected write. The rejection comes from the server, or from the simulation if it finds that
/// the owner could not use the object that the write creates.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The kind of the write.
    pub verb: Verb,
    /// Why the write was rejected.
    pub message: String,
}

impl Failure {
    /// Builds the Warning event that reports this rejection.
    #[must_use]
    pub fn event(&self) -> Event {
        let (reason, doing) = match self.verb {
            Verb::Create => ("FailedCreate", "creating"),
            Verb::Update | Verb::UpdateStatus => ("FailedUpdate", "updating"),
            Verb::Bind => (FAILED_SCHEDULING, "binding"),
            Verb::Delete | Verb::DeleteNow | Verb::DeleteBackground | Verb::DeleteForeground => {
                ("FailedDelete", "deleting")
            }
        };
        Event::warning(reason, format!("Error {doing}: {}", self.message))
    }
}

/// One run of a controller on one object.
pub(crate) struct ReconcilePass<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) object: &'a Object,
    pub(crate) program: Program,
    pub(crate) now: Millis,
    pub(crate) failure: Option<&'a Failure>,
    /// The previous plan's deadline.
    pub(crate) deadline: Option<Millis>,
    pub(crate) plan: Plan,
    pub(crate) budget: WriteBudget,
    /// Whether the most recent write was added to the plan, and not dropped because of a limit.
    pub(crate) was_last_write_planned: bool,
}

impl<'a> ReconcilePass<'a> {
    /// Another object in the same namespace.
    pub(crate) fn get_in_namespace(&self, resource: Resource, name: &str) -> Option<&'a Object> {
        self.cluster.get(resource, &self.object.id.namespace, name)
    }

    pub(crate) fn timestamp(&self) -> Value {
        time::format(self.now)
    }

    /// Whether `time` has been reached. If not, also schedules the controller to run again at that
    /// time.
    pub(crate) fn has_reached(&mut self, time: Millis) -> bool {
        if time > self.now {
            self.plan.wake = Some(self.plan.wake.map_or(time, |wake| wake.min(time)));
        }
        time <= self.now
    }

    /// Like [`Self::has_reached`], for a wait that began at the stored time `since`. If the clock has
    /// stepped back to long before that, the wait counts as over. So it never has more than twice its
    /// length left. A deadline in a spec must not use this, because it could end early.
    pub(crate) fn has_waited(&mut self, since: Millis, duration: Millis) -> bool {
        since.saturating_sub(duration) > self.now
            || self.has_reached(since.saturating_add(duration))
    }

    /// Whether a pod is ready for long enough, and is not being deleted.
    pub(crate) fn is_available(&mut self, pod: &Object, owner: &Object) -> bool {
        pod.is_active() && self.is_ready_long_enough(pod, owner)
    }

    /// Whether a pod has been ready for the `minReadySeconds` of its owner. The status of a
    /// DaemonSet or a StatefulSet counts such a pod as available even while it terminates.
    pub(crate) fn is_ready_long_enough(&mut self, pod: &Object, owner: &Object) -> bool {
        let seconds = owner.spec().int("minReadySeconds").unwrap_or(0);
        pod.ready_since.is_some_and(|since| seconds == 0 || self.has_waited(since, seconds * 1000))
    }

    pub(crate) fn write(&mut self, verb: Verb, resource: Resource, object: Value) -> &mut Self {
        self.was_last_write_planned = self.try_charge_write(verb, resource, &object);
        if self.was_last_write_planned {
            self.plan.writes.push(Write { verb, resource, object, event: None });
        }
        self
    }

    pub(crate) fn create(&mut self, resource: Resource, object: Value) -> &mut Self {
        self.write(Verb::Create, resource, object)
    }

    /// Plans an update if `edit` changes the object. Returns whether an update was planned.
    pub(crate) fn update(&mut self, object: &Object, edit: impl FnOnce(&mut Value)) -> bool {
        if self.plan.is_full {
            return false;
        }
        let mut edited = object.value().clone();
        edit(&mut edited);
        let has_changed = !is_same(&edited, object.value());
        if has_changed {
            self.write(Verb::Update, object.id.resource, edited);
        }
        has_changed
    }

    /// Stamps `status` with the observed generation, and plans a status update of the reconciled
    /// object if it differs. Returns whether it differs.
    pub(crate) fn set_status(&mut self, mut status: Value) -> bool {
        generation::stamp(self, &mut status);
        self.set_unstamped_status(status)
    }

    /// Like [`Self::set_status`], for a status that does not describe the current spec.
    pub(crate) fn set_unstamped_status(&mut self, status: Value) -> bool {
        let has_changed = !is_same(&status, self.object.status());
        if has_changed {
            let fields = self.object.value().as_object().into_iter().flatten();
            let kept = fields.filter(|(name, _)| *name != "status");
            let mut object = Value::from_iter(kept.map(|(name, it)| (name.clone(), it.clone())));
            object.set("status", status);
            self.write(Verb::UpdateStatus, self.object.id.resource, object);
        }
        has_changed
    }

    pub(crate) fn delete(&mut self, verb: Verb, object: &Object) -> &mut Self {
        self.write(verb, object.id.resource, json!({ "metadata": object.reference() }))
    }

    /// Attaches a Normal event to the most recently planned write, to be recorded if that write
    /// succeeds.
    pub(crate) fn event(&mut self, reason: &'static str, message: impl Into<String>) {
        let is_of_pod = self.plan.writes.last().is_some_and(|it| it.resource == Resource::Pod);
        if self.was_last_write_planned
            && self.plan.writes.len() <= EVENTS_MAX
            && (!is_of_pod || self.allows_pod_events(false))
            && let Some(write) = self.plan.writes.last_mut()
        {
            write.event = Some(Event::normal(reason, message));
        }
    }

    /// Whether routine pod events such as `Started` should be recorded. If not, also sets the
    /// plan's `omits_events`.
    pub(crate) fn allows_pod_events(&mut self, has_many_siblings: bool) -> bool {
        let is_large = has_many_siblings || self.cluster.pod_count() > bounds::PODS_WITH_EVENTS_MAX;
        self.plan.omits_events = is_large && !self.cluster.has_all_pod_events;
        !self.plan.omits_events
    }

    pub(crate) fn event_on_success(&mut self, reason: &'static str, message: String) {
        self.plan.success_events.push(Event::normal(reason, message));
    }

    /// Records a Normal event even if the plan has no writes. Repeating it does not increase its
    /// `count`.
    pub(crate) fn event_once(&mut self, reason: &'static str, message: impl Into<String>) {
        self.plan.state_events.push(Event::normal(reason, message));
    }

    /// Sets the event to record if a write is rejected.
    pub(crate) fn set_rejection_event(&mut self, reason: &'static str, message: String) {
        self.plan.rejection = Some(Event::warning(reason, message));
    }

    pub(crate) fn warn(&mut self, reason: &'static str, message: impl Into<String>) {
        self.plan.warnings.push(Event::warning(reason, message));
    }

    /// Records a Warning about a pod's wait, which may well end within milliseconds.
    /// `loggable` is its message for the log.
    pub(crate) fn warn_of_wait(&mut self, event: Event, loggable: String) {
        self.plan.waits.push(Event { message: loggable, ..event.clone() });
        self.plan.warnings.push(Event { is_wait: true, ..event });
    }

    /// Records a Warning about the pod's container with this name.
    pub(crate) fn warn_about_container(
        &mut self,
        name: &str,
        reason: &'static str,
        message: impl Into<String>,
    ) {
        let event = self.container_warning(name, reason, message);
        self.plan.warnings.push(event);
    }

    /// Builds a Warning about the pod's container with this name.
    pub(crate) fn container_warning(
        &self,
        name: &str,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Event {
        Event { field_path: self.container_path(name), ..Event::warning(reason, message) }
    }

    /// Like [`Self::event_on_success`], about the pod's container with this name.
    pub(crate) fn container_event_on_success(
        &mut self,
        name: &str,
        reason: &'static str,
        message: String,
    ) {
        let field_path = self.container_path(name);
        self.plan.success_events.push(Event { field_path, ..Event::normal(reason, message) });
    }

    /// Like [`Self::event_once`], about the pod's container with this name.
    pub(crate) fn container_event_once(
        &mut self,
        name: &str,
        reason: &'static str,
        message: String,
    ) {
        let field_path = self.container_path(name);
        self.plan.state_events.push(Event { field_path, ..Event::normal(reason, message) });
    }

    /// The `fieldPath` of the pod's container with this name. Upstream: `GenerateContainerRef`.
    fn container_path(&self, name: &str) -> Option<String> {
        let spec = self.object.spec();
        let list = ["containers", "initContainers", "ephemeralContainers"]
            .into_iter()
            .find(|list| spec.items(list).iter().any(|it| it.text("name") == name));
        list.map(|list| format!("spec.{list}{{{name}}}"))
    }

    /// If `is_set`, warns that the setting `what` has no effect in the simulation.
    pub(crate) fn warn_not_simulated_if(&mut self, is_set: bool, what: &str) {
        if is_set {
            self.warn(NOT_SIMULATED, not_simulated_message(what));
        }
    }
}

/// Whether two values would be equal once the server has stored them. A missing field is treated as
/// equal to 0, an empty list or an empty map.
pub(crate) fn is_same(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Object(own), Value::Object(other)) => {
            own.iter().all(|(name, field)| is_same(field, right.member(name)))
                && other.iter().all(|(name, field)| left.has(name) || is_zero(field))
        }
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len()
                && left.iter().zip(right).all(|(left, right)| is_same(left, right))
        }
        (Value::Null, other) | (other, Value::Null) => is_zero(other),
        _ => left == right,
    }
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_zero),
        _ => value.is_null() || *value == 0,
    }
}
