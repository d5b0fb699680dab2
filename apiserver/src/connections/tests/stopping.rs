use std::time::Duration;

use eventually::wait_for;

use super::*;
use crate::connections::limits::DRAIN_MAX;

#[tokio::test]
async fn a_stopped_server_ends_idle_connections_and_closes_its_port() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let _silent = server.socket().await;
    let mut idle = pki.connect(&server, "http/1.1").await;
    send_get(&mut idle, "/").await;
    read_until(&mut idle, "HTTP/1 anonymous").await;
    server.shutdown.graceful.cancel();
    server.ended.await.unwrap();
    assert_eq!(read_to_end(&mut idle).await, "");
    assert!(TcpStream::connect(server.address).await.is_err());
}

#[tokio::test]
async fn busy_connection_is_closed_after_the_drain_timeout() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let mut busy = pki.connect(&server, "http/1.1").await;
    send_get(&mut busy, "/wait").await;
    server.until_request_waits().await;
    tokio::time::pause();
    let start = tokio::time::Instant::now();
    server.shutdown.graceful.cancel();
    server.ended.await.unwrap();
    let took = start.elapsed();
    assert!(took >= DRAIN_MAX && took < DRAIN_MAX + Duration::from_millis(10), "{took:?}");
    tokio::time::resume();
    assert_eq!(read_to_end(&mut busy).await, "");
}

#[tokio::test]
async fn immediate_shutdown_does_not_wait() {
    let pki = new_pki();
    let server = RunningListener::start(pki.tls());
    let mut busy = pki.connect(&server, "http/1.1").await;
    send_get(&mut busy, "/wait").await;
    server.until_request_waits().await;
    tokio::time::pause();
    let start = tokio::time::Instant::now();
    server.shutdown.graceful.cancel();
    server.shutdown.immediate.cancel();
    server.ended.await.unwrap();
    assert!(start.elapsed() < DRAIN_MAX);
}

#[tokio::test]
async fn excess_connections_are_closed_until_a_permit_is_free() {
    let pki = new_pki();
    let listener = TlsListener::bind(SocketAddr::from(([127, 0, 0, 1], 0)), pki.tls()).unwrap();
    let listener = listener.with_bounds(Bounds { connections_max: 1, ..Bounds::default() });
    let limiter = listener.limiter.clone();
    let server = RunningListener::run(listener);
    let first = pki.connect(&server, "http/1.1").await;
    assert_eq!(read_to_end(&mut server.socket().await).await, "");
    drop(first);
    wait_for("the connection's release")
        .until_async(async || limiter.taken(), |taken| *taken == 0)
        .await;
    let _second = pki.connect(&server, "http/1.1").await;
    server.shutdown.graceful.cancel();
    server.ended.await.unwrap();
}
