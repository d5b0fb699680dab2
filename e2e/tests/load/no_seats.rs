//! Priority levels whose requests wait although the server is idle.

use e2e::case::Call;
use eventually::wait_for;
use serde_json::json;

use crate::loaded::{Loaded, as_user, level};
use crate::support::{LEVELS, Requests as _, json_call};

#[test]
fn the_log_says_once_why_a_level_has_no_seats() {
    let loaded = Loaded::start(&[]);
    let mut lender = level(10, 1);
    lender["limited"]["lendablePercent"] = json!(100);
    for (name, spec, cause) in
        [("lender", lender, "has lent all its seats"), ("jail", level(0, 1), "has no seats")]
    {
        loaded.create(LEVELS, name, &spec);
        loaded.route(name, &[name], name, 100);
        assert!(!loaded.server.log_tail().contains(cause), "no request waits yet");
        let mut clients = [loaded.client(), loaded.client()];
        for client in &mut clients {
            client.send(&as_user(Call::of("GET", "/version"), name));
        }
        let log = wait_for(cause).until(|| loaded.server.log_tail(), |log| log.contains(cause));
        let lines: Vec<_> = log.lines().filter(|line| line.contains(cause)).collect();
        assert!(matches!(lines[..], [line] if line.contains(name)), "{log}");
    }
}

#[test]
fn a_lower_queue_length_limit_applies_to_the_next_request() {
    let loaded = Loaded::start(&[]);
    loaded.create(LEVELS, "jail", &level(0, 1));
    loaded.route("jail", &["prisoner"], "jail", 100);
    let call = as_user(Call::of("GET", "/version"), "prisoner");
    let mut waiting = loaded.client();
    waiting.send(&call);
    loaded.wait_for_queue("jail", 1.0);

    let path = "/spec/limited/limitResponse/queuing/queueLengthLimit";
    let patch = json_call(
        "PATCH",
        format!("{LEVELS}/jail"),
        json!([{ "op": "replace", "path": path, "value": 1 }]),
    )
    .with_header("Content-Type", "application/json-patch+json");
    assert_eq!(loaded.server.call(&patch).0, 200);
    assert_eq!(loaded.client().call(&call).head.status, 429);
    let rejected = "apiserver_flowcontrol_rejected_requests_total";
    assert_eq!(loaded.metrics().sum(rejected, &[("reason", "queue-full")]), 1.0);
}
