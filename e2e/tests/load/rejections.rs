//! Clients that get a 429, especially those that retry immediately and ignore `Retry-After`.

use std::sync::atomic::{AtomicUsize, Ordering};

use e2e::case::Call;
use serde_json::json;

use crate::loaded::{LoadedServer, as_user, at_full_size, level};
use crate::support::{CONFIG_MAPS, LEVELS, json_call};

const REQUESTS_EACH: usize = 3;
/// The maximum number of connections that the clients share.
const CONNECTIONS: usize = 200;
/// The allowed memory growth between rounds, in kilobytes.
const GROWTH_MAX_KILOBYTES: u64 = 16 << 10;

/// Response counts of all clients.
#[derive(Debug, Default)]
struct Responses {
    served: AtomicUsize,
    rejected: AtomicUsize,
}

/// Sends the requests of `clients` distinct users over a shared set of connections.
fn storm(loaded: &LoadedServer, clients: usize, responses: &Responses) {
    let connections = clients.min(CONNECTIONS);

    std::thread::scope(|scope| {
        for connection in 0..connections {
            scope.spawn(move || {
                let mut client = loaded.client();
                for number in (connection..clients).step_by(connections) {
                    let call = as_user(Call::of("GET", "/version"), &format!("client-{number}"));

                    for _ in 0..REQUESTS_EACH {
                        let response = client.call(&call);
                        match response.head.status {
                            200 => responses.served.fetch_add(1, Ordering::Relaxed),
                            429 => {
                                let seconds = response.head.header("retry-after").unwrap();
                                assert!(seconds.parse::<u64>().unwrap() >= 1);
                                responses.rejected.fetch_add(1, Ordering::Relaxed)
                            }
                            other => panic!("answered with {other}"),
                        };
                    }
                }
            });
        }
    });
}

#[test]
fn clients_that_ignore_retry_after_cost_no_memory_and_every_request_is_counted() {
    // The requests that hold the seats must outlast the storms, however slow the machine is.
    let mut loaded = LoadedServer::start(&["--request-timeout=30m"]);
    loaded.create(LEVELS, "narrow", &level(1, 0));
    loaded.route("anybody", &[], "narrow", 500);
    let clients = if at_full_size() { 10_000 } else { 600 };
    let few = CONNECTIONS.max(clients / 10);
    let responses = Responses::default();
    let seats = loaded
        .metrics()
        .sum("apiserver_flowcontrol_current_limit_seats", &[("priority_level", "narrow")]);
    assert!((1.0..10.0).contains(&seats), "{seats} seats");

    let mut holders: Vec<_> = (0..seats as usize).map(|_| loaded.client()).collect();
    let held: Vec<_> = holders.iter_mut().map(|client| client.begin("holder").unwrap()).collect();

    // A warm-up round, for one-time allocations.
    storm(&loaded, few, &responses);
    let before = loaded.resident_kilobytes();
    storm(&loaded, clients, &responses);
    let after = loaded.resident_kilobytes();
    assert_eq!(responses.served.load(Ordering::Relaxed), 0, "somebody got a seat that was taken");

    for held in held {
        assert_eq!(held.finish(), 201);
    }
    storm(&loaded, few, &responses);
    println!("memory before {before} kB, after {after} kB; {responses:?}");
    assert!(after < before + GROWTH_MAX_KILOBYTES, "{before} kB grew to {after} kB");

    let served = responses.served.into_inner();
    let rejected = responses.rejected.into_inner();
    assert!(served > 0);
    assert_eq!(served + rejected, (clients + 2 * few) * REQUESTS_EACH);

    let metrics = loaded.metrics();
    let of_level = [("priority_level", "narrow")];
    let counted = |name: &str, labels: &[(&str, &str)]| metrics.sum(name, labels) as usize;
    let holders = seats as usize;
    assert_eq!(
        counted("apiserver_flowcontrol_dispatched_requests_total", &of_level),
        served + holders
    );
    assert_eq!(counted("apiserver_flowcontrol_rejected_requests_total", &of_level), rejected);
    let ended = [("code", "429"), ("subresource", "/version")];
    // For rejected requests, only the terminations metric has the path as its `subresource` label.
    assert_eq!(
        counted("apiserver_request_total", &[("code", "429"), ("subresource", "")]),
        rejected
    );
    assert_eq!(counted("apiserver_request_terminations_total", &ended), rejected);
    // As in kube-apiserver, `apiserver_request_total` has no series for this path.
    assert_eq!(counted("apiserver_request_total", &[("subresource", "/version")]), 0);
    let executed = "apiserver_flowcontrol_request_execution_seconds_count";
    assert_eq!(counted(executed, &of_level), served + holders);
    loaded.assert_idle();
}

#[test]
fn a_client_that_sends_a_large_body_before_it_reads_gets_retry_after() {
    let loaded = LoadedServer::start(&[]);
    loaded.create(LEVELS, "narrow", &level(1, 0));
    loaded.route("writer", &["writer"], "narrow", 500);
    let mut holders: Vec<_> = (0..10).map(|_| loaded.client()).collect();
    let _held: Vec<_> =
        holders.iter_mut().map_while(|client| client.begin("writer").ok()).collect();
    // The second size exceeds the socket buffers.
    for bytes in [900_000, 7 << 20] {
        let object = json!({ "metadata": { "name": "a" }, "data": { "a": "x".repeat(bytes) } });
        let call = as_user(json_call("POST", CONFIG_MAPS, object), "writer");
        let head = loaded.client().call(&call).head;
        assert_eq!(head.status, 429);
        assert!(head.header("retry-after").unwrap().parse::<u64>().unwrap() >= 1);
    }
}
