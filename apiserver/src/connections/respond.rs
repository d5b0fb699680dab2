//! Passes a request from hyper to the handler, and adds connection-level handling to the response:
//! timeouts, draining the request body, and closing.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use http::header::{
    AUTHORIZATION, CONNECTION, CONTENT_TYPE, COOKIE, HOST, HeaderName, HeaderValue,
    PROXY_AUTHORIZATION, SEC_WEBSOCKET_PROTOCOL,
};
use http::{HeaderMap, Request, Response, StatusCode, Version};
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use relay::headers::listed;
use tower::{Layer as _, service_fn};
use tower_http::sensitive_headers::SetSensitiveRequestHeadersLayer;

use super::detached_watch::WatchHandover;
use super::lingering::LingeringClose;
use super::request_body::wrap_body;
use super::{ConnectionInfo, RequestHandler, WatchBody, stall_timeout};

/// Headers that carry credentials, marked sensitive so that logs and errors do not show their
/// values. WebSocket subprotocols can carry a token.
const SENSITIVE_HEADERS: [HeaderName; 4] =
    [AUTHORIZATION, PROXY_AUTHORIZATION, COOKIE, SEC_WEBSOCKET_PROTOCOL];

/// State shared by the requests of one connection. A request clones only the `Arc` of this struct,
/// because cloning server-wide `Arc`s would cause contention between CPUs.
pub(super) struct ConnectionResponder<C> {
    service: C,
    pub(super) connection: Arc<ConnectionInfo>,
    /// Whether a request has arrived.
    pub(super) has_request: AtomicBool,
    pub(super) handover: WatchHandover,
    pub(super) lingering: LingeringClose,
}

impl<C> ConnectionResponder<C> {
    pub(super) fn new(service: C, connection: Arc<ConnectionInfo>) -> Self {
        Self {
            service,
            connection,
            has_request: AtomicBool::new(false),
            handover: WatchHandover::default(),
            lingering: LingeringClose::default(),
        }
    }
}

/// The service that hyper calls for each request.
pub(super) fn hyper_service<C: RequestHandler>(
    responder: Arc<ConnectionResponder<C>>,
) -> impl Service<
    Request<Incoming>,
    Response = Response<Body>,
    Error = AbortResponse,
    Future: Send + 'static,
> + Send
+ Unpin {
    let service = service_fn(move |request| {
        responder.has_request.store(true, Ordering::Relaxed);
        // The future is boxed, so that the layers around it need not copy it.
        Box::pin(respond(Arc::clone(&responder), request))
    });
    TowerToHyperService::new(SetSensitiveRequestHeadersLayer::new(SENSITIVE_HEADERS).layer(service))
}

/// Resets the HTTP/2 stream, or closes the HTTP/1 connection. Use it as a response extension, or
/// return it as the error of a response body.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the response is aborted")]
pub(crate) struct AbortResponse;

async fn respond(
    responder: Arc<ConnectionResponder<impl RequestHandler>>,
    request: Request<Incoming>,
) -> Result<Response<Body>, AbortResponse> {
    let ConnectionResponder { service, connection, handover, lingering, .. } = &*responder;
    connection.write_timeout_waiver.revoke();
    let is_http_2 = request.version() == Version::HTTP_2;
    if !is_http_2 && !has_one_host(&request) {
        return Ok(bad_host_response());
    }

    let can_detach = request.version() == Version::HTTP_11 && request.body().is_end_stream();
    let is_last = asks_to_close(request.headers());
    let (request, rest) = wrap_body(request);
    let certified = connection.certificate_use_guard();
    let mut response = service.serve(request, Arc::clone(connection)).await;

    if is_http_2 && connection.closing.is_cancelled() {
        // Reset the stream. Otherwise an unauthenticated client could keep a closing connection
        // open by never finishing its request body.
        rest.stop_discarding();
    }
    if let Some(abort) = response.extensions_mut().remove::<AbortResponse>() {
        if is_http_2 {
            // Drain the body first: h2 would count data that arrives after the reset as a protocol
            // error.
            rest.read().await;
        }
        return Err(abort);
    }

    let is_stream = response.body().size_hint().exact().is_none();
    if certified.is_some() && is_stream {
        let hold = move |frame| {
            let _held = &certified;
            frame
        };
        response = response.map(|body| Body::new(body.map_frame(hold)));
    }

    if !is_http_2 && rest.may_have_unread_data() {
        lingering.start_discard_timeout();
    }
    // HTTP/1 must drain the request body before the connection can be reused. HTTP/2 need not,
    // because its streams are independent, but each response needs its own stall timeout.
    let is_reusable = is_http_2 || rest.read().await;
    if is_http_2 {
        response = stall_timeout::track(response, connection);
    } else if connection.closing.is_cancelled() || !is_reusable {
        // Set the header here, because hyper writes the response before it learns that the
        // connection closes.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }

    if can_detach && is_stream && response.extensions().get::<WatchBody>().is_some() {
        // Remember that the client asked to close the connection. hyper would forget it, because
        // its state is dropped when the watch is detached.
        if is_last {
            connection.close();
        }
        response = response.map(|body| handover.hand_over_when_idle(body));
    }
    Ok(response)
}

fn asks_to_close(headers: &HeaderMap) -> bool {
    listed(headers, &CONNECTION).any(|option| option.eq_ignore_ascii_case("close"))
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

/// The response to a missing or repeated `Host` header, which kube-apiserver also rejects with 400.
fn bad_host_response() -> Response<Body> {
    let mut response = Response::new(Body::from("400 Bad Request"));
    *response.status_mut() = StatusCode::BAD_REQUEST;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    response
}
