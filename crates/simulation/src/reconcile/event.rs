//! The Events that controllers record.

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::{digest, shortened};
use crate::time::{self, Millis};

pub(crate) const SCHEDULED: &str = "Scheduled";
pub(crate) const FAILED_SCHEDULING: &str = "FailedScheduling";

/// An Event about the object that is being reconciled.
#[derive(Debug)]
pub struct Event {
    /// Whether its type is `Warning`.
    pub is_warning: bool,
    /// The Event's `reason`, such as `FailedCreate`.
    pub reason: &'static str,
    /// The Event's human-readable `message`.
    pub message: String,
}

impl Event {
    /// Builds the Event's JSON. The name is derived from the content, so a repeated Event gets the
    /// same name and can be merged.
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
    identity(event.member("involvedObject"), event.text("reason"), event.text("message"))
}

fn identity(subject: &Value, reason: &str, message: &str) -> String {
    let uid = subject.text("uid");
    if reason != FAILED_SCHEDULING {
        return format!("{uid}{reason}{message}");
    }
    // Leave out the node counts, so that `FailedScheduling` messages with the same causes are
    // merged.
    let words = message.split([' ', ',', '.']);
    let mut words: Vec<_> = words.filter(|it| !it.starts_with(char::is_numeric)).collect();
    words.sort_unstable();
    format!("{uid}{reason}{}", words.concat())
}
