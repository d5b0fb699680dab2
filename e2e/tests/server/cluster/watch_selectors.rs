//! Concurrent watches each get the event that their own label selector and `Accept` header call
//! for.

use e2e::case::Call;
use serde_json::json;

use crate::support::{CONFIG_MAPS, Requests as _, Running};

/// Each selector, with the colours that it matches.
const SELECTORS: [(&str, &[&str]); 4] = [
    ("colour", &["red", "green", "blue"]),
    ("colour%3Dred", &["red"]),
    ("colour%3Dgreen", &["green"]),
    ("colour,colour!%3Dred", &["green", "blue"]),
];
/// Each `Accept` header, with the kind that it asks for.
const ACCEPT_HEADERS: [(&str, &str); 3] = [
    ("application/json", "ConfigMap"),
    ("application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1", "PartialObjectMetadata"),
    ("application/json;as=Table;g=meta.k8s.io;v=v1", "Table"),
];
/// How often each watch is opened: enough for different watches to share a server thread.
const COPIES: usize = 8;
const ABSENT: &str = "";
/// The successive colours of an object, with every transition between two states. Each watch gets
/// an event from the last transitions, which exposes any extra event that it was sent before.
const STATES: [&str; 16] = [
    ABSENT, "red", "green", "blue", ABSENT, "green", "red", "blue", "green", ABSENT, "blue", "red",
    ABSENT, "red", "green", ABSENT,
];

fn write(server: &Running, name: &str, before: &str, after: &str) {
    let path = format!("{CONFIG_MAPS}/{name}");
    let object = json!({ "metadata": { "name": name, "labels": { "colour": after } } });
    match (before, after) {
        (ABSENT, _) => drop(server.create(CONFIG_MAPS, object)),
        (_, ABSENT) => server.delete_with(&path, "Background"),
        _ => assert_eq!(server.patch(&path, object).0, 200),
    }
}

#[test]
fn each_watch_gets_its_own_event_types_while_objects_move_between_selectors() {
    let server = Running::new();
    let mut watches = Vec::new();
    for (accept, kind) in ACCEPT_HEADERS {
        for (selector, colours) in SELECTORS.into_iter().flat_map(|it| [it; COPIES]) {
            let call = Call::of("GET", format!("{CONFIG_MAPS}?watch=1&labelSelector={selector}"));
            let events = server.events(&call.with_header("Accept", accept));
            watches.push((selector, colours, kind, events));
        }
    }

    for (before, after) in STATES.into_iter().zip(STATES.into_iter().skip(1)) {
        for name in ["a", "b"] {
            write(&server, name, before, after);
            for (selector, colours, kind, events) in &mut watches {
                let (event_type, colour) =
                    match (colours.contains(&before), colours.contains(&after)) {
                        (false, false) => continue,
                        (false, true) => ("ADDED", after),
                        (true, true) => ("MODIFIED", after),
                        (true, false) => ("DELETED", before),
                    };

                let event = events.next().unwrap();
                let object = &event["object"];
                let metadata = &object.pointer("/rows/0/object").unwrap_or(object)["metadata"];
                assert_eq!(
                    json!([event["type"], object["kind"], metadata["name"], metadata["labels"]]),
                    json!([event_type, *kind, name, { "colour": colour }]),
                    "{selector}: from {before:?} to {after:?}"
                );
            }
        }
    }
}
