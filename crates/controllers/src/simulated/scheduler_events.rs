//! The scheduler's Events, which kube-scheduler writes through `events.k8s.io` if that is served.

use std::sync::Arc;

use api::json::Fields as _;
use registry::internal::is_disabled;
use registry::resources::Resource;
use serde_json::{Value, json};

use crate::Client;

const GROUP: &str = "events.k8s.io";
const NOTE_BYTES_MAX: usize = 1024;
const ELLIPSIS: &str = " ...";

fn action(core: &Value) -> Option<&'static str> {
    match core.text("reason") {
        "Scheduled" => Some("Binding"),
        "FailedScheduling" => Some("Scheduling"),
        _ => None,
    }
}

/// The resource through which to write an Event; `None` for that of the core group.
pub(super) fn resource_for(client: &Client, core: &Value) -> Option<Arc<Resource>> {
    action(core)?;
    let served = client.served();
    let resource = served.resources.find(GROUP, "v1", "events")?;
    (resource.is_typed() && !is_disabled(&served.resources, GROUP, "events"))
        .then(|| Arc::clone(resource))
}

/// An Event of the core group as kube-scheduler would send it.
pub(super) fn converted(core: &Value) -> Value {
    // A shortened pod name can end in a dash, which only the core group accepts.
    let name = core["metadata"].text("name").replace("-.", "0.");
    let mut note = core.text("message").to_owned();
    if note.len() > NOTE_BYTES_MAX {
        note.truncate(note.floor_char_boundary(NOTE_BYTES_MAX - ELLIPSIS.len()));
        note.push_str(ELLIPSIS);
    }
    let whole_seconds = core.text("lastTimestamp").replace('Z', ".000000Z");
    json!({
        "metadata": { "namespace": core["metadata"]["namespace"], "name": name },
        "eventTime": core["eventTime"].as_str().unwrap_or(&whole_seconds),
        "reportingController": core["reportingComponent"],
        "reportingInstance": core["reportingComponent"],
        "action": action(core), "reason": core["reason"], "regarding": core["involvedObject"],
        "note": note, "type": core["type"],
    })
}

/// A stored Event after one more attempt, which is [`converted`].
pub(super) fn with_attempt(stored: &Value, attempt: &Value) -> Value {
    let count = stored["series"].int("count").unwrap_or(1).min(i64::from(i32::MAX) - 1) + 1;
    let mut object = stored.clone();
    object.set("message", attempt["note"].clone());
    object.set("series", json!({ "count": count, "lastObservedTime": attempt["eventTime"] }));
    object
}
