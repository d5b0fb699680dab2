//! Limits on the work that unauthenticated clients can cause before APF gives a request seats.

use std::net::TcpListener;
use std::sync::mpsc;

use e2e::case::Sender;
use parking_lot::Mutex;
use serde_json::json;
use tempfile::NamedTempFile;

use super::*;
use crate::support::kubeconfig_for;

/// More requests than may wait for a webhook, and more than the runtime has blocking threads.
const CLIENTS: usize = 600;
const WAITING_MAX: usize = 256;
const GROWTH_MAX_KIB: u64 = 100 << 10;

/// A webhook that accepts connections and never responds, and its kubeconfig.
fn silent_webhook() -> (TcpListener, NamedTempFile) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let server = format!("http://{}/", listener.local_addr().unwrap());
    let kubeconfig = kubeconfig_for(&json!({"server": server}), &json!({}));
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, kubeconfig.to_string()).unwrap();
    (listener, file)
}

/// Opens a connection and sends one request on it. The server then lets it stay idle for much
/// longer than an unused one, and a busy machine needs that time to open all connections.
fn used_connection(victim: &Victim) -> Connection {
    let target = victim.server.target();
    let request = target.message(&Call::of("GET", "/livez/ping")).unwrap();
    let mut connection = target.address.connect(Timeouts::of_seconds(120)).unwrap();
    connection.write_all(&request.to_bytes(&target.address)).unwrap();
    connection.flush().unwrap();
    let response = read_response(&mut BufReader::new(&mut connection), "GET").unwrap();
    assert_eq!(response.head.status, 200);
    connection
}

/// Sends requests that each need their own webhook review. Asserts that `WAITING_MAX` of them wait
/// and the rest get 429.
fn assert_waiting_is_limited(flags: &[&str], config_flag: &str, head: fn(usize) -> String) {
    // Two of these tests at once would not fit into a hard limit of 1,024 open files.
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock();

    let (_webhook, kubeconfig) = silent_webhook();
    let config = format!("{config_flag}={}", kubeconfig.path().display());
    let victim = Victim::start_with(&[flags, &[&config]].concat());
    let before = victim.memory_kib();

    // Connect first, so that no review times out while others are still in their TLS handshake.
    let connections: Vec<_> = (0..CLIENTS).map(|_| used_connection(&victim)).collect();
    let (sender, statuses) = mpsc::sync_channel(CLIENTS);
    for (number, mut connection) in connections.into_iter().enumerate() {
        write!(connection, "{}\r\nHost: a\r\n\r\n", head(number)).unwrap();
        connection.flush().unwrap();
        let sender = sender.clone();
        std::thread::spawn(move || {
            let response = read_response(&mut BufReader::new(connection), "GET");
            sender.send(response.ok().map(|response| response.head.status))
        });
    }

    let first: Vec<_> = statuses.iter().take(CLIENTS - WAITING_MAX).collect();
    assert_eq!(first, [Some(429); CLIENTS - WAITING_MAX]);
    let grown = victim.memory_kib().saturating_sub(before);
    assert!(grown < GROWTH_MAX_KIB, "{grown} KiB");

    victim.assert_healthy();
    drop(sender);
    assert!(statuses.iter().all(|status| status != Some(429)));
}

const WEBHOOK_MODE: &[&str] = &["--authorization-mode=Webhook"];
const AUTHORIZATION: &str = "--authorization-webhook-config-file";

#[test]
fn impersonations_waiting_for_a_webhook_are_limited() {
    assert_waiting_is_limited(WEBHOOK_MODE, AUTHORIZATION, |number| {
        format!("GET /version HTTP/1.1\r\nImpersonate-User: user{number}")
    });
}

#[test]
fn requests_without_seats_waiting_for_a_webhook_are_limited() {
    assert_waiting_is_limited(WEBHOOK_MODE, AUTHORIZATION, |number| {
        format!("GET /api/v1/namespaces/a/pods/pod{number}/log HTTP/1.1")
    });
}

#[test]
fn tokens_waiting_for_a_webhook_are_limited() {
    assert_waiting_is_limited(&[], "--authentication-token-webhook-config-file", |number| {
        format!("GET /version HTTP/1.1\r\nAuthorization: Bearer token{number}")
    });
}

#[test]
fn a_response_echoes_only_a_bounded_part_of_the_request() {
    let victim = Victim::start();
    let long = "<".repeat(200_000);
    let escaped = "%3C".repeat(20_000);
    let get = |path: String| Call::of("GET", path).sent_by(Sender::Anonymous);
    let version = || get("/version".to_owned());
    for (call, status) in [
        (version().with_header("Impersonate-User", &long), 403),
        (version().with_header("Impersonate-Group", &long), 400),
        (version().with_header("Audit-ID", &long), 200),
        (get(format!("/version?timeout={escaped}")), 400),
        (get(format!("/api/v1/watch?{escaped}")), 500),
        (get(format!("/api/v1/namespaces/a/pods/{escaped}/log")), 403),
        (get(format!("/apis/{escaped}/v1/a")), 403),
        (get(format!("/{escaped}")), 403),
    ] {
        let response = victim.server.response(&call);
        let bytes = response.body.len() + format!("{:?}", response.head).len();
        assert_eq!(response.head.status, status);
        assert!(bytes < 64 << 10, "{bytes} bytes with {status}");
    }
    victim.assert_healthy();
}

#[test]
fn a_query_has_at_most_a_thousand_parameters() {
    let victim = Victim::start();
    for (parameters, status) in [(1000, 200), (1001, 400), (30_000, 400)] {
        let path = format!("/version?{}", vec!["a"; parameters].join("&"));
        let call = Call::of("GET", path).sent_by(Sender::Anonymous);
        assert_eq!(victim.server.status(&call), status);
    }
    victim.assert_healthy();
}

#[test]
#[ignore = "slow: needs many requests to show a leak"]
fn long_tokens_and_headers_leak_no_memory() {
    let victim = Victim::start();
    let send = |number: usize| {
        let text = format!("{number}{}", "A".repeat(60_000));
        let call = Call::of("GET", "/version").sent_by(Sender::Anonymous);
        let call = call.with_header("Authorization", &format!("Bearer {text}.{text}.A"));
        let call =
            call.with_header("Accept", &"a/b,".repeat(15_000)).with_header("User-Agent", &text);
        assert_eq!(victim.server.status(&call), 401);
    };

    for number in 0..10 {
        send(number);
    }
    let before = victim.memory_kib();
    for number in 10..70 {
        send(number);
    }
    let grown = victim.memory_kib().saturating_sub(before);
    assert!(grown < 8 << 10, "{grown} KiB");
    victim.assert_healthy();
}
