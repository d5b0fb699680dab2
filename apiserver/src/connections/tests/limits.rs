//! Timeouts, in virtual time: the clock advances to the next timer whenever all tasks are idle.

use std::time::Duration;

use tokio::io::DuplexStream;
use tokio::time::Instant;

use settings::config::STREAMS_MAX;

use super::*;
use crate::connections::limits::{
    ANSWER_STALL_MAX, HANDSHAKE_MAX, HEAD_MAX, IDLE_MAX, PING_INTERVAL, PING_TIMEOUT, UNREAD_MAX,
    WRITE_STALL_MAX,
};
use crate::connections::serve::serve;

/// Serves a connection over an in-memory pipe. Returns the client's end, the shutdown tokens and
/// the server's task.
pub(super) fn serve_pipe(pki: &TestPki) -> (DuplexStream, Shutdown, JoinHandle<()>) {
    let (ours, theirs) = tokio::io::duplex(64 * 1024);
    let tls = pki.tls();
    let shutdown = Shutdown::default();
    let server_shutdown = shutdown.clone();
    let peer = SocketAddr::from(([192, 0, 2, 1], 1));
    let deadline = Instant::now() + HANDSHAKE_MAX;
    let served = tokio::spawn(async move {
        serve(
            theirs,
            peer,
            deadline,
            tokio::sync::watch::channel(tls).1,
            EchoHandler::new(),
            &server_shutdown,
            STREAMS_MAX,
        )
        .await;
    });
    (ours, shutdown, served)
}

/// The time until the connection ends, in whole seconds.
async fn time_until_closed(since: Instant, served: JoinHandle<()>) -> Duration {
    served.await.unwrap();
    Duration::from_secs(since.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn missing_handshake_times_out() {
    let pki = new_pki();
    let start = Instant::now();
    let (_stream, _shutdown, served) = serve_pipe(&pki);
    assert_eq!(time_until_closed(start, served).await, HANDSHAKE_MAX);
}

#[tokio::test(start_paused = true)]
async fn connection_without_a_request_is_closed() {
    let pki = new_pki();
    for protocol in ["http/1.1", "h2"] {
        let start = Instant::now();
        let (stream, _shutdown, served) = serve_pipe(&pki);
        let _stream = tls_handshake(&pki.connector(protocol, None), stream).await;
        assert_eq!(time_until_closed(start, served).await, HEAD_MAX, "{protocol}");
    }
}

#[tokio::test(start_paused = true)]
async fn incomplete_headers_time_out() {
    let pki = new_pki();
    for (is_first, expected) in [(true, HEAD_MAX), (false, IDLE_MAX)] {
        let (stream, _shutdown, served) = serve_pipe(&pki);
        let mut stream = tls_handshake(&pki.connector("http/1.1", None), stream).await;
        if !is_first {
            send_get(&mut stream, "/").await;
            read_until(&mut stream, "HTTP/1 anonymous").await;
        }
        let start = Instant::now();
        stream.write_all(b"GET / HTTP/1.1\r\nHost: ").await.unwrap();
        assert_eq!(time_until_closed(start, served).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn draining_an_unread_body_times_out() {
    let pki = new_pki();
    let (stream, _shutdown, served) = serve_pipe(&pki);
    let mut stream = tls_handshake(&pki.connector("http/1.1", None), stream).await;
    let head = b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n";
    stream.write_all(head).await.unwrap();
    tokio::time::sleep(UNREAD_MAX / 2).await;
    stream.write_all(b"{}").await.unwrap();
    let answer = read_until(&mut stream, "HTTP/1 anonymous").await;
    assert!(!answer.contains("connection: close"), "{answer}");
    let start = Instant::now();
    stream.write_all(head).await.unwrap();
    let answer = read_until(&mut stream, "HTTP/1 anonymous").await;
    assert!(answer.contains("connection: close"), "{answer}");
    assert_eq!(time_until_closed(start, served).await, UNREAD_MAX);
}

#[tokio::test(start_paused = true)]
async fn dead_http_2_connection_is_detected() {
    let pki = new_pki();
    let (stream, _shutdown, served) = serve_pipe(&pki);
    let stream = tls_handshake(&pki.connector("h2", None), stream).await;
    let (client, mut connection) = h2::client::handshake(stream).await.unwrap();
    let answered = async {
        let mut client = client.ready().await.unwrap();
        let (answered, _) = client.send_request(h2_get("/"), true).unwrap();
        read_body(answered).await;
        client
    };
    let _client = tokio::select! {
        client = answered => client,
        ended = &mut connection => panic!("{ended:?}"),
    };
    // The client is no longer polled, so it acknowledges no pings. The pipe stays open.
    let start = Instant::now();
    assert_eq!(time_until_closed(start, served).await, PING_INTERVAL + PING_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn a_running_request_is_not_cut_off() {
    let pki = new_pki();
    let (stream, shutdown, served) = serve_pipe(&pki);
    let mut stream = tls_handshake(&pki.connector("http/1.1", None), stream).await;
    send_get(&mut stream, "/wait").await;
    tokio::time::sleep(HEAD_MAX * 10).await;
    assert!(!served.is_finished());
    shutdown.immediate.cancel();
    served.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_idle_connection_ends_at_once_when_the_server_stops() {
    let pki = new_pki();
    for (protocol, begun) in [("http/1.1", true), ("http/1.1", false), ("h2", false)] {
        let (stream, shutdown, served) = serve_pipe(&pki);
        let mut stream = tls_handshake(&pki.connector(protocol, None), stream).await;
        if begun {
            send_get(&mut stream, "/").await;
            read_until(&mut stream, "HTTP/1 anonymous").await;
        }
        let start = Instant::now();
        shutdown.graceful.cancel();
        assert_eq!(time_until_closed(start, served).await, Duration::ZERO, "{protocol}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_reads_nothing_is_closed() {
    let pki = new_pki();
    let (stream, _shutdown, served) = serve_pipe(&pki);
    let mut stream = tls_handshake(&pki.connector("http/1.1", None), stream).await;
    let start = Instant::now();
    send_get(&mut stream, "/large").await;
    assert_eq!(time_until_closed(start, served).await, WRITE_STALL_MAX);
}

#[tokio::test(start_paused = true)]
async fn disabling_the_write_timeout_affects_only_one_response() {
    let pki = new_pki();
    let (stream, _shutdown, served) = serve_pipe(&pki);
    let mut stream = tls_handshake(&pki.connector("http/1.1", None), stream).await;
    send_get(&mut stream, "/patient").await;
    read_until(&mut stream, "\r\n\r\n").await;
    // Pause twice. By the second pause the server has consumed the whole response body, but the
    // last bytes are still in its write buffers.
    for part in [LARGE_BYTES - 200_000, 200_000] {
        tokio::time::sleep(WRITE_STALL_MAX * 100).await;
        stream.read_exact(&mut vec![0; part]).await.unwrap();
    }
    let start = Instant::now();
    send_get(&mut stream, "/large").await;
    assert_eq!(time_until_closed(start, served).await, WRITE_STALL_MAX);
}

#[tokio::test(start_paused = true)]
async fn shutdown_aborts_a_response_that_the_client_is_not_reading() {
    let pki = new_pki();
    let (stream, shutdown, served) = serve_pipe(&pki);
    let mut stream = tls_handshake(&pki.connector("http/1.1", None), stream).await;
    send_get(&mut stream, "/patient").await;
    // tokio's paused clock advances only once the server is blocked on writing.
    tokio::time::sleep(WRITE_STALL_MAX * 2).await;
    assert!(!served.is_finished());
    let start = Instant::now();
    shutdown.graceful.cancel();
    shutdown.immediate.cancel();
    assert_eq!(time_until_closed(start, served).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_gets_the_whole_response() {
    let pki = new_pki();
    let (stream, _shutdown, _served) = serve_pipe(&pki);
    let mut stream = tls_handshake(&pki.connector("http/1.1", None), stream).await;
    send_get(&mut stream, "/large").await;
    let head = read_until(&mut stream, "\r\n\r\n").await;
    assert!(head.contains(&format!("content-length: {LARGE_BYTES}\r\n")), "{head}");
    let mut left = LARGE_BYTES;
    let mut buffer = vec![0; 512 * 1024];
    while left > 0 {
        let part = left.min(buffer.len());
        stream.read_exact(&mut buffer[..part]).await.unwrap();
        left -= part;
        tokio::time::sleep(WRITE_STALL_MAX / 2).await;
    }
}

/// Requests `path` over HTTP/2, and accepts only `bytes` of the response. Returns how long the
/// server takes to close the connection, and the body of a small response that was read before.
async fn stall_one_response(path: &str, bytes: u32) -> (Duration, String) {
    let pki = new_pki();
    let (stream, _shutdown, served) = serve_pipe(&pki);
    let stream = tls_handshake(&pki.connector("h2", None), stream).await;
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(bytes);
    let (client, connection) = builder.handshake::<_, bytes::Bytes>(stream).await.unwrap();
    let driver = tokio::spawn(connection);
    let mut client = client.ready().await.unwrap();
    let (small, _) = client.send_request(h2_get("/"), true).unwrap();
    let small = read_body(small).await;
    let start = Instant::now();
    let (large, _) = client.send_request(h2_get(path), true).unwrap();
    // Pings are still acknowledged, so the keep-alive timeout does not fire.
    let _large = large.await.unwrap();
    let took = time_until_closed(start, served).await;
    driver.abort();
    (took, small)
}

#[tokio::test(start_paused = true)]
async fn stalled_stream_closes_the_connection() {
    for (path, bytes) in [("/large", 100), ("/large", 100_000), ("/list", 100_000)] {
        assert_eq!(
            stall_one_response(path, bytes).await,
            (ANSWER_STALL_MAX, "HTTP/2 anonymous".to_owned())
        );
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_burst_of_connections_waits_to_be_accepted() {
    let listener =
        TlsListener::bind(SocketAddr::from(([127, 0, 0, 1], 0)), new_pki().tls()).unwrap();
    let address = listener.local_address().unwrap();
    let allowed = std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap();
    // Closed connections stay in the backlog.
    for _ in 0..allowed.trim().parse::<u32>().unwrap().min(500) {
        std::net::TcpStream::connect_timeout(&address, HANDSHAKE_MAX).unwrap();
    }
}
