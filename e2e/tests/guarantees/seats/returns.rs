//! A request holds its seats while the server works on it, and returns them however it ends.

use e2e::case::Call;
use serde_json::json;

use super::clients::{PROTOCOLS, Protocol, SentRequest};
use super::cluster::{
    Cluster, STREAMING_LIST, TEMPLATE_BYTES, TEMPLATE_COUNT, TEMPLATES, as_user, get_as,
};
use super::mock::{ADMIT, AGGREGATED, AUTHORIZE};
use super::table::{TestTable, assert_becomes};
use crate::support::{CONFIG_MAPS, PODS, Requests as _, SECRETS, json_call, named};

const CONFIG_MAP_BYTES: usize = 1_000_000;

/// A response that does not fit into the buffers between the server and its client.
pub(super) struct LargeResponse {
    pub(super) name: String,
    pub(super) protocol: Protocol,
    pub(super) call: Call,
    seats: u64,
    /// A little less than the size of the response.
    bytes: usize,
}

/// Stores large objects, and returns requests that read them in different ways.
pub(super) fn large_responses(cluster: &Cluster) -> Vec<LargeResponse> {
    cluster.store_templates(TEMPLATE_COUNT, TEMPLATE_BYTES);
    cluster.store(CONFIG_MAPS, "large", json!({ "data": { "a": "x".repeat(CONFIG_MAP_BYTES) } }));

    let read = |query: &str| Call::of("GET", format!("{TEMPLATES}?resourceVersion=0&{query}"));
    let protobuf = read("").with_header("Accept", "application/vnd.kubernetes.protobuf");
    let table = read("includeObject=Object")
        .with_header("Accept", "application/json;as=Table;g=meta.k8s.io;v=v1");
    let web_socket = read("watch=1")
        .with_header("Connection", "Upgrade")
        .with_header("Upgrade", "websocket")
        .with_header("Origin", "https://localhost")
        .with_header("Sec-WebSocket-Version", "13")
        .with_header("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==");
    let get = Call::of("GET", format!("{CONFIG_MAPS}/large"));

    let all = TEMPLATE_COUNT * TEMPLATE_BYTES;
    let rows = [
        ("a get", Protocol::Http2, get, 1, CONFIG_MAP_BYTES),
        ("a list", Protocol::Http1, read(""), 10, all),
        ("a list", Protocol::Http2, read(""), 10, all),
        ("a list in protobuf", Protocol::Http2, protobuf, 10, all),
        ("a Table", Protocol::Http1, table, 10, all),
        ("a watch", Protocol::Http1, read("watch=1"), 10, all),
        ("a watch", Protocol::Http2, read("watch=1"), 10, all),
        ("a watch over a WebSocket", Protocol::Http1, web_socket, 10, all),
        ("a streaming list", Protocol::Http1, read(STREAMING_LIST), 10, all),
        ("a streaming list", Protocol::Http2, read(STREAMING_LIST), 10, all),
    ];
    Vec::from(rows.map(|(name, protocol, call, seats, bytes)| LargeResponse {
        name: format!("{name}, {protocol:?}"),
        protocol,
        call,
        seats,
        bytes,
    }))
}

/// Requests that make the server call the mock, each with the path of that call.
pub(super) fn requests_that_call_the_mock() -> [(&'static str, Call); 3] {
    [
        (AUTHORIZE, Call::of("GET", PODS)),
        (ADMIT, json_call("POST", format!("{SECRETS}?dryRun=All"), named("a"))),
        (AGGREGATED, Call::of("GET", AGGREGATED)),
    ]
}

pub(super) fn create_without_body(user: &str) -> Call {
    as_user(user, Call::of("POST", SECRETS))
        .with_header("Content-Type", "application/json")
        .with_header("Content-Length", "100")
}

fn read_at_least(client: &mut dyn SentRequest, bytes: usize) -> usize {
    let mut read = 0;
    while read < bytes {
        let length = client.read_some();
        assert_ne!(length, 0, "the response ended after {read} bytes");
        read += length;
    }
    read
}

#[test]
fn seats_are_held_until_the_client_has_its_response_or_leaves() {
    let cluster = Cluster::start(&[]);
    cluster.register_mock();
    let mut table = TestTable::default();
    large_response_rows(&cluster, &mut table);
    small_response_rows(&cluster, &mut table);
    waiting_rows(&cluster, &mut table);
    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}

fn large_response_rows(cluster: &Cluster, table: &mut TestTable) {
    let responses = large_responses(cluster);
    let counted = || cluster.metric_sum("resource_objects", &["podtemplates"]);
    assert_becomes("the count of objects", TEMPLATE_COUNT as u64, counted);

    for LargeResponse { name, protocol, call, seats, bytes } in responses {
        for (ending, leaves) in [("reads", false), ("leaves", true)] {
            table.row(&format!("{name}, the client {ending}"), || {
                let user = cluster.new_user();
                let mut client = protocol.send(&cluster.server, &as_user(&user, call.clone()));
                assert!(matches!(client.status(), 101 | 200));
                let read = read_at_least(&mut *client, bytes / 16);
                assert_eq!(cluster.seats_of(&user), seats, "the seats in use while it is sent");
                if leaves {
                    client.leave();
                } else {
                    read_at_least(&mut *client, bytes - read);
                }
                cluster.assert_returned(&user);
            });
        }
    }

    table.row("a watch that is not read reaches its own timeout", || {
        let user = cluster.new_user();
        let mut client =
            cluster.begin(&get_as(&user, &format!("{TEMPLATES}?watch=1&timeoutSeconds=1")));
        assert_eq!(client.status(), 200);
        cluster.assert_returned(&user);
    });
}

/// Small responses return their seats even if the client stays connected and reads only headers.
fn small_response_rows(cluster: &Cluster, table: &mut TestTable) {
    let version = cluster.get(SECRETS).1["metadata"]["resourceVersion"].take();
    let version = version.as_str().unwrap();
    let watch = |query: &str| Call::of("GET", format!("{SECRETS}?watch=1&{query}"));

    for (name, call, status) in [
        ("a watch of no objects", watch(""), 200),
        ("a streaming list of no objects", watch(STREAMING_LIST), 200),
        ("a create", json_call("POST", SECRETS, named("small")), 201),
        ("an invalid create", json_call("POST", SECRETS, named("-")), 422),
        ("a missing object", Call::of("GET", format!("{SECRETS}/missing")), 404),
        ("a watch that catches up", watch(&format!("resourceVersion={version}")), 200),
        ("a watch that selects nothing", watch("labelSelector=a"), 200),
        ("a watch from the future", watch("resourceVersion=99999999"), 200),
        ("a watch with a wrong selector", watch("fieldSelector=a%3Db"), 400),
    ] {
        table.row(name, || {
            let user = cluster.new_user();
            let kind = if call.path.contains("watch") { "watch" } else { "regular" };
            let mut client = cluster.begin(&as_user(&user, call));
            assert_eq!(client.status(), status);
            cluster.assert_returned(&user);
            let executed = "flowcontrol_request_execution_seconds_count";
            assert_eq!(cluster.metric_sum(executed, &[&user, kind]), 1);
        });
    }
}

fn waiting_rows(cluster: &Cluster, table: &mut TestTable) {
    for protocol in PROTOCOLS {
        for (path, call) in requests_that_call_the_mock() {
            table.row(&format!("the client leaves during a call to {path}, {protocol:?}"), || {
                let user = cluster.new_user();
                let mut held = cluster.intercept(path, protocol, &as_user(&user, call)).held();
                assert_eq!(cluster.seats_of(&user), 1);
                held.client.leave();
                cluster.assert_returned(&user);
            });
        }
        table.row(&format!("the client leaves before its body, {protocol:?}"), || {
            let user = cluster.new_user();
            let mut client = protocol.send(&cluster.server, &create_without_body(&user));
            assert_becomes("the seats in use", 1, || cluster.seats_of(&user));
            client.leave();
            cluster.assert_returned(&user);
        });
    }

    for (name, query, seats) in
        [("an aggregated list", "", 1), ("an aggregated watch", "?watch=1", 0)]
    {
        table.row(name, || {
            let user = cluster.new_user();
            let call = get_as(&user, &format!("{AGGREGATED}{query}"));
            let mut held = cluster.intercept(AGGREGATED, Protocol::Http1, &call).held();
            assert_eq!(cluster.seats_of(&user), seats, "before the response");
            held.mock_call.begin_response("{}\n");
            assert_eq!(held.client.status(), 200);
            assert_eq!(cluster.seats_of(&user), seats, "during the response");
            held.mock_call.end_response();
            cluster.assert_returned(&user);
        });
    }

    // The server finishes a commit even if the client disconnects. Such writes must keep their
    // seats, because nothing else limits their number.
    table.row("a write that goes on without its client", || {
        let user = cluster.new_user();
        cluster.store(
            PODS,
            "a",
            json!({ "spec": { "containers": [{ "name": "a", "image": "a" }] } }),
        );

        // Deleting a pod first sets its `deletionTimestamp` and then removes it. Admission sees
        // both.
        let removal = cluster.mock.intercept(ADMIT, "deletionTimestamp");
        let mut client = cluster.begin(&as_user(&user, Call::of("DELETE", format!("{PODS}/a"))));
        let removal = removal.wait();

        client.leave();
        let abandoned = || cluster.metric_sum("request_terminations_total", &["DELETE", "pods"]);
        assert_becomes("the count of abandoned deletes", 1, abandoned);
        assert_eq!(cluster.seats_of(&user), 1);
        removal.allow();
        cluster.assert_returned(&user);
    });
}
