//! Events. The rules are about the core group's form, in which all are stored; `events.k8s.io` has
//! more of them.

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Error, ErrorList, Path};

use super::checks;
use crate::convert;

const WORD_CHARACTERS_MAX: usize = 128;
const NOTE_CHARACTERS_MAX: usize = 1024;

/// The rules of an Event of the core group, new or changed.
pub(crate) fn create_core(event: &Value, errors: &mut ErrorList) {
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
        says_who(errors, event);
    }
}

/// The rules of a new Event of `events.k8s.io`.
pub(crate) fn create(event: &Value, errors: &mut ErrorList) {
    let (event, root) = (&stored(event), Path::default());
    create_core(event, errors);
    validate_series(errors, event);
    checks::required(errors, event, &root, "eventTime");
    let kind = event.text("type");
    if !matches!(kind, "Normal" | "Warning") {
        errors.push(Error::invalid(&root.child("type"), "", format!("has invalid value: {kind}")));
    }
    for member in ["firstTimestamp", "lastTimestamp", "count", "source"] {
        if !event.is_blank(member) {
            errors.push(Error::invalid(&root.child(member), "", "needs to be unset"));
        }
    }
}

/// The rules of a changed Event of `events.k8s.io`: only its series goes on.
pub(crate) fn update(event: &Value, old: &Value, errors: &mut ErrorList) {
    let (event, old) = (&stored(event), &stored(old));
    create_core(event, errors);
    if event.member("series") != old.member("series") {
        validate_series(errors, event);
    }
    for (member, unset) in [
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
            [event, old].map(|each| if each.has(member) { each.member(member) } else { &unset });
        if now != before {
            let type_name = if member == "source" { "EventSource" } else { "ObjectReference" };
            let path = Path::new(if member == "reportingComponent" {
                "reportingController"
            } else {
                member
            });
            errors.push(Error::invalid(&path, checks::shown_as(type_name, now), checks::IMMUTABLE));
        }
    }
}

fn stored(event: &Value) -> Value {
    let mut event = event.clone();
    convert::events::to_hub(&mut event);
    event
}

fn validate_series(errors: &mut ErrorList, event: &Value) {
    let (series, path) = (event.member("series"), Path::new("series"));
    if series.is_null() {
        return;
    }
    if series.int("count") < Some(2) {
        errors.push(Error::invalid(&path.child("count"), "", "should be at least 2"));
    }
    checks::required(errors, series, &path, "lastObservedTime");
}

/// An event that has a time says who saw what.
fn says_who(errors: &mut ErrorList, event: &Value) {
    let is_core = event.text("apiVersion") == "v1";
    let path = Path::new(if is_core { "reportingComponent" } else { "reportingController" });
    let controller = event.text("reportingComponent");
    if controller.is_empty() {
        errors.push(Error::required(&path, ""));
    }
    checks::qualified_name(errors, &path, controller);
    for member in ["reportingInstance", "action", "reason"] {
        checks::required(errors, event, &Path::default(), member);
        at_most(errors, event, member, WORD_CHARACTERS_MAX);
    }
    at_most(errors, event, "message", NOTE_CHARACTERS_MAX);
}

fn at_most(errors: &mut ErrorList, event: &Value, member: &str, max: usize) {
    if event.text(member).len() > max {
        let detail = format!("can have at most {max} characters");
        errors.push(Error::invalid(&Path::new(member), "", detail));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn texts(check: fn(&Value, &mut ErrorList), event: &Value) -> Vec<String> {
        let mut errors = ErrorList::default();
        check(event, &mut errors);
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn an_event_stands_with_what_it_is_about() {
        let event = |about: &str| json!({"metadata": {"namespace": "default"}, "involvedObject": {"namespace": about}});
        assert!(texts(create_core, &event("default")).is_empty());
        assert!(texts(create_core, &event("")).is_empty());
        assert_eq!(
            texts(create_core, &event("other")),
            ["involvedObject.namespace: Invalid value: \"other\": does not match event.namespace"]
        );
    }

    #[test]
    fn an_event_says_who_saw_what() {
        let mut event = json!({"metadata": {"namespace": "default"}, "note": "n".repeat(1025),
            "reportingController": "c"});
        assert_eq!(
            texts(create, &event),
            ["eventTime: Required value", "type: Invalid value: \"\": has invalid value: "]
        );
        event["eventTime"] = "2024-01-01T00:00:00.000000Z".into();
        assert_eq!(
            texts(create, &event),
            [
                "reportingInstance: Required value",
                "action: Required value",
                "reason: Required value",
                "message: Invalid value: \"\": can have at most 1024 characters",
                "type: Invalid value: \"\": has invalid value: ",
            ]
        );
    }
}
