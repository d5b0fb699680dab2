//! The audit context, which collects data for a request's events while it is served.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::time::MicroTime;
use audit::{Event, Facts, Level, ObjectRef, Outcome, Plan, Stage};
use auth::User;
use bytes::Bytes;
use parking_lot::Mutex;
use registry::context::{RequestContext, WriteDependency};
use serde_json::Value;
use tokio::time::Instant;

use super::interruption::{AwaitedStep, InterruptionResult};
use super::parts::{Part, Parts};
use codec::json;

/// The key of the audit annotation that holds the reason for the authorization decision.
pub(crate) const REASON: &str = "authorization.k8s.io/reason";
/// The value of the `REASON` annotation if the authorizer returned an error.
pub(crate) const REASON_OF_FAILURE: &str = "internal error";

/// The audit context of one request.
#[derive(Debug)]
pub(crate) struct Notes {
    at: Instant,
    /// The latency of each phase of the request.
    pub parts: Parts,
    begun: OnceLock<ImmutableAuditData>,
    noted: Mutex<CollectedAuditData>,
    has_timed_out: AtomicBool,
}

/// The kind of request, which determines the audit stages that it emits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AuditStages {
    /// An authenticated request. If it `streams`, it also has a `ResponseStarted` stage.
    Usual { streams: bool },
    /// A request that is rejected before its user is known.
    Refused,
}

/// The audit data that no longer changes once the audit policy has been evaluated.
#[derive(Debug)]
pub(super) struct ImmutableAuditData {
    pub(super) plan: Plan,
    pub(super) course: AuditStages,
    facts: Arc<Facts>,
}

#[derive(Debug, Default)]
struct CollectedAuditData {
    annotations: BTreeMap<String, String>,
    impersonated: Option<(Arc<User>, Option<&'static str>)>,
    object_ref: Option<ObjectRef>,
    outcome: Option<Outcome>,
    request_object: Option<Bytes>,
    response_object: Option<Bytes>,
    hides_response: bool,
    /// What the request waits for, and since when.
    waiting: Option<(AwaitedStep, Instant)>,
    ended: bool,
}

impl Notes {
    /// An empty context for a request that was received at `at`.
    #[must_use]
    pub(crate) fn new(at: Instant) -> Self {
        Self {
            at,
            parts: Parts::default(),
            begun: OnceLock::new(),
            noted: Mutex::default(),
            has_timed_out: AtomicBool::new(false),
        }
    }

    /// Starts auditing the request as the audit policy has decided. No events are emitted if this
    /// is never called, or if the level is `None`.
    pub(super) fn begin(
        &self,
        plan: Plan,
        course: AuditStages,
        subject: impl FnOnce() -> (Facts, Option<ObjectRef>),
    ) {
        if plan.level == Level::None {
            return;
        }
        let (facts, object_ref) = subject();
        self.noted.lock().object_ref = object_ref;
        // A second call does not replace this data.
        let _first = self.begun.set(ImmutableAuditData { plan, course, facts: Arc::new(facts) });
    }

    /// Returns the data that `begin` has set, or `None` if the request is not being audited.
    pub(super) fn begun(&self) -> Option<&ImmutableAuditData> {
        self.begun.get()
    }

    /// Whether the request is logged at `level` or higher.
    #[must_use]
    pub(crate) fn tells(&self, level: Level) -> bool {
        self.begun.get().is_some_and(|begun| begun.plan.level >= level)
    }

    /// Adds an annotation to later events. The first value of a key wins.
    pub(crate) fn annotate(&self, key: impl Into<String>, value: impl Into<String>) {
        self.annotate_from(Level::Metadata, key, value);
    }

    /// Like [`Self::annotate`], but only if the request is logged at `level` or higher.
    pub(crate) fn annotate_from(
        &self,
        level: Level,
        key: impl Into<String>,
        value: impl Into<String>,
    ) {
        if self.tells(level) {
            let mut noted = self.noted.lock();
            noted.annotations.entry(key.into()).or_insert_with(|| value.into());
        }
    }

    /// Records the impersonated user. With constrained impersonation, `constraint` is the
    /// authorization verb that allowed it.
    pub(crate) fn impersonate(&self, user: &Arc<User>, constraint: Option<&'static str>) {
        self.noted.lock().impersonated = Some((Arc::clone(user), constraint));
    }

    /// Fills `objectRef` from the request's object, and records `body` as the request body.
    pub(crate) fn note_object(&self, object: &Value, body: impl FnOnce() -> Value) {
        if !self.tells(Level::Metadata) {
            return;
        }
        if let Some(object_ref) = &mut self.noted.lock().object_ref {
            object_ref.fill_in(object);
        }
        self.note_request(body);
    }

    /// Records the request body. Unlike `note_object`, it does not update `objectRef`.
    pub(crate) fn note_request(&self, body: impl FnOnce() -> Value) {
        self.note_request_text(|| json::to_vec(&body()).into());
    }

    /// Records the request body, in JSON.
    pub(crate) fn note_request_text(&self, text: impl FnOnce() -> Bytes) {
        if self.tells(Level::Request) {
            let text = text();
            self.noted.lock().request_object = Some(text);
        }
    }

    /// Records the response body as JSON text. A handler need not call this for a
    /// [`crate::serving::response::HandlerReply`] in JSON, because the audit trail records that
    /// body.
    pub(crate) fn note_response_text(&self, text: impl FnOnce() -> Bytes) {
        if self.tells(Level::RequestResponse) {
            let text = text();
            let mut noted = self.noted.lock();
            if !noted.hides_response {
                noted.response_object = Some(text);
            }
        }
    }

    /// Omits the response body, for responses that kube-apiserver does not log.
    pub(crate) fn hide_response(&self) {
        self.noted.lock().hides_response = true;
    }

    /// Records the response status unless there already is one, and returns whether it did.
    pub(super) fn record_status_if_unset(&self, outcome: impl FnOnce() -> Outcome) -> bool {
        let mut noted = self.noted.lock();
        let first = noted.outcome.is_none();
        if first {
            noted.outcome = Some(outcome());
        }
        first
    }

    /// Records the step that the request now waits for, in case it is interrupted there.
    pub(crate) fn waits_for(&self, waiting: AwaitedStep, since: Instant) {
        self.noted.lock().waiting = Some((waiting, since));
    }

    /// Records that the deadline has passed. Call it before the request's future is dropped.
    pub(crate) fn time_out(&self) {
        self.has_timed_out.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_timed_out(&self) -> bool {
        self.has_timed_out.load(Ordering::Relaxed)
    }

    /// Sets the response status according to the step that was interrupted. Returns `false`, and
    /// does nothing, if a status is already recorded.
    pub(super) fn record_interruption(&self) -> bool {
        let (waiting, since) = self.noted.lock().waiting.unwrap_or((AwaitedStep::Other, self.at));
        let logged = waiting.result_if_interrupted(self.has_timed_out());
        let is_first = self.record_status_if_unset(|| match &logged {
            InterruptionResult::Code(code) => Outcome::of_code(*code),
            InterruptionResult::Status(status) => Outcome::of_status(status, status.code),
        });
        if !is_first {
            return false;
        }
        if let InterruptionResult::Status(status) = logged {
            self.note_response_text(|| json::to_vec(&status).into());
        }
        if let Some(part) = waiting.latency_phase() {
            self.took(part, since.elapsed());
        }
        if waiting == AwaitedStep::Authorization {
            self.annotate(REASON, REASON_OF_FAILURE);
        }
        true
    }

    /// Returns a handle that the registry uses during a write to add webhook and storage latencies
    /// and annotations to this audit context.
    pub(crate) fn context(self: &Arc<Self>) -> Arc<dyn RequestContext> {
        Arc::new(AuditWriteContext(Arc::clone(self)))
    }

    /// Marks the request's last event as emitted.
    pub(super) fn end(&self) {
        self.noted.lock().ended = true;
    }

    /// Whether [`Self::end`] was called.
    pub(super) fn has_ended(&self) -> bool {
        self.noted.lock().ended
    }

    /// Adds the latency annotations if the request was slow.
    pub(super) fn add_latency_annotations(&self) {
        let total = Instant::now().saturating_duration_since(self.at);
        for (key, value) in self.parts.annotations(total) {
            self.annotate(key, value);
        }
    }

    /// Adds `duration` to the time spent in the request phase `part`.
    pub(crate) fn took(&self, part: Part, duration: Duration) {
        self.parts.took(part, duration);
    }

    /// Builds the audit event for `stage`, or returns `None` if the request is not audited or the
    /// policy omits that stage. `at` is the stage's timestamp, and defaults to the time when the
    /// request was received.
    pub(super) fn event(&self, stage: Stage, at: Option<MicroTime>) -> Option<Event> {
        let ImmutableAuditData { plan, facts, .. } = self.begun.get()?;
        if plan.omitted.contains(stage) {
            return None;
        }
        let noted = self.noted.lock();
        Some(Event {
            level: plan.level,
            stage,
            facts: Arc::clone(facts),
            impersonated: noted.impersonated.as_ref().map(|(user, _)| Arc::clone(user)),
            impersonation_constraint: noted.impersonated.as_ref().and_then(|(_, verb)| *verb),
            object_ref: noted.object_ref.clone(),
            outcome: noted.outcome.clone(),
            request_object: noted.request_object.clone(),
            response_object: noted.response_object.clone(),
            omits_managed_fields: plan.omits_managed_fields,
            at: at.unwrap_or(facts.received),
            annotations: noted.annotations.clone(),
        })
    }
}

struct AuditWriteContext(Arc<Notes>);

impl RequestContext for AuditWriteContext {
    fn waited(&self, on: WriteDependency, took: Duration) {
        self.0.parts.waited(on, took);
    }

    fn annotate_content(&self, key: String, value: &dyn Fn() -> String) {
        if self.0.tells(Level::Request) {
            self.0.annotate(key, value());
        }
    }

    fn has_timed_out(&self) -> bool {
        self.0.has_timed_out()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in super::super) fn test_audit_context(level: Level, course: AuditStages) -> Notes {
        let notes = Notes::new(Instant::now());
        let plan = Plan { level, omitted: audit::Stages::default(), omits_managed_fields: false };
        let facts = Facts {
            audit_id: "a".to_owned(),
            request_uri: "/".to_owned(),
            verb: "get".to_owned(),
            user: None,
            source_ips: Vec::new(),
            user_agent: String::new(),
            received: MicroTime::default(),
        };
        notes.begin(plan, course, || (facts, Some(ObjectRef::default())));
        notes
    }

    const USUAL: AuditStages = AuditStages::Usual { streams: false };

    #[test]
    fn annotations_are_filtered_by_audit_level_and_never_overwritten() {
        let notes = test_audit_context(Level::Metadata, USUAL);
        notes.annotate("a", "1");
        notes.annotate("a", "2");
        notes.annotate_from(Level::Request, "b", "1");
        let event = notes.event(Stage::ResponseComplete, None).unwrap();
        assert_eq!(event.annotations, BTreeMap::from([("a".to_owned(), "1".to_owned())]));
        let notes = test_audit_context(Level::Request, USUAL);
        notes.annotate_from(Level::Request, "b", "1");
        let event = notes.event(Stage::ResponseComplete, None).unwrap();
        assert_eq!(event.annotations["b"], "1");
    }

    #[test]
    fn the_body_completes_the_object_ref_and_is_logged_from_level_request() {
        let object = serde_json::json!({ "metadata": { "name": "n", "uid": "u" } });
        for (level, is_logged) in [(Level::Metadata, false), (Level::Request, true)] {
            let notes = test_audit_context(level, USUAL);
            notes.note_object(&object, || object.clone());
            let event = notes.event(Stage::ResponseComplete, None).unwrap();
            let named = event.object_ref.unwrap();
            assert_eq!((named.name.as_str(), named.uid.as_str()), ("n", "u"));
            assert_eq!(event.request_object.is_some(), is_logged);
        }
    }

    #[test]
    fn nothing_is_collected_without_an_audit_log_or_a_matching_rule() {
        for notes in [Notes::new(Instant::now()), test_audit_context(Level::None, USUAL)] {
            notes.annotate("a", "1");
            notes.note_object(&serde_json::json!({}), Value::default);
            assert!(notes.event(Stage::ResponseComplete, None).is_none());
            assert!(notes.noted.lock().annotations.is_empty());
        }
    }
}
