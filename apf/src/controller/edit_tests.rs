//! Tests that configuration edits take effect under load. Each test changes a field of a priority
//! level or FlowSchema while requests wait, and then changes it back.

use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use futures_util::FutureExt as _;
use serde_json::{Value, json};

use super::{ADJUSTMENT_PERIOD, Admitted, Rejected};
use crate::digest::{RequestDigest, ResourceTarget, Target};
use crate::queueset::RejectReason::{self, ConcurrencyLimit, QueueFull};
use crate::test_support::{ControllerHarness, TestRequest, queue_level, schema_for_user};

const QUEUING: &str = "/levels/0/spec/limited/limitResponse/queuing";

type PendingRequest = Pin<Box<dyn Future<Output = Result<Admitted, Rejected>>>>;

/// A test fixture with two priority levels. In `busy`, all 5 seats are taken and 2 requests wait in
/// the only queue. `idle` has 10 unused seats.
struct SaturatedServer {
    harness: Arc<ControllerHarness>,
    objects: Value,
    executing: Vec<Admitted>,
    waiting: Vec<PendingRequest>,
}

impl SaturatedServer {
    fn new() -> Self {
        let mut objects = json!({
            "schemas": [*schema_for_user("*", "busy"), *schema_for_user("*", "idle")],
            "levels": [
                *queue_level("busy", 5, (1, 1, 2)),
                *queue_level("idle", 10, (1, 1, 2)),
                { "metadata": { "name": "exempt" }, "spec": { "type": "Exempt",
                    "exempt": { "nominalConcurrencyShares": 0, "lendablePercent": 0 } } },
            ],
        });
        objects["schemas"][1]["metadata"]["name"] = json!("second");
        objects["schemas"][1]["spec"]["matchingPrecedence"] = json!(200);
        let harness = Arc::new(ControllerHarness::new(20));
        let mut busy = Self { harness, objects, executing: Vec::new(), waiting: Vec::new() };
        busy.apply_configuration();
        assert_eq!(busy.send_until_rejected("a"), (5, 2, QueueFull));
        busy
    }

    fn apply_configuration(&self) {
        fn list<T: serde::de::DeserializeOwned>(items: &Value) -> Vec<Arc<T>> {
            let parse = |item| Arc::new(T::deserialize(item).unwrap());
            items.as_array().unwrap().iter().map(parse).collect()
        }
        let schemas = list(&self.objects["schemas"]);
        let levels = list(&self.objects["levels"]);
        drop(self.harness.controller.digest(schemas, levels));
    }

    /// Sets a field of the object at a JSON pointer, and returns its former value.
    fn set_field(&mut self, pointer: &str, field: &str, value: impl Into<Value>) -> Value {
        let object = self.objects.pointer_mut(pointer).unwrap();
        let former = std::mem::replace(&mut object[field], value.into());
        self.apply_configuration();
        former
    }

    fn poll(&mut self, mut admission: PendingRequest) -> Poll<Result<(), RejectReason>> {
        let Some(result) = admission.as_mut().now_or_never() else {
            self.waiting.push(admission);
            return Poll::Pending;
        };
        self.executing.push(result.map_err(|rejected| rejected.reason)?);
        Poll::Ready(Ok(()))
    }

    /// Sends requests until one is rejected. Returns the total numbers of executing and waiting
    /// requests, and the reason for the rejection.
    fn send_until_rejected(&mut self, user: &str) -> (usize, usize, RejectReason) {
        for admission in std::mem::take(&mut self.waiting) {
            assert!(!matches!(self.poll(admission), Poll::Ready(Err(_))), "a request was lost");
        }
        for _ in 0..100 {
            let harness = Arc::clone(&self.harness);
            let request = TestRequest::by(user);
            let admission = async move { harness.admit(&request).await };
            let admission = Box::pin(tokio::task::unconstrained(admission));
            if let Poll::Ready(Err(reason)) = self.poll(admission) {
                return (self.executing.len(), self.waiting.len(), reason);
            }
        }
        panic!("no request is rejected");
    }

    /// Finishes the executing requests and fills the level again. A lowered limit can be observed
    /// only after the earlier requests have finished.
    fn finish_and_refill(&mut self) -> (usize, usize, RejectReason) {
        self.executing.clear();
        self.send_until_rejected("a")
    }
}

#[tokio::test(start_paused = true)]
async fn editing_queue_length_limit_takes_effect() {
    let mut busy = SaturatedServer::new();
    busy.set_field(QUEUING, "queueLengthLimit", 9);
    assert_eq!(busy.send_until_rejected("a"), (5, 9, QueueFull));
    busy.set_field(QUEUING, "queueLengthLimit", 2);
    assert_eq!(
        busy.finish_and_refill(),
        (5, 4, QueueFull),
        "those that waited before keep their places"
    );
    assert_eq!(busy.finish_and_refill(), (5, 2, QueueFull));
}

#[tokio::test(start_paused = true)]
async fn editing_the_number_of_queues_takes_effect() {
    let mut busy = SaturatedServer::new();
    let fill_by_many = |busy: &mut SaturatedServer| {
        for user in 0..30 {
            busy.send_until_rejected(&format!("user-{user}"));
        }
        busy.waiting.len()
    };
    busy.set_field(QUEUING, "queues", 2);
    assert_eq!(fill_by_many(&mut busy), 4);
    busy.set_field(QUEUING, "queues", 1);
    busy.finish_and_refill();
    assert_eq!(fill_by_many(&mut busy), 2);
}

#[tokio::test(start_paused = true)]
async fn editing_hand_size_takes_effect() {
    let mut busy = SaturatedServer::new();
    busy.set_field(QUEUING, "queues", 2);
    assert_eq!(busy.finish_and_refill(), (5, 2, QueueFull));
    busy.set_field(QUEUING, "handSize", 2);
    assert_eq!(busy.send_until_rejected("a"), (5, 4, QueueFull));
    busy.set_field(QUEUING, "handSize", 1);
    assert_eq!(busy.finish_and_refill(), (5, 2, QueueFull));
}

#[tokio::test(start_paused = true)]
async fn editing_limit_response_takes_effect() {
    let mut busy = SaturatedServer::new();
    let queue =
        busy.set_field("/levels/0/spec/limited", "limitResponse", json!({ "type": "Reject" }));
    assert_eq!(busy.send_until_rejected("a"), (5, 2, ConcurrencyLimit));
    busy.executing.pop();
    assert_eq!(busy.send_until_rejected("a"), (5, 1, ConcurrencyLimit));
    busy.set_field("/levels/0/spec/limited", "limitResponse", queue);
    assert_eq!(busy.send_until_rejected("a"), (5, 2, QueueFull));
}

#[tokio::test(start_paused = true)]
async fn editing_nominal_concurrency_shares_takes_effect() {
    for (level, shares, seats) in
        [("/levels/0/spec/limited", 45, 15), ("/levels/2/spec/exempt", 80, 1)]
    {
        let mut busy = SaturatedServer::new();
        busy.set_field("/levels/0/spec/limited", "borrowingLimitPercent", 0);
        let former = busy.set_field(level, "nominalConcurrencyShares", shares);
        assert_eq!(busy.finish_and_refill(), (seats, 2, QueueFull), "{level}");
        busy.set_field(level, "nominalConcurrencyShares", former);
        assert_eq!(busy.finish_and_refill(), (5, 2, QueueFull), "{level}");
    }
}

#[tokio::test(start_paused = true)]
async fn editing_lending_and_borrowing_limits_takes_effect() {
    let mut busy = SaturatedServer::new();
    tokio::time::advance(ADJUSTMENT_PERIOD).await;
    busy.set_field("/levels/1/spec/limited", "lendablePercent", 20);
    assert_eq!(busy.send_until_rejected("a"), (7, 2, QueueFull));
    busy.set_field("/levels/0/spec/limited", "borrowingLimitPercent", 20);
    assert_eq!(busy.finish_and_refill(), (6, 2, QueueFull));
    busy.set_field("/levels/0/spec/limited", "borrowingLimitPercent", 40);
    assert_eq!(busy.send_until_rejected("a"), (7, 2, QueueFull));
    busy.set_field("/levels/1/spec/limited", "lendablePercent", 0);
    assert_eq!(busy.finish_and_refill(), (5, 2, QueueFull));
}

#[tokio::test(start_paused = true)]
async fn editing_distinguisher_method_takes_effect() {
    for one_flow in [Value::Null, json!({ "type": "ByNamespace" })] {
        let mut busy = SaturatedServer::new();
        busy.set_field(QUEUING, "queues", 512);
        let by_user = busy.set_field("/schemas/0/spec", "distinguisherMethod", one_flow);
        busy.finish_and_refill();
        assert_eq!(busy.send_until_rejected("b"), (5, 2, QueueFull), "both users share a queue");
        busy.set_field("/schemas/0/spec", "distinguisherMethod", by_user);
        busy.finish_and_refill();
        assert_eq!(busy.send_until_rejected("b"), (5, 4, QueueFull));
    }
}

#[tokio::test(start_paused = true)]
async fn editing_a_flow_schema_sends_requests_to_another_level() {
    for (object, field, value) in [
        ("", "priorityLevelConfiguration", json!({ "name": "idle" })),
        ("", "matchingPrecedence", json!(300)),
        ("/rules/0", "subjects", json!([{ "kind": "Group", "group": { "name": "others" } }])),
        ("/rules/0/resourceRules/0", "verbs", json!(["list"])),
        ("/rules/0/resourceRules/0", "apiGroups", json!(["apps"])),
        ("/rules/0/resourceRules/0", "resources", json!(["pods"])),
        ("/rules/0/resourceRules/0", "clusterScope", json!(false)),
    ] {
        let mut busy = SaturatedServer::new();
        let object = format!("/schemas/0/spec{object}");
        let former = busy.set_field(&object, field, value);
        assert_eq!(busy.send_until_rejected("a"), (5 + 10, 2 + 2, QueueFull), "{field}");
        busy.set_field(&object, field, former);
        assert_eq!(
            busy.finish_and_refill(),
            (5 + 2, 2, QueueFull),
            "{field}: `idle` only drains its queue"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn editing_namespaces_or_non_resource_rules_changes_classification() {
    let request = TestRequest::by("a");
    let namespaced = Target::Resource(ResourceTarget { namespace: "team", ..request.target() });
    let path = Target::NonResource { verb: "get", path: "/version" };
    for (target, rules, field, value) in [
        (namespaced, "resourceRules", "namespaces", "other"),
        (path, "nonResourceRules", "verbs", "post"),
        (path, "nonResourceRules", "nonResourceURLs", "/metrics"),
    ] {
        let level = |busy: &SaturatedServer| {
            let digest = RequestDigest { target, ..request.digest() };
            busy.harness.controller.classify(&digest).unwrap().priority_level_name().to_owned()
        };
        let mut busy = SaturatedServer::new();
        let rule = format!("/schemas/0/spec/rules/0/{rules}/0");
        let former = busy.set_field(&rule, field, json!([value]));
        assert_eq!(level(&busy), "idle", "{field}");
        busy.set_field(&rule, field, former);
        assert_eq!(level(&busy), "busy", "{field}");
        assert_eq!(busy.send_until_rejected("a"), (5, 2, QueueFull), "{field}");
    }
}
