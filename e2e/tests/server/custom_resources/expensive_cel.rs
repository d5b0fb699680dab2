//! Expensive CEL expressions do not block other requests.

use std::sync::Arc;

use eventually::wait_for;
use serde_json::{Value, json};

use super::policies::{binding, config_map, define, deny_marked, policy};
use super::support::{WIDGETS, version, widget};
use crate::support::{CONFIG_MAPS, Requests as _, Running, crd};

/// The maximum number of the server's connection threads.
const WORKERS_MAX: usize = 8;

/// An expression that evaluates to true after 15,625 comparisons.
fn costly() -> String {
    let list = json!((0..25).collect::<Vec<_>>());
    format!("{list}.all(a, {list}.all(b, {list}.all(c, c >= 0)))")
}

/// The number of executing requests in the exempt priority level, including this request for
/// `/metrics`.
fn executing(running: &Running) -> usize {
    let series = r#"current_executing_requests{flow_schema="exempt",priority_level="exempt"} "#;
    let metrics = running.metrics();
    metrics.lines().find_map(|line| line.split_once(series)?.1.parse().ok()).unwrap()
}

/// Waits until the metrics show more concurrent writes than the server has threads. If each write
/// blocked its thread, the server could neither start that many nor serve the metrics.
fn assert_responds_during_writes(running: &Running, collection: &str, object: &Value) {
    let path = format!("{collection}?dryRun=All");
    std::thread::scope(|scope| {
        // The writers stop when `is_waiting` is dropped, which also happens if the wait panics.
        let is_waiting = Arc::new(());
        for _ in 0..2 * WORKERS_MAX {
            let path = &path;
            let is_waiting = Arc::downgrade(&is_waiting);
            scope.spawn(move || {
                while is_waiting.strong_count() > 0 {
                    running.call_ok("POST", path, object.clone());
                }
            });
        }
        wait_for("more executing requests than threads")
            .until(|| executing(running), |count| *count > WORKERS_MAX + 1);
    });
}

#[test]
fn other_requests_are_served_while_crd_rules_are_evaluated() {
    let running = Running::new();
    let size = json!({ "type": "integer", "x-kubernetes-validations": [{ "rule": costly() }] });
    running.define(&crd("widgets", "Widget", &[version("v1", &json!({ "size": size }))]));
    assert_responds_during_writes(&running, WIDGETS, &widget("a"));
}

#[test]
fn other_requests_are_served_while_a_policy_is_evaluated() {
    let running = Running::new();
    let spec = json!({ "validations": [{ "expression": costly() }] });
    let bound = json!({ "policyName": "costly", "validationActions": ["Deny"] });
    define(&running, policy("costly", &spec), &[binding("costly", &bound)]);
    deny_marked(&running);
    assert_responds_during_writes(&running, CONFIG_MAPS, &config_map("a", &json!({})));
}
