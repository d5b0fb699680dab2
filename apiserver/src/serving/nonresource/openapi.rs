//! Serves OpenAPI v2 and v3.

use std::sync::Arc;

use api::time::Timestamp;
use axum::Extension;
use axum::body::Body;
use bytes::Bytes;
use codec::{accept, json};
use http::header::{CACHE_CONTROL, ETAG, EXPIRES, HeaderValue, IF_MODIFIED_SINCE, LOCATION, VARY};
use http::{Response, StatusCode};
use registry::documents::{Encoding, Rendered, kept};

use super::documents::{insert, raw_response};
use super::file::{StaticDocument, empty_response};
use super::{aggregated, path_after_segments};
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::{self, HandlerReply, RequestFailure};
use crate::serving::server::Server;

const JSON: &str = "application/json";

/// The two spellings of the protobuf media type of OpenAPI v2. kube-apiserver accepts both, and
/// responds with the first.
const V2_PROTOBUF: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
];
/// The two spellings of the protobuf media type of OpenAPI v3.
const V3_PROTOBUF: [&str; 2] = [
    "application/com.github.proto-openapi.spec.v3.v1.0+protobuf",
    "application/com.github.proto-openapi.spec.v3@v1.0+protobuf",
];

/// Serves `/openapi/v2`. Only a response with the whole document is compressed.
pub(crate) async fn v2(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    const VARIES_BY: [&str; 2] = ["Accept-Encoding", "Accept"];
    let documents = &server.served().documents;
    let now = server.registry.clock.timestamp();
    let Some((content_type, encoding)) = negotiate(&request, V2_PROTOBUF) else {
        return Ok(reply_with_vary(empty_response(StatusCode::NOT_ACCEPTABLE), &VARIES_BY));
    };

    let file = static_document(documents.openapi.v2(encoding, now).await?);
    let headers = &request.parts.headers;
    if !file.is_requested_in_full(headers) {
        return Ok(reply_with_vary(file.answer(headers, content_type), &VARIES_BY));
    }

    let body = file.bytes.clone();
    let mut response = response::compressed_and_cached(
        documents,
        "/openapi/v2",
        &request.record,
        content_type,
        body,
    )
    .await;
    file.insert_cache_headers(response.headers_mut());
    Ok(reply_with_vary(response, &VARIES_BY))
}

/// Serves `/openapi/v3`, the index of the OpenAPI documents of all group versions.
pub(crate) async fn v3_index(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let now = server.registry.clock.timestamp();
    let documents = &server.served().documents;
    let text = if server.aggregator.listing().is_empty() {
        kept::v3_index(documents).await
    } else {
        let mut index = documents.openapi.v3_index().await;
        aggregated::add_to_openapi(&server, &mut index);
        json::to_vec(&index).into()
    };
    // The index can change twice in a second. A client that kept the first would take outdated
    // documents from its cache.
    let mut headers = request.parts.headers.clone();
    headers.remove(IF_MODIFIED_SINCE);
    let index = StaticDocument::new(text, String::new(), now);
    Ok(HandlerReply::Raw(Box::new(index.answer(&headers, "text/plain; charset=utf-8"))))
}

/// `/openapi/v3/KEY`. A request with an outdated hash is redirected.
pub(crate) async fn v3(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let openapi = &server.served().documents.openapi;
    let key = path_after_segments(&request, 2);
    let now = server.registry.clock.timestamp();
    let Some(document) = kept::find_v3(openapi, key).await else {
        return Ok(HandlerReply::Raw(Box::new(empty_response(StatusCode::NOT_FOUND))));
    };
    let Some((content_type, encoding)) = negotiate(&request, V3_PROTOBUF) else {
        return Ok(reply_with_vary(empty_response(StatusCode::NOT_ACCEPTABLE), &["Accept"]));
    };

    let requested_hash = request.query.first("hash");
    if let Some(requested) = requested_hash {
        let hash = &document.hash;
        if requested != hash {
            let mut response = raw_response(301, JSON, Bytes::new());
            let headers = response.headers_mut();
            insert(headers, ETAG, &format!("\"{hash}\""));
            insert(headers, LOCATION, &format!("/openapi/v3/{key}?hash={hash}"));
            return Ok(reply_with_vary(response, &["Accept"]));
        }
    }
    let file = static_document(openapi.v3(document, encoding, now).await);
    let mut response = file.answer(&request.parts.headers, content_type);
    if requested_hash.is_some() {
        insert(response.headers_mut(), CACHE_CONTROL, "public, immutable");
        // kubectl's cache ignores `immutable`, and would ask again each time.
        insert(response.headers_mut(), EXPIRES, &expiry(now));
    }
    Ok(reply_with_vary(response, &["Accept"]))
}

/// A year after `now`. kube-apiserver writes `UTC` where HTTP wants `GMT`, and Go reads both.
fn expiry(now: Timestamp) -> String {
    let now = jiff::Timestamp::from_second(now.unix_seconds()).unwrap_or_default();
    let expiry = jiff::tz::Offset::UTC.to_datetime(now).saturating_add(jiff::Span::new().years(1));
    expiry.strftime("%a, %d %b %Y %H:%M:%S UTC").to_string()
}

fn negotiate(
    request: &AuthorizedRequest,
    [protobuf, older]: [&'static str; 2],
) -> Option<(&'static str, Encoding)> {
    Some(match accept::choose(&request.record.accept, &[JSON, protobuf, older])? {
        JSON => (JSON, Encoding::Json),
        _ => (protobuf, Encoding::Protobuf),
    })
}

fn static_document(rendered: &Rendered) -> StaticDocument {
    StaticDocument::new(rendered.bytes.clone(), format!("\"{}\"", rendered.hash), rendered.modified)
}

/// Replaces the `Vary` header.
fn reply_with_vary(mut response: Response<Body>, by: &[&'static str]) -> HandlerReply {
    let headers = response.headers_mut();
    headers.remove(VARY);
    for name in by {
        headers.append(VARY, HeaderValue::from_static(name));
    }
    HandlerReply::Raw(Box::new(response))
}

#[cfg(test)]
mod tests;
