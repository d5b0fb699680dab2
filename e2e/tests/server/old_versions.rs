//! The watch history keeps older versions as diffs. They take little memory, and read as before.

use std::io::{BufRead as _, BufReader, Read};

use e2e::case::Call;
use e2e::http::Timeouts;
use e2e::usage;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Requests as _, Running, SECRETS};

const JSON: &str = "application/json";
const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";
const LARGE_BYTES: usize = 400_000;

fn revision_of(object: &Value) -> &str {
    object["metadata"]["resourceVersion"].as_str().unwrap()
}

fn large_object(name: &str) -> Value {
    json!({ "metadata": { "name": name }, "data": { "a": "a".repeat(LARGE_BYTES) } })
}

fn open_watch(
    server: &Running,
    path: &str,
    query: &str,
    accept: &str,
) -> BufReader<impl Read + use<>> {
    let call = Call::of("GET", format!("{path}?watch=1&{query}")).with_header("Accept", accept);
    let (head, body) = server.target().open(&call, Timeouts::of_seconds(300)).unwrap();
    assert_eq!(head.status, 200, "{query}");
    BufReader::new(body)
}

fn read_event(watch: &mut BufReader<impl Read>, accept: &str) -> Vec<u8> {
    let mut event = Vec::new();
    if accept == JSON {
        watch.read_until(b'\n', &mut event).unwrap();
    } else {
        let mut length = [0; 4];
        watch.read_exact(&mut length).unwrap();
        event.resize(u32::from_be_bytes(length) as usize, 0);
        watch.read_exact(&mut event).unwrap();
    }
    event
}

#[test]
fn small_changes_of_a_large_object_do_not_keep_a_copy_each() {
    const CHANGES: usize = 120;
    const GROWTH_KILOBYTES_MAX: u64 = (CHANGES * LARGE_BYTES / 2 / 1024) as u64;

    for accept in [JSON, PROTOBUF] {
        let server = Running::new();
        let kilobytes = || usage::kilobytes(server.pid(), "VmRSS").unwrap();
        let created = server.create(CONFIG_MAPS, large_object("a"));
        let query =
            format!("fieldSelector=metadata.name=a&resourceVersion={}", revision_of(&created));
        let mut live = open_watch(&server, CONFIG_MAPS, &query, accept);
        let mut change = |number: usize| {
            let patch = json!({ "metadata": { "labels": { "run": number.to_string() } } });
            server.call_ok("PATCH", &format!("{CONFIG_MAPS}/a"), patch);
            read_event(&mut live, accept)
        };

        // The first change loads the code that all of them need.
        let mut sent = vec![change(0)];
        let bound = kilobytes() + GROWTH_KILOBYTES_MAX;
        let assert_bounded = |when: &str| {
            wait_for(&format!("less than {bound} kB {when}, with {accept}"))
                .until(kilobytes, |now| *now < bound);
        };
        sent.extend((1..CHANGES).map(change));
        assert_bounded("after the changes");

        let mut resumed = open_watch(&server, CONFIG_MAPS, &query, accept);
        for (number, event) in sent.iter().enumerate() {
            assert!(event.len() > LARGE_BYTES);
            assert!(read_event(&mut resumed, accept) == *event, "event {number} with {accept}");
        }
        assert_bounded("after a watch has read them again");
    }
}

#[test]
fn selectors_and_pages_give_the_same_results_after_their_versions_have_grown_old() {
    const SELECTORS: [&str; 8] = [
        "",
        "labelSelector=round=1",
        "labelSelector=round!=1",
        "labelSelector=round+in+(0,2),odd",
        "labelSelector=!odd",
        "fieldSelector=type=example.com/1",
        "fieldSelector=type!=example.com/1,metadata.name!=s2",
        "fieldSelector=metadata.name=s1",
    ];
    let server = Running::new();
    let mut revisions = Vec::new();
    for number in 0..12 {
        let labels = if number % 2 == 1 { json!({ "odd": "" }) } else { json!({}) };
        let secret = json!({
            "metadata": { "name": format!("s{number}"), "labels": labels },
            "type": format!("example.com/{}", number % 3),
            "data": { "a": "a".repeat(2_000) },
        });
        revisions.push(revision_of(&server.create(SECRETS, secret)).to_owned());
    }
    for step in 0..20 {
        let patch = json!({ "metadata": { "labels": { "round": (step % 3).to_string() } } });
        let patched = server.call_ok("PATCH", &format!("{SECRETS}/s{}", step % 10), patch);
        revisions.push(revision_of(&patched).to_owned());
    }
    assert_eq!(server.delete(&format!("{SECRETS}/s1")).0, 200);

    let read_pages = |selector: &str, revision: &str| {
        let mut pages = Vec::new();
        let mut start = format!("resourceVersion={revision}&resourceVersionMatch=Exact");
        loop {
            let page = server.call_ok(
                "GET",
                &format!("{SECRETS}?limit=2&{selector}&{start}"),
                Value::Null,
            );
            let token = page["metadata"]["continue"].as_str().map(str::to_owned);
            pages.push(page);
            let Some(token) = token else { return pages };
            start = format!("continue={token}");
        }
    };
    let read_all = || {
        // These watches end by their timeout, so they all run at once.
        let watches = SELECTORS.map(|selector| {
            let query = format!("{selector}&resourceVersion={}&timeoutSeconds=1", revisions[0]);
            open_watch(&server, SECRETS, &query, JSON)
        });
        let lists =
            SELECTORS.map(|selector| [11, 24].map(|at| read_pages(selector, &revisions[at])));
        (watches.map(|watch| Vec::from_iter(watch.lines().map(Result::unwrap))), lists)
    };
    let (events, lists) = read_all();

    // The cache keeps a list for its next pages. These changes push out both those lists and the
    // whole versions.
    for number in 0..12 {
        server.call_ok("GET", "/api/v1/secrets?limit=1", Value::Null);
        let secret = large_object(&format!("large-{number}"));
        server.create("/api/v1/namespaces/kube-public/secrets", secret);
    }
    let (old_events, old_lists) = read_all();
    for (at, selector) in SELECTORS.iter().enumerate() {
        assert!(!events[at].is_empty(), "{selector}");
        assert_eq!(old_events[at], events[at], "{selector}");
        assert_eq!(old_lists[at], lists[at], "{selector}");
    }
}
