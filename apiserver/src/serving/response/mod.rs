//! What handlers return, and `encode`, which prepares their response for its client.

mod audited;
mod gzip;
mod headers;
mod into_response;
mod streamed;

use std::sync::Arc;

use api::status::{GroupResource, Status};
use auth::authorize::Forbidden;
use axum::body::Body;
use axum::response::IntoResponse as _;
use bytes::{Bytes, BytesMut};
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderValue, VARY};
use http::{Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Frame;
use serde_json::Value;

use self::headers::{
    append_warnings, initial_headers, insert_audit_id, insert_classification, insert_common,
};
use self::into_response::{Content, Handshake};
use crate::serving::request::RequestContext;
use codec::accept::Accepted;
use codec::{MediaType, json, protobuf, yaml};
pub(crate) use into_response::{failure_of, remove_premature_length};
use registry::documents::{Documents, kept};
use registry::work::CpuCost;
pub(crate) use streamed::{BodyDeadline, ChunkSource, UnfinishedBody, stream_if_large};

/// When a filter rejects a request, each string in the error that may echo client input is
/// truncated to this length.
const REJECTION_BYTES_MAX: usize = 4096;
/// Larger bodies are compressed for clients that accept gzip.
const GZIP_BYTES_MIN: usize = 128 * 1024;
const PLAIN_TEXT: &str = "text/plain; charset=utf-8";

/// A handler's response, before encoding.
#[derive(Debug)]
pub(crate) enum HandlerReply {
    /// An object or document as JSON text, still to be converted to the negotiated media type.
    Json {
        /// The HTTP status code.
        code: u16,
        /// The text, without a newline at the end.
        text: Bytes,
        /// The negotiated representation.
        accepted: Accepted,
    },
    /// An object or a list in protobuf.
    Protobuf {
        /// The HTTP status code.
        code: u16,
        /// The encoded body, including Kubernetes' protobuf envelope.
        body: Bytes,
        /// The same object or list as JSON, if the audit log records response bodies.
        audited: Option<Bytes>,
    },
    /// Plain text.
    Text {
        /// The HTTP status code.
        code: u16,
        /// The text.
        text: String,
        /// The content type.
        content_type: &'static str,
        /// Whether to send `X-Content-Type-Options: nosniff`.
        nosniff: bool,
    },
    /// A complete HTTP response that the handler built itself, such as a stream.
    Raw(Box<Response<Body>>),
    /// The response to a protocol upgrade. It gets no warnings, `Audit-ID` or flow control headers.
    Handshake(Box<Response<Body>>),
}

impl HandlerReply {
    /// A `text/plain` response.
    #[must_use]
    pub(crate) fn text(code: u16, text: impl Into<String>) -> Self {
        Self::Text { code, text: text.into(), content_type: PLAIN_TEXT, nosniff: true }
    }

    /// A 200 response with `value` as its body.
    #[must_use]
    pub(crate) fn document(value: &Value, accepted: Accepted) -> Self {
        Self::Json { code: 200, text: json::to_vec(value).into(), accepted }
    }

    /// The plain text 404 for an unknown path.
    #[must_use]
    pub(crate) fn not_found() -> Self {
        Self::text(404, "404 page not found\n")
    }

    /// The 404 for a path that nothing serves: a Status or plain text, depending on the emulated
    /// Kubernetes version.
    pub(crate) fn unknown_path(features: &features::Features) -> Self {
        if !features.has(features::Change::NotFoundStatus) {
            return Self::not_found();
        }
        let text = json::to_vec(&Status::unknown_resource()).into();
        Self::Json { code: 404, text, accepted: Accepted::JSON }
    }
}

/// A failed or rejected request.
#[derive(Debug)]
pub(crate) enum RequestFailure {
    /// An error that is sent as a Status object.
    Status(Box<Status>),
    /// An error that is sent as a Status object, with `X-Content-Type-Options: nosniff`.
    Forbidden(Box<Status>),
    /// Plain text.
    Text {
        /// The HTTP status code.
        code: u16,
        /// The text.
        text: String,
    },
    /// `RequestInfo` could not be resolved: a plain text 500 without `Cache-Control`.
    Undetermined {
        /// The text.
        text: String,
    },
    /// The deadline passed. As in kube-apiserver, the 504 ignores `Accept` and has no flow control
    /// headers.
    TimedOut,
    /// The path is malformed. In kube-apiserver, Go's HTTP server rejects such requests.
    Malformed,
    /// A plain text 429 during shutdown, which tells the client to retry on another server.
    Elsewhere {
        /// When to try again.
        retry_after_seconds: u64,
    },
    /// A Status with `Retry-After`, sent during shutdown or injected by a Fault.
    Again {
        /// The Status.
        status: Box<Status>,
        /// When to try again.
        retry_after_seconds: u64,
    },
    /// A plain text 429. It comes from flow control, from another limit such as the one on open
    /// streams, or from a Fault.
    TooManyRequests {
        /// When to try again.
        retry_after_seconds: u64,
    },
}

impl RequestFailure {
    /// Truncates strings that may echo client input, which escaping can enlarge many times. This
    /// bounds memory use: even an unauthenticated client can keep a rejection buffered by not
    /// reading it.
    pub(crate) fn truncated(mut self) -> Self {
        let truncate =
            |text: &mut String| text.truncate(text.floor_char_boundary(REJECTION_BYTES_MAX));
        match &mut self {
            Self::Status(status) | Self::Forbidden(status) => {
                truncate(&mut status.message);
                if let Some(details) = &mut status.details {
                    let causes = details.causes.iter_mut().map(|cause| &mut cause.message);
                    [&mut details.name, &mut details.group, &mut details.kind]
                        .into_iter()
                        .chain(causes)
                        .for_each(truncate);
                }
            }
            Self::Text { text, .. } | Self::Undetermined { text } => truncate(text),
            _ => {}
        }
        self
    }
}

impl From<Forbidden> for RequestFailure {
    fn from(forbidden: Forbidden) -> Self {
        let resource = GroupResource { group: &forbidden.group, resource: &forbidden.resource };
        Self::Forbidden(Box::new(Status::denied_by_server(
            resource,
            &forbidden.name,
            &forbidden.cause,
        )))
    }
}

impl From<Status> for RequestFailure {
    fn from(status: Status) -> Self {
        Self::Status(Box::new(status))
    }
}

/// Estimates the CPU cost of [`encode`] and of encoding the request's audit event.
pub(crate) fn cost(record: &RequestContext, response: &Response<Body>) -> CpuCost {
    let is_audited = record.audit.tells(audit::Level::Request);
    let encoded = |body: &[u8]| {
        if is_audited || needs_gzip(record, body) {
            CpuCost::scanning(body.len())
        } else {
            CpuCost::NONE
        }
    };
    let of_response = match (failure_of(response), response.extensions().get::<Content>()) {
        (Some(RequestFailure::Status(status)), _) => CpuCost::parsing(status.message.len()),
        (None, Some(Content::Json(text, accepted))) => {
            let is_converted =
                accepted.media_type != MediaType::Json || accepted.pretty || record.pretty();
            if is_converted { CpuCost::parsing(text.len()) } else { encoded(text) }
        }
        (None, Some(Content::Protobuf { body, .. } | Content::Text(body))) => encoded(body),
        _ => CpuCost::NONE,
    };
    let audited_bytes = if is_audited { record.body_bytes.get().copied() } else { None };
    of_response + CpuCost::scanning(audited_bytes.unwrap_or(0))
}

/// Builds the response to a request.
#[must_use]
pub(crate) fn write(
    record: &RequestContext,
    outcome: Result<HandlerReply, RequestFailure>,
) -> Response<Body> {
    encode(record, outcome.into_response())
}

/// The response to a request whose handler panicked.
#[must_use]
pub(crate) fn write_panic(record: &RequestContext) -> Response<Body> {
    let text = "This request caused apiserver to panic. Look in the logs for details.\n";
    write(record, Ok(HandlerReply::text(500, text)))
}

/// Prepares a response for its client: converts the body to the negotiated media type, compresses
/// it, and adds the warnings and the headers that most responses share.
pub(crate) fn encode(record: &RequestContext, mut response: Response<Body>) -> Response<Body> {
    let extensions = response.extensions_mut();
    if extensions.remove::<Handshake>().is_some() {
        return response;
    }
    let content = extensions.remove::<Content>();
    let failure = extensions.get::<Arc<RequestFailure>>().cloned();
    if matches!(failure.as_deref(), Some(RequestFailure::TimedOut)) {
        insert_common(response.headers_mut(), record);
        return response;
    }

    match content {
        Some(content) => response = encode_body(record, response, content),
        None => insert_classification(response.headers_mut(), record),
    }

    let headers = response.headers_mut();
    match failure.as_deref() {
        Some(RequestFailure::Malformed) => {}
        Some(RequestFailure::Undetermined { .. }) => insert_audit_id(headers, record),
        _ => {
            insert_common(headers, record);
            append_warnings(headers, record);
        }
    }
    response
}

fn encode_body(
    record: &RequestContext,
    response: Response<Body>,
    content: Content,
) -> Response<Body> {
    // Drop the body first, so that `content` alone owns the bytes, and they need not be copied.
    let (mut head, body) = response.into_parts();
    drop(body);
    let own_headers = std::mem::replace(&mut head.headers, initial_headers(record));
    head.headers.extend(own_headers);

    let mut convert = |text, accepted| {
        let (content_type, body) = in_media_type(record, text, accepted);
        head.headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        body
    };
    let body = match content {
        Content::Json(text, accepted) => convert(text, accepted),
        Content::Error(text) => convert(text, record.accepted_for_errors()),
        Content::Protobuf { body, .. } | Content::Text(body) => body,
    };

    match gzip_if_large(record, &body) {
        Some(gzipped) => marked_as_gzip(Response::from_parts(head, gzipped.into())),
        None => Response::from_parts(head, body.into()),
    }
}

/// Converts JSON text to the negotiated media type; returns the content type and the body.
pub(crate) fn in_media_type(
    record: &RequestContext,
    text: Bytes,
    accepted: Accepted,
) -> (&'static str, Bytes) {
    match accepted.media_type {
        MediaType::Yaml => {
            // If the text cannot be parsed, it is sent unchanged, because JSON is also valid YAML.
            let value = api::json::parse(&text);
            (MediaType::Yaml.name(), value.map_or(text, |value| yaml::to_vec(&value).into()))
        }
        MediaType::Protobuf => {
            match protobuf::known::write_text(&text) {
                Some(bytes) => (MediaType::Protobuf.name(), bytes.into()),
                // Fall back to JSON for kinds without a protobuf encoding.
                None => in_media_type(
                    record,
                    text,
                    Accepted { media_type: MediaType::Json, ..accepted },
                ),
            }
        }
        MediaType::Json => {
            // Only compact JSON ends with a newline.
            if (accepted.pretty || record.pretty())
                && let Some(value) = api::json::parse(&text)
            {
                return (MediaType::Json.name(), json::to_vec_pretty(&value).into());
            }

            // Append the newline in place if the buffer has no other owner, and copy the buffer
            // otherwise.
            let mut out = text.try_into_mut().unwrap_or_else(|shared| {
                let mut copy = BytesMut::with_capacity(shared.len() + 1);
                copy.extend_from_slice(&shared);
                copy
            });
            out.extend_from_slice(b"\n");
            (MediaType::Json.name(), out.freeze())
        }
    }
}

/// Builds a response, compressed if it is large and the client accepts gzip.
#[must_use]
pub(crate) fn compressed(
    record: &RequestContext,
    code: u16,
    content_type: &'static str,
    body: Bytes,
) -> Response<Body> {
    let gzipped = gzip_if_large(record, &body);
    gzipped_or_plain(record, code, content_type, body, gzipped)
}

/// Like [`compressed`], but compresses the document at `path` only once, and caches the result.
pub(crate) async fn compressed_and_cached(
    documents: &Documents,
    path: &str,
    record: &RequestContext,
    content_type: &'static str,
    body: Bytes,
) -> Response<Body> {
    let gzipped = if needs_gzip(record, &body) {
        kept::body(documents, format!("{path} {content_type} gzip"), || gzip::compress(&body)).await
    } else {
        None
    };
    gzipped_or_plain(record, 200, content_type, body, gzipped)
}

fn gzip_if_large(record: &RequestContext, body: &[u8]) -> Option<Bytes> {
    if needs_gzip(record, body) { gzip::compress(body) } else { None }
}

fn needs_gzip(record: &RequestContext, body: &[u8]) -> bool {
    body.len() > GZIP_BYTES_MIN && record.accepts_gzip()
}

fn gzipped_or_plain(
    record: &RequestContext,
    code: u16,
    content_type: &'static str,
    plain: Bytes,
    gzipped: Option<Bytes>,
) -> Response<Body> {
    match gzipped {
        Some(gzipped) => marked_as_gzip(with_body(record, code, content_type, gzipped.into())),
        None => with_body(record, code, content_type, plain.into()),
    }
}

fn with_body(
    record: &RequestContext,
    code: u16,
    content_type: &'static str,
    body: Body,
) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() =
        StatusCode::from_u16(code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    *response.headers_mut() = initial_headers(record);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Sends each chunk of a stream as a gzip member of its own, as kube-apiserver does for a streaming
/// list. Some clients fail on several members, and should fail their tests here too.
pub(crate) fn in_gzip_members(response: Response<Body>) -> Response<Body> {
    let to_member = |frame: Frame<Bytes>| frame.map_data(|chunk| gzip::stored_member(&chunk));
    marked_as_gzip(response.map(|body| Body::new(body.map_frame(to_member))))
}

fn marked_as_gzip(mut response: Response<Body>) -> Response<Body> {
    let headers = response.headers_mut();
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    response
}

/// Builds a response for a scraped endpoint: compressed at any size if the client accepts gzip.
#[must_use]
pub(crate) fn for_metrics_scrape(
    record: &RequestContext,
    content_type: &'static str,
    body: Bytes,
) -> Response<Body> {
    let compressed = if record.allows_gzip_by_quality() { gzip::compress(&body) } else { None };
    let gzipped = compressed.is_some();
    let mut response = Response::new(Body::from(compressed.unwrap_or(body)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    if gzipped {
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    response
}

/// A body that holds `guard` until it has been sent or is dropped.
pub(crate) fn with_guard<G: Send + Unpin + 'static>(body: Body, guard: G) -> Body {
    // `map_err` serves only to capture the guard. Unlike `map_frame`, it preserves the body's size
    // hint.
    Body::new(body.map_err(move |error| {
        let _held = &guard;
        error
    }))
}
