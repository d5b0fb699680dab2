//! Tests of HTTP/1.1 watches, which are detached from hyper once they are idle.

use futures_util::stream;
use parking_lot::Mutex;
use tokio::io::DuplexStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep};

use settings::config::STREAMS_MAX;

use super::*;
use crate::connections::limits::{HANDSHAKE_MAX, IDLE_MAX, WRITE_STALL_MAX};
use crate::connections::serve::serve;
use crate::connections::{AbortResponse, WatchBody};

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";

/// Responds to the first request with a watch, and to later ones with their path.
#[derive(Clone)]
struct WatchOnce(Arc<Mutex<Option<Body>>>);

impl RequestHandler for WatchOnce {
    async fn serve(
        &self,
        request: Request<IncomingBody>,
        _: Arc<ConnectionInfo>,
    ) -> Response<Body> {
        match self.0.lock().take() {
            Some(events) => Response::builder().extension(WatchBody).body(events).unwrap(),
            None => Response::new(Body::from(request.uri().path().to_owned())),
        }
    }
}

struct TestWatch {
    client: TlsStream<DuplexStream>,
    events: mpsc::Sender<Result<String, AbortResponse>>,
    shutdown: Shutdown,
}

/// Sends `requests` and reads the response headers of the watch. `initial` is the watch's first
/// chunk, which is available immediately.
async fn open_watch(requests: &str, initial: &str) -> TestWatch {
    let (events, mut queue) = mpsc::channel(4);
    events.try_send(Ok(initial.to_owned())).unwrap();
    let body = Body::from_stream(stream::poll_fn(move |context| queue.poll_recv(context)));
    let service = WatchOnce(Arc::new(Mutex::new(Some(body))));
    let pki = new_pki();
    let shutdown = Shutdown::default();
    let (ours, theirs) = tokio::io::duplex(4096);
    let tls = watch::channel(pki.tls()).1;
    let server_shutdown = shutdown.clone();
    tokio::spawn(async move {
        let peer = ([192, 0, 2, 1], 1).into();
        let deadline = Instant::now() + HANDSHAKE_MAX;
        let serving = serve(theirs, peer, deadline, tls, service, &server_shutdown, STREAMS_MAX);
        assert!(size_of_val(&serving) < 1536, "an idle watch holds {}", size_of_val(&serving));
        serving.await;
    });
    let mut client = tls_handshake(&pki.connector("http/1.1", None), ours).await;
    client.write_all(requests.as_bytes()).await.unwrap();
    read_until(&mut client, "\r\n\r\n").await;
    TestWatch { client, events, shutdown }
}

#[tokio::test(start_paused = true)]
async fn a_slow_client_gets_every_chunk_and_keeps_its_connection() {
    // The event exceeds rustls' buffer, so hyper still holds part of it when the watch becomes
    // idle.
    let large = "x".repeat(0x1A000);
    let TestWatch { mut client, events, .. } = open_watch(GET, &large).await;
    for event in ["", "second", &large] {
        events.try_send(Ok(event.to_owned())).unwrap();
    }
    let expected = format!("1A000\r\n{large}\r\n6\r\nsecond\r\n1A000\r\n{large}\r\n");
    let mut read = vec![0; expected.len()];
    client.read_exact(&mut read).await.unwrap();
    assert!(read == expected.as_bytes());

    sleep(2 * IDLE_MAX).await;
    drop(events);
    assert_eq!(read_until(&mut client, "\r\n\r\n").await, "0\r\n\r\n");
    send_get(&mut client, "/next").await;
    assert!(read_until(&mut client, "/next").await.starts_with("HTTP/1.1 200 "));
}

#[tokio::test(start_paused = true)]
async fn pipelined_requests_are_served_after_the_watch() {
    let TestWatch { mut client, events, .. } = open_watch(&format!("{GET}GET /sec"), "").await;
    client.write_all(b"ond HTTP/1.1\r\nHost: a\r\n\r\n").await.unwrap();
    events.try_send(Ok("a".to_owned())).unwrap();
    drop(events);
    let rest = read_until(&mut client, "/second").await;
    assert!(rest.starts_with("1\r\na\r\n0\r\n\r\nHTTP/1.1 200 "), "{rest}");
}

#[tokio::test(start_paused = true)]
async fn the_connection_ends_with_its_watch_after_a_close_request_or_a_shutdown() {
    for (request, stops, expected) in [
        (
            "GET / HTTP/1.1\r\nHost: a\r\nConnection: te, Close\r\n\r\n",
            false,
            "1\r\na\r\n0\r\n\r\n",
        ),
        ("GET / HTTP/1.0\r\n\r\n", false, "a"),
        (GET, true, "1\r\na\r\n0\r\n\r\n"),
    ] {
        let TestWatch { mut client, events, shutdown } = open_watch(request, "").await;
        if stops {
            shutdown.graceful.cancel();
        }
        events.try_send(Ok("a".to_owned())).unwrap();
        drop(events);
        let start = Instant::now();
        let mut rest = String::new();
        client.read_to_string(&mut rest).await.unwrap();
        assert_eq!((rest.as_str(), start.elapsed().as_secs()), (expected, 0), "{request}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_aborted_watch_has_no_last_chunk() {
    let TestWatch { mut client, events, .. } = open_watch(GET, "a").await;
    events.try_send(Err(AbortResponse)).unwrap();
    assert_eq!(read_to_end(&mut client).await, "1\r\na\r\n");
}

#[tokio::test(start_paused = true)]
async fn a_watch_is_dropped_when_its_client_leaves_or_stops_reading() {
    let TestWatch { client, events, .. } = open_watch(GET, "").await;
    drop(client);
    tokio::time::timeout(HANDSHAKE_MAX, events.closed()).await.unwrap();

    let TestWatch { client: _unread, events, .. } = open_watch(GET, "").await;
    events.try_send(Ok("x".repeat(10_000))).unwrap();
    let start = Instant::now();
    events.closed().await;
    assert_eq!(start.elapsed().as_secs(), WRITE_STALL_MAX.as_secs());
}

/// If hyper still served the watch, it would take all three events into its write buffer.
#[tokio::test(start_paused = true)]
async fn a_watch_that_was_idle_buffers_one_event_at_a_time() {
    let TestWatch { mut client, events, .. } = open_watch(GET, "").await;
    for _ in 0..3 {
        events.try_send(Ok("x".repeat(0xA000))).unwrap();
    }
    assert_eq!(read_until(&mut client, "\r\n").await, "A000\r\n");
    assert_eq!(events.max_capacity() - events.capacity(), 2, "hyper still serves the watch");
}
