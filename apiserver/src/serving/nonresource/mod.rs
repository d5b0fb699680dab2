//! The axum handlers of the non-resource paths: health, discovery, OpenAPI, version, metrics and
//! debugging.

mod aggregated;
mod documents;
mod file;
pub(super) mod openapi;

use std::sync::Arc;

use api::status::Status;
use axum::Extension;
use http::HeaderName;
use registry::documents::kept;
use registry::work::{self, CpuCost};
use serde_json::Value;

use crate::serving::handlers::check_accept;
use crate::serving::health::{HealthEndpoint, HealthSources};
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::{self, HandlerReply, RequestFailure};
use crate::serving::server::Server;
use crate::serving::target::Target;
use codec::accept::{self, Accepted};
use codec::json;

pub(crate) use aggregated::forward;
pub(crate) use documents::build_info;
use registry::documents::Documents;

const PROCESS_START_TIME: HeaderName = HeaderName::from_static("process-start-time-unix");

const DOCUMENT_TYPES: [&str; 3] =
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];

pub(super) async fn index(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
    fixed_paths: &'static [&'static str],
) -> Result<HandlerReply, RequestFailure> {
    request.record.audit.hide_response();
    let root = documents::root(fixed_paths, &server.served().documents, &server.health);
    Ok(HandlerReply::Json {
        code: 200,
        text: json::to_vec(&root).into(),
        accepted: Accepted { pretty: true, ..Accepted::JSON },
    })
}

pub(super) async fn core_versions(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    check_accept(&request, &DOCUMENT_TYPES)?;
    let own = &server.served().documents;
    let Some(accepted) = accept::negotiate_aggregated(&request.record.accept) else {
        return cached_document_reply(own, "/api".to_owned(), &request, || {
            Some(own.core_versions())
        })
        .await;
    };
    let document = kept::core_groups(own).await;
    Ok(documents::aggregated(document, Some((own, "/api")), &request, accepted).await)
}

pub(super) async fn groups(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let accepted = accept::negotiate_aggregated(&request.record.accept);
    // Aggregated groups change independently of the catalog, so a document that lists them is not
    // cached.
    if !server.aggregator.listing().is_empty() {
        work::announce(CpuCost::LONG).await;
        let Some(accepted) = accepted else {
            return document_reply(&request, Some(aggregated::groups(&server)));
        };
        let document = aggregated::all_groups(&server);
        return Ok(documents::aggregated(&document, None, &request, accepted).await);
    }
    let own = &server.served().documents;
    let Some(accepted) = accepted else {
        return cached_document_reply(own, "/apis".to_owned(), &request, || Some(own.groups()))
            .await;
    };
    let document = kept::all_groups(own).await;
    Ok(documents::aggregated(document, Some((own, "/apis")), &request, accepted).await)
}

pub(super) async fn json_web_keys(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    check_accept(&request, &["application/jwk-set+json"])?;
    Ok(documents::cacheable_reply(
        "application/jwk-set+json",
        server.served().documents.json_web_keys(),
    ))
}

pub(super) async fn openid_configuration(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    check_accept(&request, &["application/json"])?;
    Ok(documents::cacheable_reply(
        "application/json",
        server.served().documents.openid_configuration(),
    ))
}

pub(super) async fn server_metrics(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    server.metrics.note_tasks(&server.runtimes);
    Ok(metrics(&server, &request, server.metrics.scrape(&server.served())))
}

pub(super) async fn health_metrics(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    Ok(metrics(&server, &request, server.health.indicators.text(server.metrics.start_seconds())))
}

/// Serves a health endpoint, or one of its checks.
pub(super) async fn health(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let name = request.info.path.split('/').nth(1);
    let endpoint = HealthEndpoint::ALL.into_iter().find(|endpoint| Some(endpoint.name()) == name);
    let endpoint = endpoint.ok_or_else(Status::unknown_resource)?;
    let sources = HealthSources { storage: &*server.backend, draining: &server.draining };
    Ok(server.health.answer(sources, &request, endpoint, path_after_segments(&request, 1)))
}

/// The 404 for a path that a built-in group does not have.
pub(super) async fn unknown_resource() -> RequestFailure {
    Status::unknown_resource().into()
}

/// Serves a path that matches no route.
pub(super) async fn not_found(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    unknown_path(&server, &request)
}

/// Responds with the discovery document if the path names an aggregated group, and otherwise with
/// 404.
pub(super) fn unknown_path(
    server: &Server,
    request: &AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let name = request.info.path.strip_prefix("/apis/").map(|name| name.trim_end_matches('/'));
    match name.filter(|name| !name.contains('/')).and_then(|name| aggregated::group(server, name)) {
        Some(group) => document_reply(request, Some(group)),
        None => Ok(HandlerReply::unknown_path(server.registry.catalog.features())),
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
pub(super) async fn flow_control_dump(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> HandlerReply {
    let name = path_after_segments(&request, 2);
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

/// Serves the discovery document of a group.
pub(super) async fn group(
    Extension(server): Extension<Arc<Server>>,
    Extension(target): Extension<Target>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let Target::Group(group) = target else { return Err(Status::unknown_resource().into()) };
    let document =
        aggregated::group(&server, &group).or_else(|| server.served().documents.group(&group));
    document_reply(&request, document)
}

/// Serves the discovery document of a group version.
pub(super) async fn group_version(
    Extension(server): Extension<Arc<Server>>,
    Extension(target): Extension<Target>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    let Target::GroupVersion { group, version } = target else {
        return Err(Status::unknown_resource().into());
    };
    check_accept(&request, &DOCUMENT_TYPES)?;
    let own = &server.served().documents;
    cached_document_reply(own, format!("/apis/{group}/{version}"), &request, || {
        own.group_version(&group, &version)
    })
    .await
}

/// Returns the decoded path without its first `segments` segments. This is the part that a route's
/// wildcard matches.
fn path_after_segments(request: &AuthorizedRequest, segments: usize) -> &str {
    request.info.path.splitn(segments + 2, '/').nth(segments + 1).unwrap_or_default()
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

pub(super) async fn version(
    Extension(server): Extension<Arc<Server>>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    check_accept(&request, &["application/json"])?;
    request.record.audit.hide_response();
    Ok(HandlerReply::document(
        &documents::version(server.registry.catalog.features().release()),
        Accepted { pretty: true, ..Accepted::JSON },
    ))
}
