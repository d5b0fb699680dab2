//! What a run reports besides its writes: its Events, and the facts for the log.

use api::json::Fields;
use serde_json::Value;

use crate::reconcile::event::FAILED_SCHEDULING;
use crate::reconcile::run::Run;
use crate::{Event, Millis, Plan};

/// An Event that is ready to be written to the server.
#[derive(Debug)]
pub struct Recorded {
    /// The Event.
    pub object: Value,
    /// Whether recording this Event again increments its `count`. This is true for Normal events
    /// about writes, and for `FailedScheduling` if the run has written. Other warnings and the
    /// plan's `state_events` are not counted, because later reconciles emit them again.
    pub is_counted: bool,
    /// Whether the message quotes the run's first rejection, which may contain values.
    pub quotes_rejection: bool,
    /// Whether it reports a wait, which the log takes from [`Run::waits`].
    pub is_wait: bool,
}

impl Run {
    /// Whether events are left out that `--simulate-pod-events` would record.
    #[must_use]
    pub fn omits_events(&self) -> bool {
        self.plan.omits_events
    }

    /// The kind and the name of each missing Secret, ConfigMap or key that this run has started a
    /// container without, because an account might have written it.
    pub fn excused_config(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let excused = self.plan.excused_config.iter().filter(|_| self.has_written);
        excused.map(|(kind, name)| (kind.name(), name.as_str()))
    }

    /// What the pod waits for, worded for the log. Every run lists all, even if it records none.
    #[must_use]
    pub fn waits(&self) -> &[Event] {
        &self.plan.waits
    }

    /// Returns an upper bound on the number of events that this run records, including a possible
    /// warning about a rejected write.
    #[must_use]
    pub fn events_max(&self) -> usize {
        let of_writes = self.steps.iter().filter(|step| step.write.event.is_some()).count();
        self.plan.state_events.len()
            + self.events.len()
            + of_writes
            + self.plan.success_events.len()
            + 1
    }

    /// The events to record after the writes.
    pub fn take_events(&mut self, now: Millis) -> Vec<Recorded> {
        let Self { plan: Plan { state_events, source, subject, .. }, events, host, .. } = self;
        let rejection_event = self.rejection_event.map(|index| state_events.len() + index);
        let state_events = state_events.drain(..).map(|event| (false, event));
        let events = events.drain(..).map(|event| {
            let is_new_attempt = event.reason == FAILED_SCHEDULING && self.has_written;
            (!event.is_warning || is_new_attempt, event)
        });
        let source = source.as_deref().unwrap_or(self.source);
        let each = state_events.chain(events).enumerate().map(|(index, (is_counted, event))| {
            let mut object = event.object(subject, source, now);
            if let Some(host) = host.as_deref() {
                object["source"].set("host", host);
                object.set("reportingInstance", host);
            }
            let quotes_rejection = rejection_event == Some(index);
            Recorded { object, is_counted, quotes_rejection, is_wait: event.is_wait }
        });
        each.collect()
    }
}
