//! A controller's result (`Plan`), and its context while it runs (`Pass`).

use api::json::Fields;
use serde_json::{Value, json};

use crate::bounds;
use crate::budget::Budget;
use crate::cluster::{Cluster, Index};
use crate::event::{Event, FAILED_SCHEDULING};
use crate::object::{Object, Resource};
use crate::time::{self, Millis};

/// Only this many writes of a plan get an event. Kubernetes drops events beyond a burst of this
/// size.
const EVENTS_MAX: usize = 25;

/// What a controller wants done.
#[derive(Debug, Default)]
pub struct Plan {
    /// The writes, in order. After a failure, only status writes are still sent.
    pub writes: Vec<Write>,
    /// Warnings that hold until the object changes.
    pub warnings: Vec<Event>,
    /// When to run again even if nothing changes.
    pub wake: Option<Millis>,
    /// An ObjectReference to the object, for events.
    pub subject: Value,
    pub(crate) reserved: Option<Index>,
    /// Whether writes may have been left to the next plan.
    pub(crate) is_full: bool,
    /// Whether the status reports the other writes, and so is left out if one fails.
    pub(crate) status_needs_writes: bool,
    /// Normal events that are recorded if all writes succeed.
    pub(crate) notes: Vec<Event>,
    /// Normal events that, like the warnings, each plan repeats.
    pub(crate) reports: Vec<Event>,
    /// Whether events are left out because there are many pods.
    pub(crate) omits_events: bool,
    /// The event for a rejected write, if not the usual one. The server's message is appended.
    pub(crate) rejection: Option<Event>,
    /// The source of the events, if not the controller's.
    pub(crate) source: Option<String>,
    /// Whether its update changes only `replicas`, and goes through the subresource `scale`.
    pub(crate) scales: bool,
    /// Whether it has chosen a node for its pod.
    pub(crate) takes_room: bool,
    /// Whether the reservation outlasts this plan.
    pub(crate) keeps_reservation: bool,
    /// A deadline that is stored in no object, and is passed on to the next plan.
    pub(crate) deadline: Option<Millis>,
}

/// One request.
#[derive(Debug)]
pub struct Write {
    /// What to do.
    pub verb: Verb,
    /// The resource of the object.
    pub resource: Resource,
    /// The object, whose uid and resourceVersion are preconditions.
    pub object: Value,
    /// The event for its success. `{name}` in the message stands for the written object's name.
    pub event: Option<Event>,
}

/// The kind of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Creates the object.
    Create,
    /// Replaces it.
    Update,
    /// Replaces its status.
    UpdateStatus,
    /// Creates this Binding.
    Bind,
    /// Deletes it with its own grace period.
    Delete,
    /// Deletes it with no grace period.
    DeleteNow,
    /// Deletes it after its dependents.
    DeleteForeground,
}

/// A write that the server has rejected.
#[derive(Debug, Clone)]
pub struct Failure {
    /// The kind of the write.
    pub verb: Verb,
    /// The server's message.
    pub message: String,
}

impl Failure {
    /// The event that reports it.
    #[must_use]
    pub fn event(&self) -> Event {
        let (reason, doing) = match self.verb {
            Verb::Create => ("FailedCreate", "creating"),
            Verb::Update | Verb::UpdateStatus => ("FailedUpdate", "updating"),
            Verb::Bind => (FAILED_SCHEDULING, "binding"),
            Verb::Delete | Verb::DeleteNow | Verb::DeleteForeground => ("FailedDelete", "deleting"),
        };
        Event { is_warning: true, reason, message: format!("Error {doing}: {}", self.message) }
    }
}

/// One run of a controller on one object.
pub(crate) struct Pass<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) object: &'a Object,
    pub(crate) now: Millis,
    pub(crate) failure: Option<&'a Failure>,
    /// The previous plan's deadline.
    pub(crate) deadline: Option<Millis>,
    pub(crate) plan: Plan,
    pub(crate) budget: Budget,
    /// Whether the plan had room for the last write.
    pub(crate) took_last: bool,
}

impl<'a> Pass<'a> {
    /// Another object in the same namespace.
    pub(crate) fn sibling(&self, resource: Resource, name: &str) -> Option<&'a Object> {
        self.cluster.get(resource, &self.object.id.namespace, name)
    }

    pub(crate) fn timestamp(&self) -> Value {
        time::format(self.now)
    }

    /// Whether a time has come. If not, the controller runs again then.
    pub(crate) fn has_reached(&mut self, time: Millis) -> bool {
        if time > self.now {
            self.plan.wake = Some(self.plan.wake.map_or(time, |wake| wake.min(time)));
        }
        time <= self.now
    }

    /// Whether a pod has been ready for the `minReadySeconds` of its owner.
    pub(crate) fn is_available(&mut self, pod: &Object, owner: &Object) -> bool {
        let seconds = owner.spec().int("minReadySeconds").unwrap_or(0);
        pod.is_active()
            && pod
                .ready_since
                .is_some_and(|since| seconds == 0 || self.has_reached(since + seconds * 1000))
    }

    pub(crate) fn write(&mut self, verb: Verb, resource: Resource, object: Value) -> &mut Self {
        self.took_last = self.admits(verb, resource, &object);
        if self.took_last {
            self.plan.writes.push(Write { verb, resource, object, event: None });
        }
        self
    }

    pub(crate) fn create(&mut self, resource: Resource, object: Value) -> &mut Self {
        self.write(Verb::Create, resource, object)
    }

    /// Updates an object if `edit` changes it, and returns whether it does.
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

    /// Replaces the object's own status if it differs, and returns whether it does.
    pub(crate) fn set_status(&mut self, status: Value) -> bool {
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

    /// Gives the last write a Normal event.
    pub(crate) fn event(&mut self, reason: &'static str, message: impl Into<String>) {
        let is_of_pod = self.plan.writes.last().is_some_and(|it| it.resource == Resource::Pod);
        if self.took_last
            && self.plan.writes.len() <= EVENTS_MAX
            && (!is_of_pod || self.allows_pod_events(false))
            && let Some(write) = self.plan.writes.last_mut()
        {
            write.event = Some(Event { is_warning: false, reason, message: message.into() });
        }
    }

    /// Whether routine steps of a pod get events. If not, sets the plan's `omits_events`.
    pub(crate) fn allows_pod_events(&mut self, has_many_siblings: bool) -> bool {
        let is_large = has_many_siblings || self.cluster.pod_count() > bounds::PODS_WITH_EVENTS_MAX;
        self.plan.omits_events = is_large && !self.cluster.has_all_pod_events;
        !self.plan.omits_events
    }

    pub(crate) fn note(&mut self, reason: &'static str, message: String) {
        self.plan.notes.push(Event { is_warning: false, reason, message });
    }

    /// A Normal event that is recorded once, whether or not anything is written.
    pub(crate) fn report(&mut self, reason: &'static str, message: impl Into<String>) {
        self.plan.reports.push(Event { is_warning: false, reason, message: message.into() });
    }

    /// Sets the event to record if a write is rejected.
    pub(crate) fn if_rejected(&mut self, reason: &'static str, message: String) {
        self.plan.rejection = Some(Event { is_warning: true, reason, message });
    }

    pub(crate) fn warn(&mut self, reason: &'static str, message: impl Into<String>) {
        self.plan.warnings.push(Event { is_warning: true, reason, message: message.into() });
    }

    /// Warns of a setting that is ignored although it would change the outcome.
    pub(crate) fn ignores(&mut self, is_set: bool, what: &str) {
        if is_set {
            self.warn("NotSimulated", format!("{what} is not simulated and has no effect"));
        }
    }
}

/// Compares as the server would after storing: an absent field equals 0 and an empty list or map.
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
