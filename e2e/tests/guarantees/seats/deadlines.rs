//! Tests the states that only the server's timers can end: stalled requests, waits in queues, and
//! loans of seats.
//!
//! kube-apiserver lets a client that does not read keep its seats. `docs/reference/limits.md`
//! promises that this server does not.

use std::any::Any;
use std::time::Duration;

use e2e::case::Sender;
use serde_json::json;

use super::clients::{PROTOCOLS, Protocol};
use super::cluster::{Cluster, as_user, get_as, queuing};
use super::mock::{AGGREGATED, AUTHORIZE};
use super::returns::{create_without_body, large_responses, requests_that_call_the_mock};
use super::table::{TestTable, assert_becomes, wait_briefly_for};
use crate::support::{PODS, Requests as _};

#[test]
fn a_stalled_request_returns_its_seats_at_its_deadline() {
    // All requests stall at the same time, so they need many seats.
    let cluster = Cluster::start(&["--request-timeout=4s", "--max-requests-inflight=4000"]);
    cluster.register_mock();
    cluster.add_level("jail", &queuing(0, 1, 1));
    let mut lender = queuing(1, 1, 1);
    lender["lendablePercent"] = json!(100);
    cluster.add_level("lender", &lender);

    let mut table = TestTable::default();
    let stalled = stall_requests(&cluster, &mut table);

    // The APF configuration no longer changes, so only the periodic adjustment of the seat limits
    // can end the loan.
    let ask_lender = || cluster.status(&get_as("lender", "/version?timeout=1s"));
    table.row("an idle level lends its seats", || {
        let limit =
            |name| cluster.metric_sum(&format!("flowcontrol_{name}_limit_seats"), &["lender"]);
        assert_eq!(["nominal", "current"].map(limit), [18, 0]);
        // The next adjustment sees this demand.
        ask_lender();
    });

    queue_wait_rows(&cluster, &mut table);
    for StalledRequest { name, user, .. } in &stalled {
        table.row(name, || cluster.assert_returned(user));
    }
    table.row("a level gets its lent seats back", || assert_becomes("the status", 200, ask_lender));

    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}

struct StalledRequest {
    name: String,
    user: String,
    _connections: Box<dyn Any>,
}

/// Starts one request for each way of stalling. The tests in [`super::returns`] show that such
/// requests hold seats.
fn stall_requests(cluster: &Cluster, table: &mut TestTable) -> Vec<StalledRequest> {
    let mut stalled = Vec::new();
    let mut stall = |name: &str, begin: &dyn Fn(&str) -> Box<dyn Any>| {
        table.row(name, || {
            let user = cluster.new_user();
            stalled.push(StalledRequest {
                name: name.to_owned(),
                _connections: begin(&user),
                user,
            });
        });
    };

    for response in large_responses(cluster) {
        stall(&format!("{}, the client stalls", response.name), &|user| {
            let call = as_user(user, response.call.clone());
            let mut client = response.protocol.send(&cluster.server, &call);
            // On a busy machine the deadline may come first.
            assert!(matches!(client.status(), 101 | 200 | 504));
            Box::new(client)
        });
    }

    for protocol in PROTOCOLS {
        stall(&format!("the body never comes, {protocol:?}"), &|user| {
            Box::new(protocol.send(&cluster.server, &create_without_body(user)))
        });
    }

    for (path, call) in requests_that_call_the_mock() {
        stall(&format!("{path} never responds"), &|user| {
            Box::new(cluster.intercept(path, Protocol::Http1, &as_user(user, call.clone())))
        });
    }

    stall("an aggregated list never ends", &|user| {
        let mut held =
            cluster.intercept(AGGREGATED, Protocol::Http1, &get_as(user, AGGREGATED)).held();
        held.mock_call.begin_response("{");
        Box::new(held)
    });
    stalled
}

/// A request waits in a queue for a quarter of its timeout. A busy machine can lengthen any wait,
/// so upper bounds are checked, with retries, by the order in which the server's own timers fire.
fn queue_wait_rows(cluster: &Cluster, table: &mut TestTable) {
    let jailed = |query: &str| get_as("jail", &format!("{PODS}?{query}"));
    let assert_empty = || assert_becomes("the queue's length", 0, || cluster.queue_length("jail"));

    for (name, query, milliseconds) in [
        ("the wait of a list", "", 1000),
        ("the wait of a list with a timeout", "timeout=1s", 250),
        ("the wait of a watch", "watch=1&timeout=1s", 1000),
    ] {
        table.row(name, || {
            let before = e2e::clock::now();
            let head = wait_briefly_for("a 429")
                .until(|| cluster.response(&jailed(query)).head, |head| head.status == 429);
            assert!(
                before.elapsed() >= Duration::from_millis(milliseconds),
                "{:?}",
                before.elapsed()
            );
            assert_eq!(head.header("Retry-After"), Some("1"));
        });
    }

    for (name, first, second) in [
        ("a watch waits no longer than a list", "watch=1", ""),
        ("a list waits no longer than a watch", "", "watch=1"),
    ] {
        table.row(name, || {
            assert_becomes("the queue's length after the later request", 0, || {
                assert_empty();
                let _first = cluster.begin(&jailed(first));
                cluster.status(&jailed(second));
                cluster.queue_length("jail")
            });
        });
    }

    table.row("the time before flow control counts as waiting", || {
        assert_becomes("the status, and the queue's length after it", (429, 1), || {
            assert_empty();
            let user = cluster.unique_name();
            let impersonation = cluster.mock.intercept(AUTHORIZE, &user);
            let call = get_as(&user, PODS).with_header("Impersonate-Group", "jail");
            let mut early = cluster.begin(&call.sent_by(Sender::Named("bob".to_owned())));
            let impersonation = impersonation.wait();
            cluster.status(&jailed("timeout=2s"));
            let _later = cluster.begin(&jailed("timeout=3s"));
            impersonation.allow();
            (early.status(), cluster.queue_length("jail"))
        });
    });
}
