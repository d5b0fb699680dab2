//! Emits the audit events of a request's stages.

use std::sync::Arc;

use audit::Stage;

use super::Audit;
use super::ending::Ending;
use super::notes::{AuditStages, Notes};

/// Emits a request's events. Dropping it emits the final event, so a request whose client has
/// disconnected is logged too.
pub(crate) struct Trail {
    audit: Arc<Audit>,
    notes: Arc<Notes>,
}

/// The state of a [`Trail`] once the response headers are ready.
pub(crate) enum Next {
    /// All events are emitted.
    Ended,
    /// The final event is still to come. Call [`Trail::complete`] before the response ends.
    Sends(Trail),
    /// The response streams. Drop the trail when its body ends, to emit the final event.
    Streams(Trail),
}

impl Trail {
    /// Creates the audit trail for a new request. Returns `None` if auditing is disabled.
    #[must_use]
    pub(crate) fn begin(audit: Option<&Arc<Audit>>, notes: &Arc<Notes>) -> Option<Self> {
        audit.map(|audit| Self { audit: Arc::clone(audit), notes: Arc::clone(notes) })
    }

    /// Records a response with this HTTP status code, and emits the event that is due before its
    /// body, if there is one.
    pub(crate) async fn answered(self, answer: Ending, code: u16) -> Next {
        let Some(begun) = self.notes.begun() else { return Next::Ended };
        let course = begun.course;
        if self.notes.has_timed_out() {
            self.notes.record_interruption();
        }
        self.notes.record_status_if_unset(|| answer.outcome(code));
        if let Ending::Given { object: Some(object), .. } = &answer {
            self.notes.note_response_text(|| object.clone());
        }
        match (answer, course) {
            (Ending::Panicked(_), _) => self.emit_last(Stage::Panic).await,
            (_, AuditStages::Refused) => self.emit_last(Stage::ResponseStarted).await,
            (_, AuditStages::Usual { streams: false }) => return Next::Sends(self),
            (_, AuditStages::Usual { streams: true }) => {
                self.emit(Stage::ResponseStarted).await;
                return Next::Streams(self);
            }
        }
        Next::Ended
    }

    /// Emits the final event of an ordinary request.
    pub(crate) async fn complete(self) {
        self.notes.add_latency_annotations();
        self.emit_last(Stage::ResponseComplete).await;
    }

    async fn emit(&self, stage: Stage) {
        if let Some(event) = self.notes.event(stage, Some(self.audit.now())) {
            self.audit.metrics.event();
            let _emitted = self.audit.sink.emit(event).await;
        }
    }

    /// Emits the final event. Once the event is queued, it is written even if this future is
    /// dropped.
    async fn emit_last(&self, stage: Stage) {
        let written = match self.notes.event(stage, Some(self.audit.now())) {
            Some(event) => {
                // Update the metric only after the event is queued. If this future is cancelled
                // earlier, `drop` emits the event instead.
                let written = self.audit.sink.put(event).await;
                self.audit.metrics.event();
                Some(written)
            }
            None => None,
        };
        self.notes.end();
        if let Some(written) = written {
            written.await;
        }
    }
}

impl std::fmt::Debug for Trail {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Trail")
    }
}

impl Drop for Trail {
    fn drop(&mut self) {
        let Some(begun) = self.notes.begun() else { return };
        if self.notes.has_ended() {
            return;
        }
        let nobody_answered = self.notes.record_interruption();
        self.notes.add_latency_annotations();
        let streams = begun.course == AuditStages::Usual { streams: true };
        let stages: &[Stage] = match (streams && nobody_answered, begun.course) {
            (true, _) => &[Stage::ResponseStarted, Stage::ResponseComplete],
            (false, AuditStages::Refused) => &[Stage::ResponseStarted],
            (false, AuditStages::Usual { .. }) => &[Stage::ResponseComplete],
        };
        let events =
            stages.iter().filter_map(|stage| self.notes.event(*stage, Some(self.audit.now())));
        self.audit.sink.emit_without_waiting(events.inspect(|_| self.audit.metrics.event()));
        self.notes.end();
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use api::time::SystemClock;
    use audit::{Level, policy::PolicyDocument};
    use parking_lot::Mutex;
    use serde_json::{Value, json};

    use super::super::destination::AuditOutput;
    use super::super::log_sink;
    use super::super::notes::tests::test_audit_context;
    use super::super::sink::AuditSinks;
    use super::*;
    use crate::telemetry::metrics::AuditMetrics;

    struct CapturedEvents(Arc<Mutex<Vec<Value>>>);

    impl AuditOutput for CapturedEvents {
        fn write(&mut self, line: &str) -> io::Result<()> {
            self.0.lock().push(serde_json::from_str(line)?);
            Ok(())
        }
    }

    struct TestLog {
        audit: Arc<Audit>,
        lines: Arc<Mutex<Vec<Value>>>,
    }

    fn log() -> TestLog {
        let lines = Arc::new(Mutex::default());
        let document = json!({ "rules": [{ "level": "Metadata" }] });
        let document: PolicyDocument = serde_json::from_value(document).unwrap();
        let metrics = AuditMetrics::for_tests();
        let output = CapturedEvents(Arc::clone(&lines));
        let audit = Audit {
            policy: document.check().unwrap(),
            sink: AuditSinks(vec![log_sink(
                &super::super::stdout_log_flags(),
                Box::new(output),
                &metrics,
            )]),
            metrics,
            clock: Arc::new(SystemClock),
        };
        TestLog { audit: Arc::new(audit), lines }
    }

    impl TestLog {
        fn trail(&self, course: AuditStages) -> Trail {
            let notes = Arc::new(test_audit_context(Level::Metadata, course));
            Trail::begin(Some(&self.audit), &notes).unwrap()
        }

        /// The logged stages, and the last `responseStatus`.
        async fn logged(&self) -> (Vec<String>, Value) {
            self.audit.close().await;
            let lines = self.lines.lock();
            let stages = lines.iter().map(|line| line["stage"].as_str().unwrap().to_owned());
            let last = lines.last().map(|line| line["responseStatus"].clone());
            (stages.collect(), last.unwrap_or_default())
        }
    }

    const USUAL: AuditStages = AuditStages::Usual { streams: false };
    const STREAMS: AuditStages = AuditStages::Usual { streams: true };
    const GIVEN: Ending = Ending::Given { status: None, object: None };

    #[tokio::test]
    async fn a_response_emits_the_final_event_of_an_ordinary_request() {
        let log = log();
        let Next::Sends(trail) = log.trail(USUAL).answered(GIVEN, 201).await else { panic!() };
        trail.complete().await;
        assert_eq!(log.lines.lock().len(), 1);
        let (stages, status) = log.logged().await;
        assert_eq!(stages, ["ResponseComplete"]);
        assert_eq!(status, json!({ "metadata": {}, "code": 201 }));
    }

    #[tokio::test]
    async fn a_streamed_response_emits_its_final_event_when_the_body_ends() {
        let log = log();
        let Next::Streams(trail) = log.trail(STREAMS).answered(GIVEN, 200).await else { panic!() };
        assert_eq!(log.lines.lock().len(), 1);
        drop(trail);
        let (stages, status) = log.logged().await;
        assert_eq!(stages, ["ResponseStarted", "ResponseComplete"]);
        assert_eq!(status, json!({ "metadata": {}, "code": 200 }));
    }

    #[tokio::test]
    async fn a_request_rejected_before_its_user_is_known_has_one_event() {
        let log = log();
        log.trail(AuditStages::Refused).answered(GIVEN, 401).await;
        assert_eq!(log.logged().await.0, ["ResponseStarted"]);
    }

    #[tokio::test]
    async fn a_panic_is_logged_with_the_panic_stage() {
        let log = log();
        let panicked = Ending::of_panic(&*(Box::new("oops") as Box<dyn std::any::Any + Send>));
        log.trail(USUAL).answered(panicked, 500).await;
        let (stages, status) = log.logged().await;
        assert_eq!(stages, ["Panic"]);
        assert_eq!(
            status,
            json!({
                "metadata": {}, "status": "Failure", "message": "APIServer panic'd: oops",
                "reason": "InternalError", "code": 500,
            })
        );
    }

    #[tokio::test]
    async fn an_abandoned_request_gets_its_final_event() {
        for (course, logged) in [
            (USUAL, &["ResponseComplete"][..]),
            (STREAMS, &["ResponseStarted", "ResponseComplete"]),
            (AuditStages::Refused, &["ResponseStarted"]),
        ] {
            let log = log();
            drop(log.trail(course));
            let (stages, status) = log.logged().await;
            assert_eq!(stages, logged);
            let message =
                "Timeout: request did not complete within requested timeout - context canceled";
            assert_eq!((&status["code"], &status["message"]), (&json!(504), &json!(message)));
        }
    }

    #[test]
    fn without_an_audit_log_there_is_no_trail() {
        let notes = Arc::new(test_audit_context(Level::Metadata, USUAL));
        assert!(Trail::begin(None, &notes).is_none());
    }
}
