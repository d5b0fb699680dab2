//! A watch sends each change after its starting point once, and none from before.

use std::io::{BufRead as _, BufReader};

use e2e::case::Call;
use e2e::http::Timeouts;
use serde_json::{Value, json};

use crate::support::{Requests as _, Running, SECRETS, named};

const WITH_STATE: &str = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan";
const WITHOUT_STATE: &str = "sendInitialEvents=false&resourceVersionMatch=NotOlderThan";

fn revision_of(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

#[test]
fn a_watch_sends_exactly_the_changes_after_its_start() {
    let server = Running::new();
    let path = format!("{SECRETS}/a");
    let change = |number: u32| {
        let patch = json!({ "stringData": { "a": number.to_string() } });
        revision_of(&server.call_ok("PATCH", &path, patch))
    };
    let past = revision_of(&server.create(SECRETS, named("a")));
    let mut changes = vec![change(0), change(1)];
    let present = changes[1];
    let future = present + 10;

    // A query, whether the existing object comes first, and the revision after which changes follow.
    let rows = [
        (String::new(), true, present),
        ("resourceVersion=0".to_owned(), true, present),
        (format!("resourceVersion={past}"), false, past),
        (format!("resourceVersion={present}"), false, present),
        (format!("resourceVersion={future}"), false, future),
        (WITH_STATE.to_owned(), true, present),
        (format!("{WITH_STATE}&resourceVersion={past}"), true, present),
        (WITHOUT_STATE.to_owned(), false, present),
        (format!("{WITHOUT_STATE}&resourceVersion={past}"), false, past),
        (format!("{WITHOUT_STATE}&resourceVersion={future}"), false, future),
    ];
    let watches = rows.each_ref().map(|(query, ..)| {
        let call = Call::of("GET", format!("{SECRETS}?watch=1&{query}"));
        let (head, body) = server.target().open(&call, Timeouts::of_seconds(60)).unwrap();
        assert_eq!(head.status, 200, "{query}");
        BufReader::new(body)
    });
    changes.extend((2..15).map(change));
    assert_eq!(server.delete(&path).0, 200);

    for ((query, has_state, start), watch) in rows.into_iter().zip(watches) {
        let mut expected = Vec::from_iter(has_state.then(|| (json!("ADDED"), present)));
        let later = changes.iter().filter(|revision| **revision > start);
        expected.extend(later.map(|revision| (json!("MODIFIED"), *revision)));
        let found: Vec<_> = watch
            .lines()
            .map(|line| line.unwrap().parse::<Value>().unwrap())
            .take_while(|event| event["type"] != "DELETED")
            .map(|event| (event["type"].clone(), revision_of(&event["object"])))
            .collect();
        assert_eq!(found, expected, "{query}");
    }
}
