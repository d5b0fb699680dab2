//! A whole server for tests that pause time. Requests go straight to its filter chain, and not
//! through a socket.

use std::net::Ipv4Addr;
use std::sync::Arc;

use api::time::{Clock, SystemClock};
use axum::body::Body;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use serde_json::Value;
use system::shutdown::Shutdown;

use crate::connections::{ConnectionInfo, ConnectionThreads, IncomingBody, RequestHandler as _};
use crate::serving::filters::FilterChain;
use crate::start::{self, KeptState, Ready, ServerSetup, StartedServer};

const TOKENS: &str = "admin,admin,1,system:masters\nuser,user,2,apiserver:administrators\n";

/// Starts a server with the users `admin` and `user`, whose tokens are their names.
pub(crate) async fn start(flags: &str, shutdown: Shutdown) -> Ready {
    start_with_clock(flags, shutdown, Arc::new(SystemClock)).await.0
}

/// Like [`start`], with another wall clock. Also returns the handle that completes the start.
pub(crate) async fn start_with_clock(
    flags: &str,
    shutdown: Shutdown,
    clock: Arc<dyn Clock>,
) -> (Ready, StartedServer) {
    let tokens = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&tokens, TOKENS).unwrap();
    let mut flags: Vec<_> = flags.split_whitespace().map(Into::into).collect();
    flags.extend(["--controllers=namespace".into(), "--token-auth-file".into()]);
    flags.push(tokens.path().into());
    let settings = settings::flags::parse_temporary(flags).unwrap();
    let workers = ConnectionThreads::default();
    let setup = ServerSetup { clock, workers, tokens: None, kept: KeptState::default() };
    Box::pin(start::start(&settings, shutdown, setup)).await.unwrap()
}

/// Builds a request with `body` as JSON, or without a body if `body` is `null`. A PATCH is sent as
/// a server-side apply.
pub(crate) fn request(user: &str, method: &str, path: &str, body: &Value) -> Request<IncomingBody> {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let media_type = match method {
        "PATCH" => "application/apply-patch+yaml",
        _ => "application/json",
    };
    let request = Request::builder().method(method).uri(path);
    let request = request.header("authorization", format!("Bearer {user}"));
    request.header("content-type", media_type).body(IncomingBody::whole(body.into())).unwrap()
}

/// Sends a request through the filter chain, and returns the response without reading its body.
pub(crate) async fn send(ready: &Ready, request: Request<IncomingBody>) -> Response<Body> {
    let connection = Arc::new(ConnectionInfo::new((Ipv4Addr::LOCALHOST, 0).into(), None));
    Box::pin(FilterChain(Arc::clone(&ready.server)).serve(request, connection)).await
}

/// Sends a request, asserts that it succeeds, and returns the whole response body.
pub(crate) async fn succeed(ready: &Ready, request: Request<IncomingBody>) -> Bytes {
    let sent = format!("{} {}", request.method(), request.uri());
    let (head, body) = send(ready, request).await.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    assert!(head.status.is_success(), "{sent}: {}", String::from_utf8_lossy(&body));
    body
}
