//! Streams a container's log from its kubelet.

use std::future::ready;

use api::query::Query;
use api::quote::go_quote;
use api::status::{Details, Status};
use api::time::Timestamp;
use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::header::{CONTENT_TYPE, ORIGIN, SEC_WEBSOCKET_PROTOCOL};
use http::{HeaderValue, Request, Response};
use http_body_util::Empty;
use relay::backend::Backend;
use relay::proxy::{Chunks, chunks};
use relay::target::with_query;

use super::ResourceRequest;
use crate::serving::handlers::web_socket::{self, MessageType};
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::{HandlerReply, RequestFailure};

/// The maximum number of bytes to read from a kubelet's error response.
const ERROR_BYTES_MAX: usize = 50_000;
const BINARY: &str = "binary.k8s.io";
const BASE64: &str = "base64.binary.k8s.io";

pub(super) async fn serve(
    call: &mut ResourceRequest,
    kubelet: &Backend,
    container: &str,
) -> Result<HandlerReply, RequestFailure> {
    let slot = call.server.relays.slot(&call.request)?;
    let path = format!("/containerLogs/{}/{}/{container}", call.namespace, call.name);
    let since_time = since_time(&call.request.query);
    let mut parameters = parameters(&call.request.query);
    parameters.extend(since_time.as_deref().map(|time| ("sinceTime", time)));
    let target = with_query(&path, parameters);

    let url = go_quote(&format!("https://{}{target}", kubelet.authority()));
    let failed = |why: String| Status::other(format!("Get {url}: {why}"));
    let request = Request::get(target).body(Empty::<Bytes>::new());
    let request = request.map_err(|why| failed(why.to_string()))?;
    let response = Box::pin(kubelet.send(request)).await.map_err(|why| {
        if why.is_of_certificate() {
            call.server.metrics.streams().log_failed_on_certificate();
        }
        failed(why.to_string())
    })?;

    let (head, body) = chunks(response).into_parts();
    match head.status.as_u16() {
        200..=206 => {}
        300..=399 => return Err(failed("redirects forbidden".to_owned()).into()),
        code => {
            return Err(kubelet_error_status(code, &read_error_text(body).await, &call.name).into());
        }
    }
    Ok(reply(&mut call.request, slot.body(body)))
}

/// Sends a real or simulated log as plain text, or over a WebSocket if the client asks for one.
pub(super) fn reply(request: &mut AuthorizedRequest, log: Body) -> HandlerReply {
    if auth::authenticate::is_web_socket(&request.parts.headers) {
        return reply_over_web_socket(request, log);
    }
    let mut response = Response::new(log);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    HandlerReply::Raw(Box::new(response))
}

/// The option `sinceTime` in whole seconds and UTC, as kube-apiserver sends it.
fn since_time(query: &Query) -> Option<String> {
    Timestamp::from_object(query.text("sinceTime")).ok().map(|time| time.to_string())
}

/// The log options, except `sinceTime`, that are forwarded to the kubelet. They have already been
/// validated.
fn parameters(query: &Query) -> Vec<(&str, &str)> {
    let flags = ["follow", "previous", "timestamps"].into_iter();
    let flags = flags.filter(|name| query.flag(name) == Some(true)).map(|name| (name, "true"));
    let values = ["limitBytes", "sinceSeconds", "stream", "tailLines"].into_iter();
    let values = values.map(|name| (name, query.text(name)));
    flags.chain(values.filter(|(_, value)| !value.is_empty())).collect()
}

async fn read_error_text(mut body: Chunks) -> String {
    let mut text = Vec::new();
    while text.len() < ERROR_BYTES_MAX
        && let Some(Ok(chunk)) = body.next().await
    {
        text.extend_from_slice(&chunk);
    }
    text.truncate(ERROR_BYTES_MAX);
    String::from_utf8_lossy(&text).into_owned()
}

/// The Status for a kubelet's error.
fn kubelet_error_status(code: u16, text: &str, pod: &str) -> Status {
    let (reason, message) = match code {
        400 => return Status::bad_request(text),
        500 => return Status::internal_error(text),
        401 => {
            ("Unauthorized", "the server has asked for the client to provide credentials".into())
        }
        403 => ("Forbidden", text.to_owned()),
        404 => ("NotFound", "the server could not find the requested resource".into()),
        429 => (
            "TooManyRequests",
            "the server has received too many requests and has asked us to try again later".into(),
        ),
        503 => {
            ("ServiceUnavailable", "the server is currently unable to handle the request".into())
        }
        501.. => {
            let text = go_quote(text);
            let why = format!(
                "an error on the server ({text}) has prevented the request from succeeding"
            );
            ("InternalError", why)
        }
        _ => {
            let why = format!(
                "the server responded with the status code {code} but did not return more information"
            );
            ("", why)
        }
    };

    let details =
        Details { name: pod.to_owned(), kind: "pods/log".to_owned(), ..Details::default() };
    let code = if code < 400 { 500 } else { code };
    Status::relayed(code, reason, format!("{message} ( pods/log {pod})")).with_details(details)
}

/// Sends the log as WebSocket messages, starting with an empty message.
fn reply_over_web_socket(request: &mut AuthorizedRequest, log: Body) -> HandlerReply {
    let offered = request.header(&SEC_WEBSOCKET_PROTOCOL);
    let offered = offered.split(',').map(str::trim);
    let chosen =
        offered.filter_map(|name| [BINARY, BASE64].into_iter().find(|known| *known == name)).next();
    // The shared handshake code is written for watches: it requires an `Origin` and echoes any
    // subprotocol. Neither applies to logs, so both headers are overwritten first.
    let headers = &mut request.parts.headers;
    headers.insert(ORIGIN, HeaderValue::from_static("/"));
    headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(chosen.unwrap_or_default()));
    let message_type = if chosen == Some(BASE64) { MessageType::Text } else { MessageType::Binary };
    let parts = log.into_data_stream().scan((), move |(), part| {
        ready(part.ok().map(|part| match message_type {
            MessageType::Text => Bytes::from(STANDARD.encode(part)),
            MessageType::Binary => part,
        }))
    });
    let messages = stream::iter([Bytes::new()]).chain(parts);
    HandlerReply::Handshake(Box::new(web_socket::answer(request, messages, message_type)))
}
