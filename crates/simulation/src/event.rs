//! The Events that controllers record.

use api::json::Fields;
use serde_json::{Value, json};

use crate::object::{digest, shortened};
use crate::time::{self, Millis};

pub(crate) const SCHEDULED: &str = "Scheduled";
pub(crate) const FAILED_SCHEDULING: &str = "FailedScheduling";

/// An Event about a plan's object.
#[derive(Debug)]
pub struct Event {
    /// Whether its type is `Warning`.
    pub is_warning: bool,
    /// Its reason.
    pub reason: &'static str,
    /// Its message.
    pub message: String,
}

impl Event {
    /// The Event object. Its name follows from its content, so that a repetition is found.
    #[must_use]
    pub fn object(&self, subject: &Value, source: &str, now: Millis) -> Value {
        let Self { is_warning, reason, message } = self;
        let suffix = digest(&identity(subject, reason, message));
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
        // Load generators measure latency with `eventTime`. Validation then requires the other two
        // fields.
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
    identity(event.member("involvedObject"), event.text("reason"), event.text("message"))
}

fn identity(subject: &Value, reason: &str, message: &str) -> String {
    let uid = subject.text("uid");
    if reason != FAILED_SCHEDULING {
        return format!("{uid}{reason}{message}");
    }
    // Attempts that differ only in their numbers of nodes share an Event.
    let words = message.split([' ', ',', '.']);
    let mut words: Vec<_> = words.filter(|it| !it.starts_with(char::is_numeric)).collect();
    words.sort_unstable();
    format!("{uid}{reason}{}", words.concat())
}
