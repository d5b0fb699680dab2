//! One connection, from its handshake to its end.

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
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use relay::internal::ReadAhead;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tower::{Layer as _, service_fn};
use tower_http::sensitive_headers::SetSensitiveRequestHeadersLayer;

use super::client_chain::ClientChain;
use super::corked::cork;
use super::head_timer::HeadTimer;
use super::rejected_head::ExplainRejectedHead;
use super::request_body::{Arriving, arriving};
use super::write_timeout::{WriteTimeout, WriteTimeoutWaiver};
use super::{ConnectionInfo, Shutdown, Tls, limits, stall_timeout};

/// Headers that carry credentials, marked sensitive so that logs and errors do not show their
/// values. WebSocket subprotocols can carry a token.
const SENSITIVE_HEADERS: [HeaderName; 4] =
    [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE, SEC_WEBSOCKET_PROTOCOL];

/// The largest flow control window of HTTP/2.
const WINDOW_MAX: u32 = (1 << 31) - 1;

/// How many resets a client may provoke with protocol errors. More end the connection.
const STREAM_ERRORS_MAX: usize = 1024;

/// The request handler of a connection.
pub trait Connection: Clone + Send + Sync + 'static {
    /// Serves one request.
    fn serve(
        &self,
        request: Request<Arriving>,
        connection: Arc<ConnectionInfo>,
    ) -> impl Future<Output = Response<Body>> + Send;

    /// Called when a TLS handshake fails.
    fn handshake_failed(&self) {}

    /// Waits until all in-flight requests have completed.
    fn drained(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }
}

/// Serves a connection until it ends.
pub(super) async fn serve<IO>(
    stream: IO,
    peer: SocketAddr,
    handshake_deadline: Instant,
    mut tls: watch::Receiver<Tls>,
    service: impl Connection,
    shutdown: &Shutdown,
    streams_max: u32,
) where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let waiver = WriteTimeoutWaiver::default();
    let handshake = async {
        let stream = ReadAhead::new(WriteTimeout::new(stream, waiver.clone()));
        let accepting = tls.borrow().accept(stream);
        let stream = accepting.await?;
        let current = tls.borrow_and_update().clone();
        let sent = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let chain = ClientChain::verify(current, sent).await;
        std::io::Result::Ok((stream, chain))
    };
    let handshake = tokio::time::timeout_at(handshake_deadline, handshake);
    let (stream, chain) = match shutdown.graceful.run_until_cancelled(handshake).await {
        Some(Ok(Ok(both))) => both,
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
    let certificate = chain.as_ref().map(|chain| chain.certificate.clone());
    let connection = Arc::new(ConnectionInfo {
        write_timeout_waiver: waiver,
        ..ConnectionInfo::new(peer, certificate)
    });
    let serving = async {
        let builder = builder(stream.get_ref().1.alpn_protocol(), streams_max);
        requests(stream, &builder, Arc::clone(&connection), service, &shutdown.graceful).await;
        connection.run_upgraded().await;
    };
    let stop = when_woken(shutdown.immediate.cancelled());
    tokio::select! {
        biased;
        // Polled first, so that no request is authenticated against replaced CAs.
        () = when_woken(revoked(chain, tls, &connection)) => {
            tracing::info!(%peer, "closing a connection whose client certificate is no longer valid");
        }
        () = serving => {}
        () = stop => {}
    }
}

/// Completes when the certificate becomes invalid during a request, so that a watch does not outlive
/// its identity. An idle connection stays open, and its next request gets 401.
async fn revoked(
    chain: Option<ClientChain>,
    mut tls: watch::Receiver<Tls>,
    connection: &ConnectionInfo,
) {
    let Some(mut chain) = chain else { return std::future::pending().await };
    loop {
        chain.until_distrusted(&mut tls).await;
        if connection.has_certified_requests() {
            return;
        }
    }
}

/// Polls a future only when it was woken. A connection's task runs for every request, and would
/// otherwise poll it each time, under locks that all connections share.
pub(crate) async fn when_woken<F: Future>(future: F) -> F::Output {
    let mut only = FuturesUnordered::from_iter([future]);
    match only.next().await {
        Some(output) => output,
        None => std::future::pending().await,
    }
}

/// State shared by the requests of one connection. Each clones only this `Arc`, because server-wide
/// reference counts would be contended between CPUs.
struct ConnectionState<C> {
    service: C,
    connection: Arc<ConnectionInfo>,
    /// Whether a request has arrived.
    has_request: AtomicBool,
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
    let has_request = AtomicBool::new(false);
    let state =
        Arc::new(ConnectionState { service, connection: Arc::clone(&connection), has_request });
    let shared = Arc::clone(&state);
    let service = service_fn(move |request| {
        shared.has_request.store(true, Ordering::Relaxed);
        // Boxed, or each layer around it would copy it.
        Box::pin(respond(Arc::clone(&shared), request))
    });
    let layers = SetSensitiveRequestHeadersLayer::new(SENSITIVE_HEADERS);
    let service = TowerToHyperService::new(layers.layer(service));
    let (stream, cork) = cork(stream);
    let stream = ExplainRejectedHead::new(stream);
    let serving = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
    tokio::pin!(serving);
    let timed_out = when_woken(async {
        tokio::select! {
            () = first_request_timeout(&state.has_request) => {}
            () = connection.stall_timeout.expired() => {}
        }
    });
    tokio::pin!(timed_out);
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
            // First, so that a response that is ready announces the close.
            () = &mut end, if !ending => {
                serving.as_mut().graceful_shutdown();
                ending = true;
            }
            // Connection errors are the client's concern.
            () = cork.drive(serving.as_mut()) => return,
            () = &mut timed_out => return,
        }
    }
}

/// As an extension of a response or the error of a body: resets the HTTP/2 stream, or closes the
/// HTTP/1 connection.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the response is aborted")]
pub(crate) struct Abort;

async fn respond(
    state: Arc<ConnectionState<impl Connection>>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Abort> {
    let ConnectionState { service, connection, .. } = &*state;
    connection.write_timeout_waiver.revoke();
    let is_http_2 = request.version() == Version::HTTP_2;
    if !is_http_2 && !has_one_host(&request) {
        return Ok(misdirected());
    }
    let (request, rest) = arriving(request);
    let certified = connection.certified_request();
    let mut response = service.serve(request, Arc::clone(connection)).await;
    if is_http_2 && connection.closing.is_cancelled() {
        // An unauthenticated client could otherwise keep its connection by not ending the body.
        rest.stop_discarding();
    }
    if let Some(abort) = response.extensions_mut().remove::<Abort>() {
        if is_http_2 {
            // Data that arrives after the reset would count as the client's error.
            rest.read().await;
        }
        return Err(abort);
    }
    if certified.is_some() && response.body().size_hint().exact().is_none() {
        let hold = move |frame| {
            let _held = &certified;
            frame
        };
        response = response.map(|body| Body::new(body.map_frame(hold)));
    }
    // HTTP/2 streams end individually, so a response need not wait for the body, but needs a stall timeout.
    let is_reusable = is_http_2 || rest.read().await;
    if is_http_2 {
        response = stall_timeout::track(response, connection);
    } else if connection.closing.is_cancelled() || !is_reusable {
        // hyper writes the response before it learns that the connection is closing.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

/// Whether an HTTP/1 request has an unambiguous `Host`. Otherwise a proxy and the server could
/// disagree on it.
fn has_one_host(request: &Request<Incoming>) -> bool {
    match request.headers().get_all(HOST).iter().count() {
        1 => true,
        0 => request.version() == Version::HTTP_10,
        _ => false,
    }
}

/// kube-apiserver's response to a missing or repeated `Host` header.
fn misdirected() -> Response<Body> {
    let mut response = Response::new(Body::from("400 Bad Request"));
    *response.status_mut() = StatusCode::BAD_REQUEST;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Completes if no request arrives within [`limits::HEAD_MAX`]. hyper has one timeout for all
/// HTTP/1 requests, and none for the HTTP/2 preface or first request.
async fn first_request_timeout(has_request: &AtomicBool) {
    tokio::time::sleep(limits::HEAD_MAX).await;
    if has_request.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}

/// Uses the protocol chosen by ALPN, or else HTTP/1. The first bytes are not sniffed, because that
/// has no timeout.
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
        .max_local_error_reset_streams(STREAM_ERRORS_MAX)
        .max_send_buf_size(limits::SEND_BYTES_MAX)
        .max_header_list_size(u32::try_from(limits::HEAD_BYTES_MAX).unwrap_or(u32::MAX))
        .keep_alive_interval(limits::PING_INTERVAL)
        .keep_alive_timeout(limits::PING_TIMEOUT);
    match protocol {
        Some(b"h2") => builder.http2_only(),
        _ => builder.http1_only(),
    }
}
