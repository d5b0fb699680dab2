//! Connections that are upgraded to another protocol.

use super::*;
use crate::connections::limits::DRAIN_MAX;

/// Requests the upgrade, reads the response and checks that the server receives data.
async fn upgrade(server: &RunningListener, stream: &mut TlsStream<TcpStream>) {
    let request = "GET /upgrade HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\n\
                   Upgrade: x\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    let head = read_until(stream, "\r\n\r\n!").await;
    assert!(head.starts_with("HTTP/1.1 101 "), "{head}");
    stream.write_all(b"?").await.unwrap();
    server.until_request_waits().await;
}

#[tokio::test]
async fn upgraded_connection_keeps_its_permit() {
    let pki = new_pki();
    let listener = TlsListener::bind(SocketAddr::from(([127, 0, 0, 1], 0)), pki.tls()).unwrap();
    let limiter = listener.limiter.clone();
    let server = RunningListener::run(listener);
    let mut first = pki.connect(&server, "http/1.1").await;
    upgrade(&server, &mut first).await;
    assert_eq!(limiter.taken(), 1);
}

#[tokio::test]
async fn upgraded_connection_is_closed_at_shutdown() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let mut stream = pki.connect(&server, "http/1.1").await;
    upgrade(&server, &mut stream).await;
    tokio::time::pause();
    let start = tokio::time::Instant::now();
    server.shutdown.graceful.cancel();
    server.ended.await.unwrap();
    assert!(start.elapsed() >= DRAIN_MAX);
    tokio::time::resume();
    assert_eq!(read_to_end(&mut stream).await, "");
}
