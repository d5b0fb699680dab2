//! The Events that controllers record.

use api::json::Fields;
use serde_json::{Value, json};

use crate::object::{digest, hash, shortened};
use crate::time::{self, Millis};

pub(crate) const SCHEDULED: &str = "Scheduled";
pub(crate) const FAILED_SCHEDULING: &str = "FailedScheduling";
pub(crate) const STARTED: &str = "Started";

const NANOS_PER_MILLI: i64 = 1_000_000;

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
        let suffix = self.suffix(subject.text("uid"), now);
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
        // Load generators measure with this time. Validation then requires the other two fields.
        if *reason == SCHEDULED {
            object.set("eventTime", time::format_micro(now));
            object.set("action", "Binding");
            object.set("reportingInstance", source);
        }
        object
    }

    fn suffix(&self, uid: &str, now: Millis) -> String {
        let Self { reason, message, .. } = self;
        match *reason {
            // kube-burner reads the time from the name, where client-go puts it in nanoseconds.
            STARTED => {
                let of_container = i64::from(hash(message)) % NANOS_PER_MILLI;
                format!("{:x}", now.saturating_mul(NANOS_PER_MILLI).saturating_add(of_container))
            }
            // Attempts that differ only in their numbers of nodes share an Event.
            FAILED_SCHEDULING => {
                let words = message.split([' ', ',', '.']);
                let mut words: Vec<_> =
                    words.filter(|it| !it.starts_with(char::is_numeric)).collect();
                words.sort_unstable();
                digest(&format!("{uid}{reason}{}", words.concat()))
            }
            _ => digest(&format!("{uid}{reason}{message}")),
        }
    }
}
