//! Request bodies that arrive after the server has already rejected the request.

use super::*;

/// The head of an anonymous POST, which is rejected before its body is read.
fn head(headers: &str) -> String {
    format!("POST {FLOW_SCHEMAS} HTTP/1.1\r\nHost: a\r\n{headers}\r\n\r\n")
}

fn read_rejection(connection: &mut BufReader<Connection>) -> Option<String> {
    let response = read_response(connection, "POST").unwrap();
    assert_eq!(response.head.status, 403);
    response.head.header("connection").map(str::to_owned)
}

impl Victim {
    fn begin(&self, text: &str) -> BufReader<Connection> {
        let mut connection = BufReader::new(self.connect());
        send(&mut connection, text);
        connection
    }
}

fn send(connection: &mut BufReader<Connection>, text: &str) {
    connection.get_mut().write_all(text.as_bytes()).unwrap();
    connection.get_mut().flush().unwrap();
}

#[test]
fn the_connection_is_kept_when_a_body_comes_late() {
    let victim = Victim::start();
    let mut connection = BufReader::new(victim.connect());
    for (headers, body) in
        [("Content-Length: 2", "{}"), ("Transfer-Encoding: chunked", "2\r\n{}\r\n0\r\n\r\n")]
    {
        for _ in 0..50 {
            // Send the head and the body in separate TLS records.
            send(&mut connection, &head(headers));
            send(&mut connection, body);
            assert_eq!(read_rejection(&mut connection), None);
        }
    }

    let large = "x".repeat(200 << 10);
    send(&mut connection, &format!("{}{large}", head("Content-Length: 204800")));
    assert_eq!(read_rejection(&mut connection), None);
    send(&mut connection, &head("Content-Length: 0"));
    assert_eq!(read_rejection(&mut connection), None);
    victim.assert_healthy();
}

#[test]
#[ignore = "slow: waits for the timeouts of bodies that never come"]
fn the_connection_ends_where_a_body_is_too_long_or_never_comes() {
    let victim = Victim::start();
    let endless = format!("{}\r\n", "10000\r\n".to_owned() + &"x".repeat(0x1_0000)).repeat(5);
    for (headers, body) in [
        ("Content-Length: 1000000000", ""),
        ("Content-Length: 100", ""),
        ("Content-Length: 100\r\nExpect: 100-continue", ""),
        ("Transfer-Encoding: chunked", "2\r\n{}\r\n"),
        ("Transfer-Encoding: chunked", &endless),
    ] {
        let mut connection = victim.begin(&head(headers));
        // The server may close the connection before it has read everything.
        let _sent = connection.get_mut().write_all(body.as_bytes());
        let _flushed = connection.get_mut().flush();
        assert_eq!(read_rejection(&mut connection).as_deref(), Some("close"), "{headers}");
        assert_eq!(read_until_closed(connection), b"", "{headers}");
    }
    victim.assert_healthy();
}

#[test]
fn a_client_that_sends_a_large_body_before_it_reads_gets_the_status() {
    let victim = Victim::start();
    // The body exceeds the socket buffers, so sending it succeeds only if the server reads it.
    let body = "x".repeat(0x70_0000);
    let length = format!("Content-Length: {}", body.len());
    let chunked = format!("700000\r\n{body}\r\n0\r\n\r\n");
    for (headers, body, status) in [
        (length.clone(), &body, 403),
        (format!("{length}\r\nAuthorization: Bearer wrong"), &body, 401),
        (format!("{length}\r\nExpect: 100-continue"), &body, 403),
        ("Transfer-Encoding: chunked".to_owned(), &chunked, 403),
    ] {
        let mut connection = victim.begin(&head(&headers));
        send(&mut connection, body);
        let response = read_response(&mut connection, "POST").unwrap();
        assert_eq!(response.head.status, status, "{headers}");
    }
}

#[test]
fn a_rejected_body_is_not_read_without_end() {
    let victim = Victim::start();
    let mut connection = victim.begin(&head("Content-Length: 1000000000"));
    let mebibyte = vec![b'x'; 1 << 20];
    assert!((0..64).any(|_| connection.get_mut().write_all(&mebibyte).is_err()));
    victim.assert_healthy();
}
