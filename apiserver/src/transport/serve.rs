//! One connection, from its handshake to its end.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue,
    PROXY_AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL,
};
use http::{Request, Response, StatusCode, Version};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tower::{Layer as _, service_fn};
use tower_http::sensitive_headers::SetSensitiveRequestHeadersLayer;

use super::arriving::{Arriving, arriving};
use super::head_timer::HeadTimer;
use super::patient::Patient;
use super::{ConnectionInfo, Shutdown, Tls, limits, pace};

/// The headers that prove who somebody is. They are marked, so that nothing that writes headers
/// down, for the log or for an error, shows what they hold.
/// A WebSocket's protocols may hold a token.
const SECRETS: [HeaderName; 4] =
    [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE, SEC_WEBSOCKET_PROTOCOL];

/// The largest flow control window of HTTP/2.
const WINDOW_MAX: u32 = (1 << 31) - 1;

/// What serves the requests of a connection.
pub trait Connection: Clone + Send + Sync + 'static {
    /// Answers one request.
    fn serve(
        &self,
        request: Request<Arriving>,
        connection: Arc<ConnectionInfo>,
    ) -> impl Future<Output = Response<Body>> + Send;

    /// Hears of a TLS handshake that failed.
    fn handshake_failed(&self) {}

    /// Waits until all requests are answered that are being served.
    fn drained(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }
}

/// Serves a connection until it ends.
pub(super) async fn serve<IO>(
    stream: IO,
    peer: SocketAddr,
    handshake_deadline: Instant,
    tls: &Tls,
    service: impl Connection,
    shutdown: &Shutdown,
    streams_max: u32,
) where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let handshake = tokio::time::timeout_at(handshake_deadline, tls.accept(Patient::new(stream)));
    let stream = match shutdown.graceful.run_until_cancelled(handshake).await {
        Some(Ok(Ok(stream))) => stream,
        Some(Ok(Err(error))) => {
            service.handshake_failed();
            return tracing::debug!(%peer, %error, "TLS handshake failed");
        }
        Some(Err(_)) => {
            service.handshake_failed();
            return tracing::debug!(%peer, "TLS handshake took too long");
        }
        None => return,
    };
    let connection = Arc::new(ConnectionInfo::new(peer, tls.client_certificate(&stream)));
    let serving = async {
        let builder = builder(stream.get_ref().1.alpn_protocol(), streams_max);
        requests(stream, &builder, Arc::clone(&connection), service, &shutdown.graceful).await;
        connection.go_on().await;
    };
    let stop = when_woken(shutdown.immediate.cancelled());
    tokio::select! {
        biased;
        () = serving => {}
        () = stop => {}
    }
}

/// Looks at a future only when something happened to it. A connection's task runs for each of its
/// requests, and what it otherwise waits for would be asked each time, under locks that all
/// connections share.
async fn when_woken<F: Future>(future: F) -> F::Output {
    let mut only = FuturesUnordered::from_iter([future]);
    match only.next().await {
        Some(output) => output,
        None => std::future::pending().await,
    }
}

/// What the requests of a connection share. Each holds this one reference: those that all
/// connections share are counted in memory that the processors would take from each other.
struct Own<C> {
    service: C,
    connection: Arc<ConnectionInfo>,
    /// There was a request.
    spoken: AtomicBool,
}

async fn requests<IO>(
    stream: TlsStream<IO>,
    builder: &auto::Builder<TokioExecutor>,
    connection: Arc<ConnectionInfo>,
    service: impl Connection,
    stop: &CancellationToken,
) where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let spoken = AtomicBool::new(false);
    let own = Arc::new(Own { service, connection: Arc::clone(&connection), spoken });
    let shared = Arc::clone(&own);
    let service = service_fn(move |request| {
        shared.spoken.store(true, Ordering::Relaxed);
        // Boxed, or each layer around it would copy it.
        Box::pin(answer(Arc::clone(&shared), request))
    });
    let layers = SetSensitiveRequestHeadersLayer::new(SECRETS);
    let service = TowerToHyperService::new(layers.layer(service));
    let serving = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
    tokio::pin!(serving);
    let given_up = when_woken(async {
        tokio::select! {
            () = silence(&own.spoken) => {}
            () = connection.pace.stuck() => {}
        }
    });
    tokio::pin!(given_up);
    let end = when_woken(async {
        tokio::select! {
            () = stop.cancelled() => {}
            () = connection.closing.cancelled() => {}
        }
    });
    tokio::pin!(end);
    let mut ending = false;
    loop {
        tokio::select! {
            biased;
            // First, so that an answer that is ready says that it is the last.
            () = &mut end, if !ending => {
                serving.as_mut().graceful_shutdown();
                ending = true;
            }
            // How a connection ends is the client's business.
            _ended = &mut serving => return,
            () = &mut given_up => return,
        }
    }
}

async fn answer(
    own: Arc<Own<impl Connection>>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    let Own { service, connection, .. } = &*own;
    let is_http_2 = request.version() == Version::HTTP_2;
    if !is_http_2 && !names_one_host(&request) {
        return Ok(misdirected());
    }
    let (request, rest) = arriving(request);
    let mut response = service.serve(request, Arc::clone(connection)).await;
    // Streams of HTTP/2 end each for itself, and are taken each at its own pace.
    let can_go_on = is_http_2 || rest.read().await;
    if is_http_2 {
        response = response.map(|body| pace::paced(body, connection));
    } else if connection.closing.is_cancelled() || !can_go_on {
        // hyper writes the answer before it hears that the connection is to end.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

/// Whether it is clear which host an HTTP/1 request is for: what is between a client and the server
/// may otherwise take it for another one than the server does.
fn names_one_host(request: &Request<Incoming>) -> bool {
    match request.headers().get_all(HOST).iter().count() {
        1 => true,
        0 => request.version() == Version::HTTP_10,
        _ => false,
    }
}

/// The answer to those who name no host or several, as kube-apiserver's.
fn misdirected() -> Response<Body> {
    let mut response = Response::new(Body::from("400 Bad Request"));
    *response.status_mut() = StatusCode::BAD_REQUEST;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Ends when there was no request in time. hyper limits the wait for each HTTP/1 request alike, and
/// neither that for HTTP/2's preface nor that for its first request.
async fn silence(spoken: &AtomicBool) {
    tokio::time::sleep(limits::HEAD_MAX).await;
    if spoken.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}

/// Speaks what the handshake agreed upon, HTTP/1 if nothing; the first bytes are not asked, since
/// nothing limits how long they take.
fn builder(protocol: Option<&[u8]>, streams_max: u32) -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(HeadTimer::new())
        .header_read_timeout(limits::IDLE_MAX)
        .max_buf_size(limits::HEAD_BYTES_MAX)
        .max_headers(limits::HEADERS_MAX);
    let stream_window = limits::RECEIVE_BYTES_MAX.min(WINDOW_MAX / streams_max.max(1)).max(1);
    let connection_window = stream_window.saturating_mul(streams_max).min(WINDOW_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(streams_max)
        .initial_stream_window_size(stream_window)
        .initial_connection_window_size(connection_window)
        .max_pending_accept_reset_streams(limits::RESET_STREAMS_MAX.max(streams_max as usize))
        .max_send_buf_size(limits::SEND_BYTES_MAX)
        .max_header_list_size(u32::try_from(limits::HEAD_BYTES_MAX).unwrap_or(u32::MAX))
        .keep_alive_interval(limits::PING_INTERVAL)
        .keep_alive_timeout(limits::PING_TIMEOUT);
    match protocol {
        Some(b"h2") => builder.http2_only(),
        _ => builder.http1_only(),
    }
}
