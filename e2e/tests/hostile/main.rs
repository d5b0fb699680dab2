//! Misbehaving clients: each gets a response or a closed connection, and the server stays healthy.
//!
//! The server binary is taken from `$APISERVER_BINARY`, or built if that is not set.

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod amplified;
mod floods;
mod framing;
#[cfg(target_os = "linux")]
mod growth;
mod http_2;
mod old_tls;
#[path = "../support/mod.rs"]
mod support;
mod unauthenticated;
mod unread_bodies;

use std::io::{BufReader, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use e2e::case::{Body, Call};
use e2e::http::{Connection, Response, Timeouts, read_response};
use e2e::usage;

use crate::support::{FLOW_SCHEMAS, Requests as _, Running};

/// The server must respond or close the connection within this time.
const TIMEOUT_SECONDS: u64 = 45;

/// The server under test. Most tests end by checking that it is still healthy.
struct Victim {
    server: Running,
}

impl Victim {
    fn start() -> Self {
        Self::start_with(&[])
    }

    fn start_with(flags: &[&str]) -> Self {
        Self { server: Running::with(flags) }
    }

    fn memory_kib(&self) -> u64 {
        usage::kilobytes(self.server.pid(), "VmRSS").unwrap()
    }

    fn connect(&self) -> Connection {
        let timeouts = Timeouts::of_seconds(TIMEOUT_SECONDS);
        self.server.target().address.connect(timeouts).unwrap()
    }

    fn tcp(&self) -> TcpStream {
        self.server.target().address.tcp(Duration::from_secs(TIMEOUT_SECONDS)).unwrap()
    }

    fn post(&self, text: impl Into<String>) -> Response {
        let call = Call::of("POST", FLOW_SCHEMAS)
            .with_header("Content-Type", "application/json")
            .with_body(Body::Text(text.into()));
        self.server.response(&call)
    }

    /// Sends bytes over TLS, and returns everything received until the connection is closed.
    fn exchange(&self, bytes: &[u8]) -> Vec<u8> {
        let mut connection = self.connect();
        // The server may close the connection before it has read everything.
        let _sent = connection.write_all(bytes).and_then(|()| connection.flush());
        read_until_closed(connection)
    }

    fn assert_healthy(mut self) {
        let response = self.server.response(&Call::of("GET", FLOW_SCHEMAS));
        assert_eq!(response.head.status, 200);
        assert_eq!(self.server.wait(Duration::ZERO), None, "it has ended");
        let log = self.server.log_tail();
        assert!(!log.contains("panicked"), "{log}");
    }
}

/// Reads until the peer closes the connection. Panics on timeout.
fn read_until_closed(mut from: impl std::io::Read) -> Vec<u8> {
    let mut all = Vec::new();
    if let Err(why) = from.read_to_end(&mut all) {
        assert!(!is_timeout(&why), "neither answered nor closed after {TIMEOUT_SECONDS} s");
    }
    all
}

fn is_timeout(error: &std::io::Error) -> bool {
    matches!(error.kind(), std::io::ErrorKind::TimedOut | std::io::ErrorKind::WouldBlock)
}

fn code(response: &Response) -> u64 {
    let status: serde_json::Value = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(status["kind"], "Status");
    status["code"].as_u64().unwrap()
}

#[test]
fn a_body_of_ten_megabytes_is_too_large() {
    let victim = Victim::start();
    let body = format!(r#"{{"metadata":{{"name":"{}"}}}}"#, "a".repeat(10 << 20));
    let response = victim.post(body);
    assert_eq!((response.head.status, code(&response)), (413, 413));
    victim.assert_healthy();
}

#[test]
fn truncated_json_is_a_bad_request() {
    let victim = Victim::start();
    for text in [r#"{"metadata":{"name":"a"#, "{", "[", "\"", "{\"a\":", "nul", "\u{0}"] {
        let response = victim.post(text);
        assert_eq!((response.head.status, code(&response)), (400, 400), "{text:?}");
    }
    victim.assert_healthy();
}

#[test]
fn json_a_thousand_levels_deep_is_rejected() {
    let victim = Victim::start();
    for (open, close) in [("[", "]"), (r#"{"a":"#, "}")] {
        for depth in [1_000, 100_000] {
            let inner = format!("{}1{}", open.repeat(depth), close.repeat(depth));
            for text in
                [inner.clone(), format!(r#"{{"metadata":{{"name":"x","labels":{inner}}}}}"#)]
            {
                let status = victim.post(text).head.status;
                assert!((400..500).contains(&status), "{status} for {depth} levels");
            }
        }
    }

    let patch = format!("{}1{}", r#"{"a":"#.repeat(1_000), "}".repeat(1_000));
    let call = Call::of("PATCH", format!("{FLOW_SCHEMAS}/global-default"))
        .with_header("Content-Type", "application/merge-patch+json")
        .with_body(Body::Text(patch));
    let status = victim.server.status(&call);
    assert!((400..500).contains(&status), "{status}");
    victim.assert_healthy();
}

#[test]
fn malformed_requests_get_an_error_or_a_closed_connection() {
    let victim = Victim::start();
    let long = "x".repeat(2 << 20);

    for text in [
        "nonsense\r\n\r\n".to_owned(),
        "GET / HTTP/9.9\r\n\r\n".to_owned(),
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: -1\r\n\r\n".to_owned(),
        "GET / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n".to_owned(),
        "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n".to_owned(),
        "GET / HTTP/1.1\r\nno colon\r\n\r\n".to_owned(),
        format!("GET /{long} HTTP/1.1\r\nHost: a\r\n\r\n"),
        format!("GET / HTTP/1.1\r\nHost: a\r\nX: {long}\r\n\r\n"),
        format!("GET / HTTP/1.1\r\n{}\r\n", "A: b\r\n".repeat(10_000)),
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\ngarbage instead of frames".to_owned(),
    ] {
        let response = victim.exchange(text.as_bytes());
        let start = String::from_utf8_lossy(&response[..response.len().min(80)]).into_owned();
        let rejected = response.is_empty()
            || start.starts_with("HTTP/1.1 4")
            || start.starts_with("HTTP/1.1 5")
            || !start.starts_with("HTTP");
        assert!(rejected, "{:?} got {start:?}", &text[..text.len().min(40)]);
    }

    victim.assert_healthy();
}

#[test]
#[ignore = "slow: waits half a minute for the header timeout"]
fn headers_that_never_end_do_not_hold_a_connection_for_ever() {
    let victim = Victim::start();
    let mut slow: Vec<_> = (0..20).map(|_| victim.connect()).collect();
    for connection in &mut slow {
        connection.write_all(b"GET /readyz HTTP/1.1\r\nHost: a\r\nX-Slow: ").unwrap();
    }

    // HTTP allows empty lines before a request, so this client also counts as sending headers.
    let mut only_empty_lines = victim.connect();
    only_empty_lines.write_all(b"\r\n\r\n\r\n").unwrap();
    only_empty_lines.flush().unwrap();
    slow.push(only_empty_lines);

    let response = victim.server.response(&Call::of("GET", FLOW_SCHEMAS));
    assert_eq!(response.head.status, 200, "slow clients keep others waiting");
    for connection in slow {
        let response = read_until_closed(connection);
        assert!(response.is_empty() || response.starts_with(b"HTTP/1.1 4"));
    }
    victim.assert_healthy();
}

#[test]
fn a_half_closed_connection_gets_its_response_or_is_closed() {
    let victim = Victim::start();
    let target = victim.server.target();
    let request = target.message(&Call::of("GET", FLOW_SCHEMAS)).unwrap();
    let mut connection = victim.connect();
    connection.write_all(&request.to_bytes(&target.address)).unwrap();
    connection.flush().unwrap();
    connection.socket().shutdown(Shutdown::Write).unwrap();
    let response = read_until_closed(connection);
    assert!(response.is_empty() || response.starts_with(b"HTTP/1.1 200"));
    victim.assert_healthy();
}

#[test]
fn a_client_that_leaves_in_the_middle_of_a_body_creates_nothing() {
    let victim = Victim::start();
    let target = victim.server.target();
    let body = r#"{"metadata":{"name":"half"},"spec":{"matchingPrecedence":900,"priorityLevelConfiguration":{"name":"exempt"}}}"#;
    let call = Call::of("POST", FLOW_SCHEMAS)
        .with_header("Content-Type", "application/json")
        .with_body(Body::Text(body.to_owned()));
    let bytes = target.message(&call).unwrap().to_bytes(&target.address);

    for sent in [bytes.len() - 1, bytes.len() - body.len(), 20] {
        let mut connection = victim.connect();
        connection.write_all(&bytes[..sent]).unwrap();
        connection.flush().unwrap();
        connection.socket().shutdown(Shutdown::Write).unwrap();
        let response = read_until_closed(connection);
        assert!(response.is_empty() || response.starts_with(b"HTTP/1.1 4"), "after {sent} bytes");
    }

    let get = Call::of("GET", format!("{FLOW_SCHEMAS}/half"));
    assert_eq!(target.call(&get).unwrap().head.status, 404);
    victim.assert_healthy();
}

#[test]
fn a_connection_that_is_not_tls_is_closed() {
    let victim = Victim::start();
    for bytes in [
        b"GET / HTTP/1.1\r\nHost: a\r\n\r\n".to_vec(),
        b"SSH-2.0-OpenSSH_9.0\r\n".to_vec(),
        vec![0; 4096],
        vec![0xff; 4096],
        vec![0x16, 0x03, 0x01, 0xff, 0xff, 0x01],
        (0..=255).cycle().take(100_000).collect(),
    ] {
        let mut socket = victim.tcp();
        // The server may close the connection before it has read everything.
        let _sent = socket.write_all(&bytes);
        let _shut = socket.shutdown(Shutdown::Write);
        let _response = read_until_closed(socket);
    }
    victim.assert_healthy();
}

#[test]
fn idle_connections_do_not_block_other_clients() {
    let victim = Victim::start();
    let _silent: Vec<_> = (0..200).map(|_| victim.tcp()).collect();
    victim.assert_healthy();
}

#[test]
fn a_connection_is_kept_for_the_next_request() {
    let victim = Victim::start();
    let target = victim.server.target();
    let bytes = target.message(&Call::of("GET", FLOW_SCHEMAS)).unwrap().to_bytes(&target.address);
    let mut connection = BufReader::new(victim.connect());
    for _ in 0..100 {
        connection.get_mut().write_all(&bytes).unwrap();
        connection.get_mut().flush().unwrap();
        assert_eq!(read_response(&mut connection, "GET").unwrap().head.status, 200);
    }
    victim.assert_healthy();
}
