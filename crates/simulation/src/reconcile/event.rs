//! The Events that controllers record.

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::{digest, shortened};
use crate::time::{self, Millis};

pub(crate) const SCHEDULED: &str = "Scheduled";
pub(crate) const FAILED_SCHEDULING: &str = "FailedScheduling";
pub(crate) const NOT_SIMULATED: &str = "NotSimulated";

pub(crate) fn not_simulated_message(setting: &str) -> String {
    format!("{setting} is not simulated and has no effect")
}

/// An Event about the object that is being reconciled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// Whether its type is `Warning`.
    pub is_warning: bool,
    /// The Event's `reason`, such as `FailedCreate`.
    pub reason: &'static str,
    /// The Event's human-readable `message`.
    pub message: String,
    /// The `fieldPath` of the container that the Event is about, such as `spec.containers{web}`.
    pub field_path: Option<String>,
    /// Whether it reports a pod's wait. The log takes those from the plan's `waits` instead.
    pub(crate) is_wait: bool,
}

impl Event {
    pub(crate) fn normal(reason: &'static str, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { is_warning: false, reason, message, field_path: None, is_wait: false }
    }

    pub(crate) fn warning(reason: &'static str, message: impl Into<String>) -> Self {
        Self { is_warning: true, ..Self::normal(reason, message) }
    }

    /// The key by which this Event about `subject` is merged with its repetitions.
    #[must_use]
    pub fn identity(&self, subject: &Value) -> String {
        let field_path = self.field_path.as_deref().unwrap_or_default();
        identity(subject.text("uid"), field_path, self.reason, &self.message)
    }

    /// Builds the Event's JSON. The name is derived from the content, so a repeated Event gets the
    /// same name and can be merged.
    #[must_use]
    pub fn object(&self, subject: &Value, source: &str, now: Millis) -> Value {
        let Self { is_warning, reason, message, field_path, .. } = self;
        let suffix = digest(&self.identity(subject));
        let name = format!("{}.{suffix}", shortened(subject.text("name"), 200));
        let namespace =
            if subject.is_blank("namespace") { "default" } else { subject.text("namespace") };
        let mut object = json!({
            "metadata": { "namespace": namespace, "name": name },
            "involvedObject": subject, "reason": reason, "message": message,
            "type": if *is_warning { "Warning" } else { "Normal" },
            "source": { "component": source }, "reportingComponent": source,
            "firstTimestamp": time::format(now), "lastTimestamp": time::format(now), "count": 1,
        });
        if let Some(field_path) = field_path {
            object["involvedObject"].set("fieldPath", field_path.as_str());
        }
        // Set `eventTime`, because load generators use it to measure scheduling latency. An Event
        // with `eventTime` is valid only if it also has `action` and `reportingInstance`.
        if *reason == SCHEDULED {
            object.set("eventTime", time::format_micro(now));
            object.set("action", "Binding");
            object.set("reportingInstance", source);
        }
        object
    }
}

/// The key by which repeated Events are merged.
#[must_use]
pub fn event_identity(event: &Value) -> String {
    let [uid, field_path] = ["uid", "fieldPath"].map(|it| event.member("involvedObject").text(it));
    identity(uid, field_path, event.text("reason"), event.text("message"))
}

fn identity(uid: &str, field_path: &str, reason: &str, message: &str) -> String {
    if reason != FAILED_SCHEDULING {
        return format!("{uid}{field_path}{reason}{message}");
    }
    // Leave out the node counts, so that `FailedScheduling` messages with the same causes are
    // merged.
    let words = message.split([' ', ',', '.']);
    let mut words: Vec<_> = words.filter(|it| !it.starts_with(char::is_numeric)).collect();
    words.sort_unstable();
    format!("{uid}{reason}{}", words.concat())
}
