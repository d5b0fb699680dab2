//! Recordings, and small configurations.

use std::io::Read as _;
use std::time::Duration;

use features::Release;
use insight::simulate::{self, Report, Simulation};
use insight::suggest::{self, Choices, Goal, Suggestion};
use insight::trace::{Builder, Trace};
use insight::{Configuration, Metrics, Objects, Request, Server, Subject};
use serde_json::{Value, json};

pub(crate) fn recording(name: &str) -> String {
    let file = std::fs::File::open(format!("{}/tests/data/{name}.gz", env!("CARGO_MANIFEST_DIR")));
    let mut text = String::new();
    flate2::read::GzDecoder::new(file.unwrap()).read_to_string(&mut text).unwrap();
    text
}

pub(crate) fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

pub(crate) fn objects(items: &[Value]) -> Objects {
    let mut objects = Objects::default();
    for item in items.iter().cloned() {
        match item["kind"] == "FlowSchema" {
            true => objects.add_schema(serde_json::from_value(item).unwrap(), None),
            false => objects.add_level(serde_json::from_value(item).unwrap(), None),
        }
    }
    objects
}

/// The recorded `objects` and `metrics` of a cluster.
pub(crate) fn cluster(state: &Value) -> (Configuration, Metrics) {
    let metrics = Metrics::parse(state["metrics"].as_str().unwrap()).unwrap();
    let server = Server { seats: metrics.seats().unwrap(), ..Server::default() };
    let objects = objects(state["objects"]["items"].as_array().unwrap());
    (Configuration::new(objects.into_cluster(), server), metrics)
}

pub(crate) fn request(recorded: &Value) -> Request {
    let text = |name: &str| recorded[name].as_str().unwrap();
    let groups: Vec<String> = serde_json::from_value(recorded["groups"].clone()).unwrap();
    Request::new(text("user"), &groups, text("method"), text("uri")).unwrap()
}

pub(crate) fn level(name: &str, shares: u32, borrowing: u32) -> Value {
    let queuing = json!({ "queues": 8, "handSize": 2, "queueLengthLimit": 5 });
    json!({ "kind": "PriorityLevelConfiguration", "metadata": { "name": name }, "spec": {
        "type": "Limited",
        "limited": {
            "nominalConcurrencyShares": shares, "lendablePercent": 0,
            "borrowingLimitPercent": borrowing,
            "limitResponse": { "type": "Queue", "queuing": queuing },
        },
    } })
}

/// A FlowSchema for all resource requests of the group `dev` in `namespace`.
pub(crate) fn schema(name: &str, level: &str, namespace: &str) -> Value {
    json!({ "kind": "FlowSchema", "metadata": { "name": name }, "spec": {
        "matchingPrecedence": 500,
        "priorityLevelConfiguration": { "name": level },
        "distinguisherMethod": { "type": "ByUser" },
        "rules": [{
            "subjects": [{ "kind": "Group", "group": { "name": "dev" } }],
            "resourceRules": [{
                "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"],
                "namespaces": [namespace], "clusterScope": namespace == "*",
            }],
        }],
    } })
}

pub(crate) const SMALL: Server = Server { seats: 30, request_timeout: Duration::from_secs(20) };

pub(crate) fn on_bootstrap(items: &[Value], server: Server) -> Configuration {
    Configuration::new(Objects::bootstrap(Release::default()).with(&objects(items)), server)
}

/// The configuration of the `one-level` logs at 2, 3 or 4 seats.
pub(crate) fn one_level(seats: usize) -> Configuration {
    on_bootstrap(
        &[level("tight", [12, 20, 33][seats - 2], 0), schema("tight", "tight", "*")],
        SMALL,
    )
}

pub(crate) fn trace(log: impl AsRef<[u8]>, metrics: &Metrics) -> Trace {
    let mut builder = Builder::default();
    builder.read("audit.log", log.as_ref()).unwrap();
    builder.finish(None, metrics).unwrap()
}

pub(crate) fn simulation<'a>(
    base: &'a Configuration,
    new: Option<&'a Configuration>,
    metrics: &'a Metrics,
) -> Simulation<'a> {
    Simulation { base, new, metrics, scales: &[], expectations: &[], seed: 0 }
}

/// Replays a log with `one_level(3)` as the base configuration and `one_level(4)` as the new one.
pub(crate) fn replay(trace: &Trace) -> Report {
    let base = one_level(3);
    let new = one_level(4);
    simulate::log(&simulation(&base, Some(&new), &Metrics::default()), trace).unwrap()
}

pub(crate) fn lines(records: impl IntoIterator<Item = impl ToString>) -> String {
    records.into_iter().map(|record| record.to_string() + "\n").collect()
}

/// The audit event of a served list by a member of `dev`, `start` seconds after 10:00.
pub(crate) fn event(user: &str, start: f64, seconds: f64) -> Value {
    let time = |at: f64| format!("2026-03-02T10:{:02}:{:06.3}Z", (at / 60.0).floor(), at % 60.0);
    json!({
        "auditID": format!("{user}-{start}"), "stage": "ResponseComplete", "verb": "list",
        "requestURI": "/api/v1/namespaces/shop/pods", "userAgent": format!("{user}/1"),
        "user": { "username": user, "groups": ["dev", "system:authenticated"] },
        "responseStatus": { "code": 200 },
        "requestReceivedTimestamp": time(start), "stageTimestamp": time(start + seconds),
        "annotations": { "authorization.k8s.io/decision": "allow" },
    })
}

/// Like [`event`], but rejected by flow control.
pub(crate) fn rejected(user: &str, start: f64) -> Value {
    let mut event = event(user, start, 0.0);
    (event["responseStatus"]["code"], event["annotations"]) = (429.into(), Value::Null);
    event
}

/// A suggestion of the default size. As for `--jail`, `name` may turn out to be a group.
pub(crate) fn suggest(
    goal: Goal,
    name: &str,
    simulation: &Simulation<'_>,
    trace: Option<&Trace>,
) -> Result<Suggestion, suggest::Error> {
    suggest::suggest(goal, &Subject::from_name(name, trace), Choices::default(), simulation, trace)
}
