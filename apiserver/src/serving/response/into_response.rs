//! Turns what a handler returns into its HTTP response. Extensions tell [`super::encode`], the
//! audit log and the metrics what the response contains.

use std::sync::Arc;

use api::status::Status;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use codec::accept::Accepted;
use codec::{MediaType, json};
use http::StatusCode;
use http::header::{
    CONTENT_LENGTH, CONTENT_TYPE, HeaderValue, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS,
};

use super::{HandlerReply, PLAIN_TEXT, RequestFailure};

/// The Status of a timed-out request, which has no `kind` or `apiVersion`.
const TIMED_OUT: &str = concat!(
    r#"{"metadata":{},"status":"Failure","message":"Timeout: request did not complete within the "#,
    r#"allotted timeout","reason":"Timeout","details":{},"code":504}"#,
    "\n"
);

/// Describes a body that is still to be converted or compressed. It shares the body's bytes,
/// because axum drops the body of a response to HEAD before the response is audited.
#[derive(Clone)]
pub(super) enum Content {
    /// An object or document, and the representation that the client asked for.
    Json(Bytes, Accepted),
    /// The Status of a failure, in JSON.
    Error(Bytes),
    /// `audited` is the same object as JSON, if the audit log records response bodies.
    Protobuf {
        body: Bytes,
        audited: Option<Bytes>,
    },
    Text(Bytes),
}

/// Marks the response to a protocol upgrade, which `encode` leaves unchanged.
#[derive(Clone)]
pub(super) struct Handshake;

/// Marks a response whose `Content-Length` was set by its handler, or by a proxied backend.
#[derive(Clone)]
struct OwnLength;

impl IntoResponse for HandlerReply {
    fn into_response(self) -> Response {
        match self {
            Self::Json { code, text, accepted } => {
                with_content(code, MediaType::Json.name(), Content::Json(text, accepted))
            }
            Self::Protobuf { code, body, audited } => {
                with_content(code, MediaType::Protobuf.name(), Content::Protobuf { body, audited })
            }
            Self::Text { code, text, content_type, nosniff } => {
                let response = with_content(code, content_type, Content::Text(text.into()));
                if nosniff { with_nosniff(response) } else { response }
            }
            Self::Raw(response) => keeping_own_length(*response),
            Self::Handshake(mut response) => {
                response.extensions_mut().insert(Handshake);
                keeping_own_length(*response)
            }
        }
    }
}

impl IntoResponse for RequestFailure {
    fn into_response(self) -> Response {
        let mut response = match &self {
            Self::Status(status) => of_status(status),
            Self::Forbidden(status) => with_nosniff(of_status(status)),
            Self::Text { code, text } => with_nosniff(of_text(*code, text)),
            Self::Undetermined { text } => with_nosniff(of_text(500, text)),
            Self::TimedOut => of_text(504, TIMED_OUT),
            Self::Malformed => of_text(400, "400 Bad Request"),
            Self::Elsewhere { retry_after_seconds } => {
                let text = "The apiserver is shutting down, please try again later.\n";
                with_retry_after(with_nosniff(of_text(429, text)), *retry_after_seconds)
            }
            Self::Again { status, retry_after_seconds } => {
                with_retry_after(with_nosniff(of_status(status)), *retry_after_seconds)
            }
            Self::TooManyRequests { retry_after_seconds } => {
                let text = "Too many requests, please try again later.\n";
                with_retry_after(with_nosniff(of_text(429, text)), *retry_after_seconds)
            }
        };
        response.extensions_mut().insert(Arc::new(self));
        response
    }
}

/// The failure that a response reports. It can be read until the response goes to a connection.
pub(crate) fn failure_of<B>(response: &Response<B>) -> Option<&RequestFailure> {
    response.extensions().get::<Arc<RequestFailure>>().map(Arc::as_ref)
}

/// Removes the `Content-Length` that axum's router adds, because encoding can still change the
/// body. hyper sets the final one.
pub(crate) fn remove_premature_length(response: &mut Response) {
    if response.extensions_mut().remove::<OwnLength>().is_none() {
        response.headers_mut().remove(CONTENT_LENGTH);
    }
}

fn keeping_own_length(mut response: Response) -> Response {
    if response.headers().contains_key(CONTENT_LENGTH) {
        response.extensions_mut().insert(OwnLength);
    }
    response
}

fn with_content(code: u16, content_type: &'static str, content: Content) -> Response {
    let (Content::Json(body, _)
    | Content::Error(body)
    | Content::Protobuf { body, .. }
    | Content::Text(body)) = &content;
    let mut response = Response::new(Body::from(body.clone()));
    *response.status_mut() =
        StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.extensions_mut().insert(content);
    response
}

fn of_status(status: &Status) -> Response {
    let content = Content::Error(json::to_vec(status).into());
    let response = with_content(status.code, MediaType::Json.name(), content);
    match status.retry_after_seconds() {
        Some(seconds) => with_retry_after(response, seconds.into()),
        None => response,
    }
}

fn of_text(code: u16, text: &str) -> Response {
    with_content(code, PLAIN_TEXT, Content::Text(Bytes::copy_from_slice(text.as_bytes())))
}

fn with_retry_after(mut response: Response, seconds: u64) -> Response {
    response.headers_mut().insert(RETRY_AFTER, seconds.into());
    response
}

fn with_nosniff(mut response: Response) -> Response {
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}
