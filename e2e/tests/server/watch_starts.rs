//! A watch sends each change after its starting point once, and none from before.

use std::io::{BufRead as _, BufReader};

use e2e::case::Call;
use e2e::http::Timeouts;
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Requests as _, Running, SECRETS, named};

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

    // Each row has a query, whether the watch starts with an ADDED event for the existing object,
    // and the revision after which it must send every change.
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

/// The server keeps old versions of a large object as diffs, unless they are encrypted.
#[test]
fn watches_and_lists_from_an_old_revision_get_the_exact_versions_of_a_large_object() {
    let provider = json!({ "aesgcm": { "keys": [{ "name": "a", "secret": "A".repeat(32) }] } });
    let configuration = json!({
        "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
        "resources": [{ "resources": ["secrets"], "providers": [provider] }],
    });
    let keys = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&keys, configuration.to_string()).unwrap();
    let encryption = format!("--encryption-provider-config={}", keys.path().display());

    let rows = [
        (encryption.as_str(), SECRETS),
        (encryption.as_str(), CONFIG_MAPS),
        ("--watch-lag=builtin=300ms", CONFIG_MAPS),
    ];
    for (flag, collection) in rows {
        let server = Running::with(&[flag]);
        let large = json!({ "metadata": { "name": "a" }, "data": { "b": "A".repeat(400_000) } });
        let start = revision_of(&server.create(collection, large));

        let change = |number: usize| {
            let text = "BBBB".repeat(number + 1);
            let metadata = json!({ "labels": { "late": (number >= 10).to_string() } });
            let patch = json!({ "metadata": metadata, "data": { "a": text, "c": text } });
            server.call_ok("PATCH", &format!("{collection}/a"), patch)
        };
        let mut versions = Vec::from_iter((0..30).map(change));

        let query = format!(
            "resourceVersionMatch=Exact&resourceVersion={}&labelSelector=late",
            revision_of(&versions[3])
        );
        let (_, list) = server.get(&format!("{collection}?{query}"));
        assert!(list["items"][0]["data"] == versions[3]["data"], "{flag} {collection}");

        for (selector, first) in [("late%3Dtrue", 10), ("late", 0)] {
            let query = format!("watch=1&resourceVersion={start}&labelSelector={selector}");
            let call = Call::of("GET", format!("{collection}?{query}"));
            let (_, body) = server.target().open(&call, Timeouts::of_seconds(60)).unwrap();
            versions.push(change(versions.len()));
            let mut lines = BufReader::new(body).lines();
            for (number, version) in versions.iter().enumerate().skip(first) {
                let event: Value = lines.next().unwrap().unwrap().parse().unwrap();
                assert_eq!(event["type"], if number == first { "ADDED" } else { "MODIFIED" });
                assert!(event["object"] == *version, "{flag} {collection} {selector} {number}");
            }
        }
    }
}

#[test]
fn only_the_first_event_of_a_watch_of_tables_has_the_columns_even_if_it_is_a_bookmark() {
    let server = Running::new();
    let call = Call::of("GET", format!("{SECRETS}?watch=1&allowWatchBookmarks=1&{WITH_STATE}"))
        .with_header("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io");
    let (_, body) = server.target().open(&call, Timeouts::of_seconds(60)).unwrap();
    let mut lines = BufReader::new(body).lines();
    let mut next_event = || serde_json::from_str::<Value>(&lines.next().unwrap().unwrap()).unwrap();

    let first = next_event();
    assert_eq!(first["type"], "BOOKMARK");
    assert_eq!(first["object"]["columnDefinitions"][0]["name"], "Name");
    server.create(SECRETS, named("a"));
    assert_eq!(next_event()["object"]["columnDefinitions"], Value::Null);
}
