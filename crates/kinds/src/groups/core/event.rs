//! Validation and Table columns of Events, in the core group and in `events.k8s.io`.

use api::json::Fields;
use api::time::Timestamp;
use serde_json::{Value, json};
use validation::field::{Error, Path};

use crate::common::Errors;
use crate::common::checks;
use crate::common::fields::{elapsed, integer, name, present, string, string_or, text, time};
use crate::groups::events;
use crate::kind::{Column, Kind, Names, Table};
use crate::traits::Traits;

pub(crate) const KINDS: &[Kind] = &[Kind::new("", "Event", "events")
    .table(&CORE)
    .selectable(CORE_EVENT_FIELDS)
    .rules(validate_core_event)
    .names(Names::Anything)
    .traits(Traits { allows_create_on_update: true, ignores_propagation: true, ..Traits::PLAIN })
    .lenient_generate_name()];

const CORE_EVENT_FIELDS: &[&str] = &[
    "involvedObject.apiVersion",
    "involvedObject.fieldPath",
    "involvedObject.kind",
    "involvedObject.name",
    "involvedObject.namespace",
    "involvedObject.resourceVersion",
    "involvedObject.uid",
    "reason",
    "reportingComponent",
    "source",
    "type",
];

const WORD_CHARACTERS_MAX: usize = 128;
const NOTE_CHARACTERS_MAX: usize = 1024;

/// Validates a core Event on create and update. Upstream: `legacyValidateEvent`.
fn validate_core_event(errors: &mut Errors, event: &Value) {
    let namespace = event.member("metadata").text("namespace");
    let about = event.member("involvedObject").text("namespace");
    let fits = match (event.has("eventTime"), about) {
        (true, "") => matches!(namespace, "default" | "kube-system"),
        (true, _) => true,
        (false, "") => namespace == "default",
        (false, _) => namespace == about,
    };
    if !fits {
        let path = Path::new("involvedObject").child("namespace");
        errors.push(Error::invalid(&path, about, "does not match event.namespace"));
    }
    if event.has("eventTime") {
        validate_reporting_fields(errors, event);
    }
}

/// Validates a new `events.k8s.io` Event. Upstream: `ValidateEventCreate`.
pub(crate) fn validate_event(errors: &mut Errors, event: &Value) {
    let event = &to_core(event);
    let root = Path::default();
    validate_core_event(errors, event);
    validate_series(errors, event);
    checks::required(errors, event, &root, "eventTime");
    let kind = event.text("type");
    if !matches!(kind, "Normal" | "Warning") {
        errors.push(Error::invalid(&root.child("type"), "", format!("has invalid value: {kind}")));
    }
    for field in ["firstTimestamp", "lastTimestamp", "count", "source"] {
        if !event.is_blank(field) {
            errors.push(Error::invalid(&root.child(field), "", "needs to be unset"));
        }
    }
}

/// Only the metadata and `series` are mutable in an `events.k8s.io` Event.
/// Upstream: `ValidateEventUpdate`.
pub(crate) fn validate_event_update(errors: &mut Errors, event: &Value, old: &Value) {
    let event = &to_core(event);
    let old = &to_core(old);
    validate_core_event(errors, event);
    if event.member("series") != old.member("series") {
        validate_series(errors, event);
    }

    for (field, unset) in [
        ("involvedObject", json!({})),
        ("reason", json!("")),
        ("message", json!("")),
        ("source", json!({})),
        ("firstTimestamp", Value::Null),
        ("lastTimestamp", Value::Null),
        ("count", json!(0)),
        ("type", json!("")),
        ("eventTime", Value::Null),
        ("action", json!("")),
        ("related", Value::Null),
        ("reportingComponent", json!("")),
        ("reportingInstance", json!("")),
    ] {
        let [now, before] =
            [event, old].map(|each| if each.has(field) { each.member(field) } else { &unset });
        if now != before {
            let type_name = if field == "source" { "EventSource" } else { "ObjectReference" };
            let path = Path::new(if field == "reportingComponent" {
                "reportingController"
            } else {
                field
            });
            let shown = checks::shown_as(errors.release(), type_name, now);
            errors.push(Error::invalid(&path, shown, checks::IMMUTABLE));
        }
    }
}

fn to_core(event: &Value) -> Value {
    let mut event = event.clone();
    events::to_hub(&mut event);
    event
}

fn validate_series(errors: &mut Errors, event: &Value) {
    let series = event.member("series");
    let path = Path::new("series");
    if series.is_null() {
        return;
    }
    if series.int("count") < Some(2) {
        errors.push(Error::invalid(&path.child("count"), "", "should be at least 2"));
    }
    checks::required(errors, series, &path, "lastObservedTime");
}

/// The extra checks for an Event that sets `eventTime`.
fn validate_reporting_fields(errors: &mut Errors, event: &Value) {
    let is_core = event.text("apiVersion") == "v1";
    let path = Path::new(if is_core { "reportingComponent" } else { "reportingController" });
    let controller = event.text("reportingComponent");
    if controller.is_empty() {
        errors.push(Error::required(&path, ""));
    }
    checks::qualified_name(errors, &path, controller);
    for field in ["reportingInstance", "action", "reason"] {
        checks::required(errors, event, &Path::default(), field);
        validate_max_length(errors, event, field, WORD_CHARACTERS_MAX);
    }
    validate_max_length(errors, event, "message", NOTE_CHARACTERS_MAX);
}

fn validate_max_length(errors: &mut Errors, event: &Value, field: &str, max: usize) {
    if event.text(field).len() > max {
        let detail = format!("can have at most {max} characters");
        errors.push(Error::invalid(&Path::new(field), "", detail));
    }
}

const COLUMNS: &[Column] = &[
    Column::text("Last Seen", "The time since what the event reports last happened."),
    Column::text("Type", "Whether the event is Normal, or a Warning that things go wrong."),
    Column::text("Reason", "Why the event came about, in a word for programs."),
    Column::text("Object", "The object that this event is about."),
    Column::text("Subobject", "Which part of the object the event is about.").wide(),
    Column::text("Source", "The component that reports the event, and where it runs.").wide(),
    Column::text("Message", "What happened, in a sentence meant for people to read."),
    Column::text("First Seen", "The time since what the event reports first happened.").wide(),
    Column::text("Count", "How many times what the event reports has happened.").wide(),
    Column::NAME.wide(),
];

static CORE: Table = Table::new(COLUMNS, |object, now| {
    FieldPaths {
        object: "/involvedObject",
        source: "/source",
        controller: "/reportingComponent",
        message: "/message",
        first_seen: "/firstTimestamp",
        last_seen: "/lastTimestamp",
        count: "/count",
    }
    .cells(object, now)
});

pub(crate) static EVENTS: Table = Table::new(COLUMNS, |object, now| {
    FieldPaths {
        object: "/regarding",
        source: "/deprecatedSource",
        controller: "/reportingController",
        message: "/note",
        first_seen: "/deprecatedFirstTimestamp",
        last_seen: "/deprecatedLastTimestamp",
        count: "/deprecatedCount",
    }
    .cells(object, now)
});

/// JSON pointers to the fields whose names differ between the two Event APIs.
struct FieldPaths {
    object: &'static str,
    source: &'static str,
    controller: &'static str,
    message: &'static str,
    first_seen: &'static str,
    last_seen: &'static str,
    count: &'static str,
}

impl FieldPaths {
    fn cells(&self, event: &Value, now: Timestamp) -> Vec<Value> {
        let first_seen = time(event, self.first_seen).or_else(|| time(event, "/eventTime"));
        let (last_seen, count) = match present(event, "/series") {
            Some(series) => (time(series, "/lastObservedTime"), integer(series, "/count")),
            // `events.k8s.io` leaves the count of a single occurrence unset; it is shown as 1.
            None => (time(event, self.last_seen).or(first_seen), self.count(event)),
        };
        vec![
            elapsed(last_seen, now).into(),
            text(event, "/type"),
            text(event, "/reason"),
            self.target(event).into(),
            text(event, &format!("{}/fieldPath", self.object)),
            self.reporter(event).into(),
            string(event, self.message).trim().into(),
            elapsed(first_seen, now).into(),
            count.into(),
            name(event),
        ]
    }

    fn count(&self, event: &Value) -> i64 {
        match integer(event, self.count) {
            0 => 1,
            count => count,
        }
    }

    fn target(&self, event: &Value) -> String {
        let kind = string(event, &format!("{}/kind", self.object)).to_lowercase();
        match string(event, &format!("{}/name", self.object)) {
            "" => kind,
            name => format!("{kind}/{name}"),
        }
    }

    fn reporter(&self, event: &Value) -> String {
        let controller = string(event, self.controller);
        let component = string_or(event, &format!("{}/component", self.source), controller);
        let instance = string(event, "/reportingInstance");
        match string_or(event, &format!("{}/host", self.source), instance) {
            "" => component.to_owned(),
            host => format!("{component}, {host}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::{cells, messages_of, some_cells};

    #[test]
    fn namespace_must_match_the_involved_object() {
        let event = |about: &str| json!({"metadata": {"namespace": "default"}, "involvedObject": {"namespace": about}});
        assert!(messages_of(validate_core_event, &event("default")).is_empty());
        assert!(messages_of(validate_core_event, &event("")).is_empty());
        assert_eq!(
            messages_of(validate_core_event, &event("other")),
            ["involvedObject.namespace: Invalid value: \"other\": does not match event.namespace"]
        );
    }

    #[test]
    fn event_time_requires_reporting_fields() {
        let mut event = json!({"metadata": {"namespace": "default"}, "note": "n".repeat(1025),
            "reportingController": "c"});
        assert_eq!(
            messages_of(validate_event, &event),
            ["eventTime: Required value", "type: Invalid value: \"\": has invalid value: "]
        );
        event["eventTime"] = "2024-01-01T00:00:00.000000Z".into();
        assert_eq!(
            messages_of(validate_event, &event),
            [
                "reportingInstance: Required value",
                "action: Required value",
                "reason: Required value",
                "message: Invalid value: \"\": can have at most 1024 characters",
                "type: Invalid value: \"\": has invalid value: ",
            ]
        );
    }

    #[test]
    fn an_event_of_the_older_api_shows_its_times_and_count() {
        let object = json!({
            "metadata": {"name": "e"}, "type": "Warning", "reason": "BackOff",
            "involvedObject": {
                "kind": "Pod", "name": "p", "namespace": "ns",
                "fieldPath": "spec.containers{c}",
            },
            "source": {"component": "kubelet", "host": "n1"},
            "message": " restarting \n",
            "firstTimestamp": "2026-11-30T11:00:00Z", "lastTimestamp": "2026-11-30T11:59:00Z",
            "count": 7,
        });

        assert_eq!(
            cells(&CORE, &object),
            json!([
                "60s",
                "Warning",
                "BackOff",
                "pod/p",
                "spec.containers{c}",
                "kubelet, n1",
                "restarting",
                "60m",
                7,
                "e"
            ])
        );
    }

    #[test]
    fn series_sets_last_seen_and_count() {
        let object = json!({
            "metadata": {"name": "e"}, "type": "Normal", "reason": "R", "note": "n",
            "regarding": {"kind": "Node"}, "reportingController": "example.com/c",
            "eventTime": "2026-11-30T11:00:00.000000Z",
            "series": {"count": 3, "lastObservedTime": "2026-11-30T11:50:00.500000Z"},
            "deprecatedCount": 9, "deprecatedLastTimestamp": "2026-11-30T10:00:00Z",
        });
        assert_eq!(
            cells(&EVENTS, &object),
            json!(["10m", "Normal", "R", "node", "", "example.com/c", "n", "60m", 3, "e"])
        );
    }

    #[test]
    fn deprecated_fields_are_shown_without_a_series() {
        let object = json!({
            "deprecatedSource": {"component": "kubelet", "host": "n1"}, "deprecatedCount": 9,
            "deprecatedFirstTimestamp": "2026-11-30T11:00:00Z",
            "deprecatedLastTimestamp": "2026-11-30T11:50:00Z",
        });
        assert_eq!(
            some_cells(&EVENTS, &object, &["Last Seen", "First Seen", "Source", "Count"]),
            json!(["10m", "60m", "kubelet, n1", 9])
        );
    }

    #[test]
    fn an_event_that_happened_once_was_last_seen_when_first_seen() {
        let object = json!({
            "eventTime": "2026-11-30T11:00:00.000000Z", "firstTimestamp": null,
            "source": {}, "reportingComponent": "example.com/c", "reportingInstance": "i",
        });
        assert_eq!(
            some_cells(&CORE, &object, &["Last Seen", "First Seen", "Source", "Count"]),
            json!(["60m", "60m", "example.com/c, i", 1])
        );
    }
}
