//! The non-resource paths: health, discovery, OpenAPI, version, metrics and debugging.

mod aggregated;
mod documents;
mod file;
mod openapi;
mod router;

use std::sync::Arc;

use api::status::Status;
use http::{HeaderName, Method};
use registry::internal::kept;
use registry::internal::work::{self, CpuCost};
use serde_json::Value;

use crate::serving::handlers::check_accept;
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::{self, HandlerReply, RequestFailure};
use crate::serving::server::Server;
use codec::accept::{self, Accepted};
use codec::json;

#[doc(hidden)]
pub use crate::serving::health::Health;
pub(crate) use aggregated::{api_service, is_served_by_aggregated_server};
pub(crate) use documents::build_info;
#[doc(hidden)]
pub use registry::documents::{AboutServer, Documents};
pub(crate) use router::serve;

const PROCESS_START_TIME: HeaderName = HeaderName::from_static("process-start-time-unix");

const DOCUMENT_TYPES: [&str; 3] =
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];

fn index(server: &Server, request: &AuthorizedRequest) -> Result<HandlerReply, RequestFailure> {
    request.record.audit.hide_response();
    Ok(HandlerReply::Json {
        code: 200,
        text: json::to_vec(&documents::root(&server.served().documents, &server.health)).into(),
        accepted: Accepted { pretty: true, ..Accepted::JSON },
    })
}

async fn core_versions(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    check_accept(request, &DOCUMENT_TYPES)?;
    let own = &server.served().documents;
    let Some(accepted) = accept::negotiate_aggregated(&request.record.accept) else {
        return cached_document_reply(own, "/api".to_owned(), request, || {
            Some(own.core_versions())
        })
        .await;
    };
    let document = kept::core_groups(own).await;
    Ok(documents::aggregated(document, Some((own, "/api")), request, accepted).await)
}

async fn groups(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let accepted = accept::negotiate_aggregated(&request.record.accept);
    // Aggregated groups change independently of the catalog, so a document that lists them is not
    // cached.
    if !server.aggregator.listing().is_empty() {
        work::announce(CpuCost::LONG).await;
        let Some(accepted) = accepted else {
            return document_reply(request, Some(aggregated::groups(server)));
        };
        return Ok(
            documents::aggregated(&aggregated::all_groups(server), None, request, accepted).await
        );
    }
    let own = &server.served().documents;
    let Some(accepted) = accepted else {
        return cached_document_reply(own, "/apis".to_owned(), request, || Some(own.groups()))
            .await;
    };
    let document = kept::all_groups(own).await;
    Ok(documents::aggregated(document, Some((own, "/apis")), request, accepted).await)
}

fn json_web_keys(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    check_accept(request, &["application/jwk-set+json"])?;
    Ok(documents::cacheable_reply(
        "application/jwk-set+json",
        server.served().documents.json_web_keys(),
    ))
}

fn openid_configuration(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    check_accept(request, &["application/json"])?;
    Ok(documents::cacheable_reply(
        "application/json",
        server.served().documents.openid_configuration(),
    ))
}

fn server_metrics(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    server.metrics.note_tasks(&server.runtimes);
    Ok(metrics(server, request, server.metrics.text_with(&server.served())))
}

fn health_metrics(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    Ok(metrics(server, request, server.health.indicators.text(server.metrics.start_seconds())))
}

/// Serves a path that matches no route: responds with the discovery document if the path names an
/// aggregated group, and otherwise with 404.
fn serve_unrouted_path(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let name = request.info.path.strip_prefix("/apis/").map(|name| name.trim_end_matches('/'));
    match name.filter(|name| !name.contains('/')).and_then(|name| aggregated::group(server, name)) {
        Some(group) => document_reply(request, Some(group)),
        None => Ok(HandlerReply::unknown_path(server.catalog.features())),
    }
}

/// The response to a metrics scrape. A header has the server's start time, so that a scraper can
/// detect a restart.
fn metrics(server: &Server, request: &AuthorizedRequest, text: String) -> HandlerReply {
    let content_type = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";
    let mut response = response::for_metrics_scrape(&request.record, content_type, text.into());
    let started = format!("{:.0}", server.metrics.start_seconds().floor());
    documents::insert(response.headers_mut(), PROCESS_START_TIME, &started);
    HandlerReply::Raw(Box::new(response))
}

/// A dump of the state of flow control.
fn dump(server: &Server, request: &AuthorizedRequest, name: &str) -> HandlerReply {
    let is_given =
        |argument: &str| request.query.first(argument).is_some_and(|value| !value.is_empty());
    match server.flow_control.dump(name, is_given) {
        Some(text) => HandlerReply::Text {
            code: 200,
            text,
            content_type: "text/plain; charset=utf-8",
            nosniff: false,
        },
        None => HandlerReply::not_found(),
    }
}

/// The discovery document of a group. As in kube-apiserver, any HTTP method gets it.
pub(crate) fn group(
    server: &Arc<Server>,
    request: &AuthorizedRequest,
    group: &str,
) -> Result<HandlerReply, RequestFailure> {
    document_reply(
        request,
        aggregated::group(server, group).or_else(|| server.served().documents.group(group)),
    )
}

/// Serves the discovery document of a group version.
pub(crate) async fn group_version(
    server: &Arc<Server>,
    request: &AuthorizedRequest,
    group: &str,
    version: &str,
) -> Result<HandlerReply, RequestFailure> {
    if request.parts.method != Method::GET {
        return Err(Status::method_not_allowed().into());
    }
    check_accept(request, &DOCUMENT_TYPES)?;
    let own = &server.served().documents;
    cached_document_reply(own, format!("/apis/{group}/{version}"), request, || {
        own.group_version(group, version)
    })
    .await
}

/// A document in the form that the client accepts.
fn document_reply(
    request: &AuthorizedRequest,
    document: Option<Value>,
) -> Result<HandlerReply, RequestFailure> {
    let accepted = request.negotiate(&accept::DOCUMENT)?;
    match document {
        Some(document) => Ok(HandlerReply::document(&document, accepted)),
        None => Err(Status::unknown_resource().into()),
    }
}

/// Like [`document_reply`], but builds and serializes the document only once, and caches it in
/// `own`.
async fn cached_document_reply(
    own: &Documents,
    path: String,
    request: &AuthorizedRequest,
    document: impl FnOnce() -> Option<Value>,
) -> Result<HandlerReply, RequestFailure> {
    let accepted = request.negotiate(&accept::DOCUMENT)?;
    let text = kept::body(own, path, || Some(json::to_vec(&document()?).into())).await;
    Ok(HandlerReply::Json { code: 200, text: text.ok_or_else(Status::unknown_resource)?, accepted })
}

fn version(server: &Server, request: &AuthorizedRequest) -> Result<HandlerReply, RequestFailure> {
    check_accept(request, &["application/json"])?;
    request.record.audit.hide_response();
    Ok(HandlerReply::document(
        &documents::version(server.catalog.features().release()),
        Accepted { pretty: true, ..Accepted::JSON },
    ))
}
