//! Expensive CEL expressions do not block other requests.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::case::Call;
use e2e::clock::poll;
use serde_json::{Value, json};

use super::policies::{MAPS, binding, define, deny_marked, map, policy};
use super::support::{PAUSE, Running, WAIT, WIDGETS, crd, version, widget};

/// The maximum number of the server's connection threads.
const WORKERS_MAX: usize = 8;

/// An expression that evaluates to true after 15,625 comparisons.
fn costly() -> String {
    let list = json!((0..25).collect::<Vec<_>>());
    format!("{list}.all(a, {list}.all(b, {list}.all(c, c >= 0)))")
}

/// The number of executing requests in the exempt level, including this one for the metrics.
fn executing(running: &Running) -> usize {
    let series = r#"current_executing_requests{flow_schema="exempt",priority_level="exempt"} "#;
    let metrics = running.send(&Call::of("GET", "/metrics")).1;
    metrics.lines().find_map(|line| line.split_once(series)?.1.parse().ok()).unwrap()
}

/// Whether the metrics ever show more concurrent writes than the server has threads. If each write
/// blocked its thread, the server could neither start that many nor serve the metrics.
fn responds_during_writes(running: &Running, collection: &str, object: &Value) -> bool {
    let (path, is_over) = (format!("{collection}?dryRun=All"), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for _ in 0..2 * WORKERS_MAX {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    running.call_ok("POST", &path, object.clone());
                }
            });
        }
        let observed = poll(WAIT, PAUSE, || (executing(running) > WORKERS_MAX + 1).then_some(()));
        is_over.store(true, Ordering::Relaxed);
        observed.is_some()
    })
}

#[test]
fn other_requests_are_served_while_crd_rules_are_evaluated() {
    let running = Running::new();
    let size = json!({ "type": "integer", "x-kubernetes-validations": [{ "rule": costly() }] });
    running.define(&crd("widgets", "Widget", &[version("v1", &json!({ "size": size }))]));
    assert!(responds_during_writes(&running, WIDGETS, &widget("a")));
}

#[test]
fn other_requests_are_served_while_a_policy_is_evaluated() {
    let running = Running::new();
    let spec = json!({ "validations": [{ "expression": costly() }] });
    let bound = json!({ "policyName": "costly", "validationActions": ["Deny"] });
    define(&running, policy("costly", &spec), &[binding("costly", &bound)]);
    deny_marked(&running);
    assert!(responds_during_writes(&running, MAPS, &map("a", &json!({}))));
}
