use settings::config::{MinVersion, Protocol};

use super::*;

#[tokio::test]
async fn http_1_requests_are_served_in_sequence() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    for protocol in ["http/1.1", ""] {
        let mut stream = pki.connect(&server, protocol).await;
        for _ in 0..2 {
            send_get(&mut stream, "/").await;
            let answer = read_until(&mut stream, "HTTP/1 anonymous").await;
            assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
            assert!(answer.contains("\r\ndate: ") && !answer.contains("\r\nserver: "), "{answer}");
        }
    }
}

#[tokio::test]
async fn http_2_requests_share_a_connection() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let stream = pki.connect(&server, "h2").await;
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    let driver = tokio::spawn(connection);
    let mut client = client.ready().await.unwrap();
    let (waiting, _) = client.send_request(h2_get("/wait"), true).unwrap();
    let (answered, _) = client.send_request(h2_get("/"), true).unwrap();
    assert_eq!(read_body(answered).await, "HTTP/2 anonymous");
    assert_eq!(client.current_max_send_streams(), 250);
    drop(waiting);
    driver.abort();
}

#[tokio::test]
async fn a_handler_can_close_the_connection_after_its_response() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let mut stream = pki.connect(&server, "http/1.1").await;
    send_get(&mut stream, "/close").await;
    let answer = read_to_end(&mut stream).await;
    assert!(answer.contains("\r\nconnection: close\r\n"), "{answer}");
    assert!(answer.ends_with("HTTP/1 anonymous"), "{answer}");

    let stream = pki.connect(&server, "h2").await;
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    let driver = tokio::spawn(connection);
    let mut client = client.ready().await.unwrap();
    let (answered, _) = client.send_request(h2_get("/close"), true).unwrap();
    assert_eq!(read_body(answered).await, "HTTP/2 anonymous");
    // The server sends GOAWAY without an error, so the connection ends although the client keeps it
    // open.
    driver.await.unwrap().unwrap();
}

#[tokio::test]
async fn plain_http_is_rejected() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let mut stream = server.socket().await;
    send_get(&mut stream, "/").await;
    assert_eq!(
        read_to_end(&mut stream).await,
        "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"
    );
}

#[tokio::test]
async fn invalid_bytes_close_only_their_own_connection() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    for garbage in [&b"\x00\x01\x02\x03\x04\x05\x06\x07"[..], b"SSH-2.0-client\r\n", &[22, 3, 1]] {
        let mut stream = server.socket().await;
        stream.write_all(garbage).await.unwrap();
        stream.shutdown().await.unwrap();
        read_to_end(&mut stream).await;
    }
    let mut stream = pki.connect(&server, "http/1.1").await;
    stream.write_all(b"\x00\x01 garbage inside TLS\r\n\r\n").await.unwrap();
    assert!(read_to_end(&mut stream).await.starts_with("HTTP/1.1 400 Bad Request\r\n"));
    let mut stream = pki.connect(&server, "http/1.1").await;
    send_get(&mut stream, "/").await;
    read_until(&mut stream, "HTTP/1 anonymous").await;
}

#[tokio::test]
async fn oversized_headers_are_rejected() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let (mut reader, mut writer) = tokio::io::split(pki.connect(&server, "http/1.1").await);
    let head = format!("GET / HTTP/1.1\r\nHost: localhost\r\nX: {}", "x".repeat(300 * 1024));
    // Ignore write errors: the server may close the connection before it has read all the headers.
    let sent = tokio::spawn(async move { drop(writer.write_all(head.as_bytes()).await) });
    let answer = read_to_end(&mut reader).await;
    assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");
    sent.await.unwrap();
}

#[tokio::test]
async fn headers_for_many_groups_are_accepted() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    for (headers, expected) in [(900, "HTTP/1.1 200 "), (2_000, "HTTP/1.1 431 ")] {
        let mut stream = pki.connect(&server, "http/1.1").await;
        let groups = "Impersonate-Group: g\r\n".repeat(headers);
        let head = format!("GET /close HTTP/1.1\r\nHost: localhost\r\n{groups}\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();
        let answer = read_to_end(&mut stream).await;
        assert!(answer.starts_with(expected), "{headers}: {answer}");
    }
}

#[tokio::test]
async fn an_http_1_1_request_needs_exactly_one_host_header() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    for (head, expected) in [
        ("GET /close HTTP/1.1\r\nHost: a\r\n", "HTTP/1.1 200 "),
        ("GET /close HTTP/1.1\r\nHost: a\r\nHost: b\r\n", "HTTP/1.1 400 "),
        ("GET /close HTTP/1.1\r\n", "HTTP/1.1 400 "),
        ("GET /close HTTP/1.0\r\n", "HTTP/1.0 200 "),
    ] {
        let mut stream = pki.connect(&server, "http/1.1").await;
        stream.write_all(format!("{head}\r\n").as_bytes()).await.unwrap();
        let answer = read_to_end(&mut stream).await;
        assert!(answer.starts_with(expected), "{head}: {answer}");
    }
}

#[tokio::test]
async fn stream_limit_and_tls_version_follow_the_flags() {
    let pki = new_pki();
    let protocol = Protocol { min_version: MinVersion::Tls13, ..Protocol::default() };
    let tls = ServerTls::new(
        https::crypto::provider(),
        &protocol,
        &file("server.crt", &pki.server.certificate),
        &file("server.key", &pki.server.key),
        ClientAuthorities::default(),
    );
    let anywhere = SocketAddr::from(([127, 0, 0, 1], 0));
    let listener = TlsListener::bind(anywhere, tls.unwrap()).unwrap();
    let server =
        RunningListener::run(listener.with_bounds(Bounds { streams_max: 7, ..Bounds::default() }));
    let stream = pki.connect(&server, "h2").await;
    assert_eq!(stream.get_ref().1.protocol_version(), Some(rustls::ProtocolVersion::TLSv1_3));
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    let driver = tokio::spawn(connection);
    let mut client = client.ready().await.unwrap();
    let (answered, _) = client.send_request(h2_get("/"), true).unwrap();
    read_body(answered).await;
    assert_eq!(client.current_max_send_streams(), 7);
    driver.abort();

    let old = pki.connector_with_versions(&[&rustls::version::TLS12], "http/1.1", None);
    let localhost = ServerName::try_from("localhost").unwrap();
    assert!(old.connect(localhost, server.socket().await).await.is_err());
}

#[tokio::test]
async fn credential_headers_are_redacted() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let mut stream = pki.connect(&server, "http/1.1").await;
    let headers = "Authorization: Bearer abc\r\nSec-WebSocket-Protocol: def\r\nX: y";
    let request = format!("GET /close HTTP/1.1\r\nHost: a\r\n{headers}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let answer = read_to_end(&mut stream).await;
    assert!(answer.contains("Sensitive") && answer.contains("\"y\""), "{answer}");
    assert!(!answer.contains("abc") && !answer.contains("def"), "{answer}");
}
