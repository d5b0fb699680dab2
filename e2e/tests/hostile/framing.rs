//! Requests with ambiguous framing (request smuggling), and bodies that never end.

use super::*;

/// A raw SelfSubjectAccessReview request. `headers` supply the framing of the body.
fn review(headers: &str, body: &str) -> Vec<u8> {
    let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    let token = "Authorization: Bearer admintoken\r\nContent-Type: application/json";
    format!("POST {path} HTTP/1.1\r\nHost: a\r\n{token}\r\n{headers}\r\n\r\n{body}").into_bytes()
}

fn count_responses(bytes: &[u8]) -> usize {
    String::from_utf8_lossy(bytes).matches("HTTP/1.1 ").count()
}

#[test]
fn ambiguous_framing_cannot_smuggle_a_second_request() {
    let victim = Victim::start();
    let next = "GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";

    // By its chunks the body ends before `next`; by its Content-Length it ends inside `next`. A
    // proxy could pick either, so the server must close the connection after one response.
    let both = "Content-Length: 40\r\nTransfer-Encoding: chunked";
    let response = victim.exchange(&review(both, &format!("0\r\n\r\n{next}")));
    assert_eq!(count_responses(&response), 1, "{}", String::from_utf8_lossy(&response));

    for headers in [
        "Content-Length: 2\r\nContent-Length: 3",
        "Content-Length: 2, 3",
        "Content-Length: +2",
        "Content-Length: 2\r\nTransfer-Encoding: identity",
        "Transfer-Encoding: xchunked",
        "Transfer-Encoding : chunked",
        "Transfer-Encoding: chunked, identity",
        "Transfer-Encoding:\u{b}chunked",
        "X: a\r\n b",
        "X: a\u{0}b",
    ] {
        let response = victim.exchange(&review(headers, &format!("{{}}{next}")));
        let text = String::from_utf8_lossy(&response);
        assert!(text.starts_with("HTTP/1.1 400 "), "{headers:?}: {text}");
        assert_eq!(count_responses(&response), 1, "{headers:?}: {text}");
    }

    victim.assert_healthy();
}

#[test]
fn the_connection_is_kept_after_a_chunked_body_that_was_read_to_its_end() {
    let victim = Victim::start();
    let next = "GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    let body = format!("2\r\n{{}}\r\n0\r\n\r\n{next}");
    let response = victim.exchange(&review("Transfer-Encoding: chunked", &body));
    assert_eq!(count_responses(&response), 2, "{}", String::from_utf8_lossy(&response));
}

#[test]
fn chunked_bodies_and_chunk_extensions_are_bounded() {
    let victim = Victim::start();
    let chunk = format!("100000\r\n{}\r\n", "x".repeat(0x10_0000));
    let response = victim.exchange(&review("Transfer-Encoding: chunked", &chunk.repeat(4)));
    let text = String::from_utf8_lossy(&response);
    assert!(text.starts_with("HTTP/1.1 413 "), "{text}");
    for body in [format!("2;{}\r\n{{}}\r\n0\r\n\r\n", "x".repeat(1 << 20)), "f".repeat(1 << 20)] {
        let response = victim.exchange(&review("Transfer-Encoding: chunked", &body));
        let text = String::from_utf8_lossy(&response);
        assert!(response.is_empty() || text.starts_with("HTTP/1.1 400 "), "{text}");
    }
    victim.assert_healthy();
}

#[test]
fn a_body_that_never_ends_hits_the_request_timeout() {
    let victim = Victim::start_with(&["--request-timeout=2s"]);
    let mut slow: Vec<_> = (0..20).map(|_| victim.connect()).collect();
    for connection in &mut slow {
        connection.write_all(&review("Content-Length: 100", "{")).unwrap();
        connection.flush().unwrap();
    }
    for connection in slow {
        let response = read_response(&mut BufReader::new(connection), "POST").unwrap();
        let text = String::from_utf8_lossy(&response.body);
        assert_eq!(response.head.status, 504, "{text}");
        assert!(text.contains("did not complete within the allotted timeout"), "{text}");
    }
    victim.assert_healthy();
}

#[test]
fn unneeded_upgrade_headers_are_ignored() {
    let victim = Victim::start();
    for upgrade in ["h2c\r\nHTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA", "websocket", "SPDY/3.1"] {
        let head = format!(
            "GET /version HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, HTTP2-Settings, close\r\n\
             Upgrade: {upgrade}\r\n\r\n"
        );
        let response = victim.exchange(head.as_bytes());
        assert!(response.starts_with(b"HTTP/1.1 200 "), "{}", String::from_utf8_lossy(&response));
    }
    victim.assert_healthy();
}
