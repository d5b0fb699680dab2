//! Flags and priority levels determine how many requests execute, and how many can wait.

use e2e::case::Call;
use serde_json::{Value, json};

use super::clients::{PROTOCOLS, Protocol};
use super::cluster::{Cluster, HeldRequest, PendingRequest, as_user, get_as, queuing, rejecting};
use super::mock::AUTHORIZE;
use super::table::{TestTable, assert_becomes, wait_briefly_for};
use crate::support::{FLOW_SCHEMAS, LEVELS, PODS, Requests as _};

/// The priority level that one test case uses.
struct TestLevel<'a> {
    cluster: &'a Cluster,
    name: String,
}

impl TestLevel<'_> {
    fn call(&self) -> Call {
        get_as(&self.name, "/version")
    }

    fn hold(&self) -> HeldRequest {
        self.cluster.hold(&self.call())
    }

    fn enqueue(&self) -> PendingRequest {
        self.enqueue_as(&self.name)
    }

    fn enqueue_as(&self, user: &str) -> PendingRequest {
        let before = self.cluster.queue_length(&self.name);
        let call = get_as(user, "/version").with_header("Impersonate-Group", &self.name);
        let pending = self.cluster.intercept(AUTHORIZE, Protocol::Http1, &call);
        self.assert_queue_length(before + 1);
        pending
    }

    fn change(&self, limited: &Value) {
        self.cluster.call_ok("PATCH", &self.path(), json!({ "spec": { "limited": limited } }));
    }

    fn path(&self) -> String {
        format!("{LEVELS}/{}", self.name)
    }

    fn dump(&self, name: &str, column: &str) -> Vec<String> {
        let lines = self.cluster.dump_where(name, "PriorityLevelName", &self.name);
        lines.iter().map(|line| line[column].clone()).collect()
    }

    fn rejections(&self, reason: &str) -> u64 {
        self.cluster.metric_sum("flowcontrol_rejected_requests_total", &[&self.name, reason])
    }

    #[track_caller]
    fn assert_queue_length(&self, length: usize) {
        assert_becomes("the queue's length", length, || self.cluster.queue_length(&self.name));
    }

    #[track_caller]
    fn assert_rejects(&self, reason: &str) {
        let head = self.cluster.response(&self.call()).head;
        assert_eq!((head.status, head.header("Retry-After")), (429, Some("1")));
        let level = self.cluster.get(&self.path()).1;
        assert_eq!(
            head.header("X-Kubernetes-PF-PriorityLevel-UID"),
            level["metadata"]["uid"].as_str()
        );
        assert_eq!(self.rejections(reason), 1);
    }
}

#[test]
fn a_level_has_the_seats_and_the_queues_of_its_configuration() {
    // The total of 245 seats equals the built-in levels' shares, so a small level gets one seat per
    // share.
    let cluster =
        Cluster::start(&["--max-requests-inflight=145", "--max-mutating-requests-inflight=100"]);
    let mut table = TestTable::default();

    table.row("the limits of a built-in level", || {
        assert_becomes("the limits", [100, 10, 345], || {
            ["nominal", "lower", "upper"].map(|limit| {
                cluster.metric_sum(&format!("flowcontrol_{limit}_limit_seats"), &["workload-low"])
            })
        });
    });

    let mut row = |name: &str, limited: Value, check: &dyn Fn(&TestLevel<'_>)| {
        table.row(name, || {
            let level = TestLevel { cluster: &cluster, name: cluster.unique_name() };
            cluster.add_level(&level.name, &limited);
            check(&level);
        });
    };

    row("a full level without queues rejects", rejecting(3), &|level| {
        let [first, _others @ ..] = [(); 3].map(|()| level.hold());
        level.assert_rejects("concurrency-limit");
        assert_eq!(cluster.status(&get_as("anybody", "/version")), 200);
        assert_eq!(cluster.status(&get_as(&level.name, &format!("{PODS}/a/log"))), 404);
        assert_eq!(cluster.begin(&get_as(&level.name, &format!("{PODS}?watch=1"))).status(), 429);
        first.end();
        level.hold();
    });

    row("a level without seats or queues serves one request", rejecting(0), &|level| {
        let _held = level.hold();
        level.assert_rejects("concurrency-limit");
    });

    row("many rejections raise Retry-After", rejecting(1), &|level| {
        let _held = level.hold();
        let reject = || cluster.response(&level.call()).head;
        wait_briefly_for("Retry-After: 2")
            .until(reject, |head| head.header("Retry-After") == Some("2"));
    });

    row("a level borrows up to its limit", rejecting(2), &|level| {
        level.change(&json!({ "borrowingLimitPercent": 50 }));
        let _held = [(); 3].map(|()| level.hold());
        level.assert_rejects("concurrency-limit");
    });

    row("a queue is served in order", queuing(2, 1, 1), &|level| {
        let [first, _second] = [(); 2].map(|()| level.hold());
        let waiting = [(); 3].map(|()| level.enqueue());
        level.assert_rejects("queue-full");
        assert_eq!(cluster.metric_sum("flowcontrol_current_inqueue_seats", &[&level.name]), 3);
        first.end();
        for request in waiting {
            request.held().end();
        }
    });

    row("a flow fills only its hand of queues", queuing(1, 8, 2), &|level| {
        let _held = level.hold();
        let _waiting = [(); 6].map(|()| level.enqueue());
        level.assert_rejects("queue-full");
        assert_eq!(level.dump("dump_queues", "Index").len(), 8);
    });

    row("a quiet flow overtakes a busy one", queuing(1, 64, 1), &|level| {
        let held = level.hold();
        let first = level.enqueue();
        let _second = level.enqueue();
        let quiet = level.enqueue_as("quiet");
        // The busy flow is charged for this time, in which both flows wanted the seat.
        std::thread::sleep(std::time::Duration::from_millis(20));
        held.end();
        quiet.held().end();
        first.held();
    });

    for protocol in PROTOCOLS {
        row(&format!("a client leaves its queue, {protocol:?}"), queuing(1, 1, 1), &|level| {
            let held = level.hold();
            let counted = || cluster.metric_sum("request_total", &["429", "LIST", "pods"]);
            let before = counted();
            let mut leaver = protocol.send(&cluster.server, &get_as(&level.name, PODS));
            level.assert_queue_length(1);
            let next = level.enqueue();
            leaver.leave();
            level.assert_queue_length(1);
            assert_eq!(level.rejections("time-out"), 1);
            assert_becomes("the count of 429s", before + 1, counted);
            held.end();
            next.held();
        });
    }

    row("more shares serve a waiting request", queuing(0, 1, 1), &|level| {
        let waiting = level.enqueue();
        level.change(&queuing(1, 1, 1));
        waiting.held();
    });

    row("fewer shares apply to the next request", rejecting(2), &|level| {
        let _held = level.hold();
        level.change(&rejecting(1));
        level.assert_rejects("concurrency-limit");
    });

    row("a shorter queue applies to the next request", queuing(0, 1, 1), &|level| {
        let _waiting = level.enqueue();
        level.change(&json!({ "limitResponse": { "queuing": { "queueLengthLimit": 1 } } }));
        level.assert_rejects("queue-full");
    });

    row("a level gets queues, and loses them", rejecting(1), &|level| {
        let held = level.hold();
        level.change(&queuing(1, 1, 1));
        let waiting = level.enqueue();
        level.change(&json!({ "limitResponse": { "type": "Reject", "queuing": null } }));
        level.assert_rejects("concurrency-limit");
        held.end();
        waiting.held();
    });

    row("a deleted level serves its queue, and then goes", queuing(1, 1, 1), &|level| {
        let held = level.hold();
        let waiting = level.enqueue();
        assert_eq!(cluster.delete(&level.path()).0, 200);
        // Wait for the FlowSchema's `Dangling` condition. An idle level would be removed by then.
        let schema = format!("{FLOW_SCHEMAS}/{}", level.name);
        cluster.until(&schema, |_, schema| schema["status"]["conditions"][0]["status"] == "True");
        assert_eq!(cluster.status(&level.call()), 200);
        let quiescing = || level.dump("dump_priority_levels", "IsQuiescing");
        assert_eq!(quiescing(), ["true"]);
        held.end();
        waiting.held().end();
        wait_briefly_for("the level to go").until(quiescing, Vec::is_empty);
    });

    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}

#[test]
fn without_priority_and_fairness_reads_and_writes_have_their_own_seats() {
    let cluster = Cluster::start(&[
        "--enable-priority-and-fairness=false",
        "--max-requests-inflight=3",
        "--max-mutating-requests-inflight=2",
    ]);
    let read = Call::of("GET", PODS);
    let write = Call::of("DELETE", PODS);
    let by_user = |call: &Call| as_user("anybody", call.clone());

    let mut table = TestTable::default();
    for (name, call, seats, other) in [("reads", &read, 3, &write), ("writes", &write, 2, &read)] {
        table.row(name, || {
            let mut held = Vec::from_iter((0..seats).map(|_| cluster.hold(&by_user(call))));
            let head = cluster.response(&by_user(call)).head;
            assert_eq!((head.status, head.header("Retry-After")), (429, Some("1")));

            assert_eq!(cluster.status(&by_user(other)), 200, "the other kind");
            assert_eq!(cluster.status(call), 200, "an administrator");
            let mut watch = cluster.begin(&get_as("anybody", &format!("{PODS}?watch=1")));
            assert_eq!(watch.status(), 200, "a watch");

            let mut leaver = held.pop().unwrap();
            leaver.client.leave();
            assert_becomes("the status", 200, || cluster.status(&by_user(call)));
            cluster.hold(&by_user(call)).end();
            for request in held {
                request.end();
            }
        });
    }

    table.assert_all_passed();
}
