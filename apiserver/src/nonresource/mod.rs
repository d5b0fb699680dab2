//! Paths that are no objects: health, discovery, OpenAPI, version, metrics, debugging.

mod aggregated;
mod documents;
mod file;
mod openapi;

use std::sync::Arc;

use api::status::Status;
use http::{HeaderName, Method};
use serde_json::Value;

use crate::codec::accept::{self, Accepted};
use crate::codec::json;
use crate::handlers::check_accept;
use crate::health::{self, Probed};
use crate::request::Authorized;
use crate::response::{self, Failure, Reply};
use crate::state::Server;

#[doc(hidden)]
pub use crate::health::Health;
pub(crate) use documents::build_info;
pub use documents::{AboutServer, Documents};

const PROCESS_START_TIME: HeaderName = HeaderName::from_static("process-start-time-unix");

const DOCUMENT_TYPES: [&str; 3] =
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];

/// Answers a path that leads to no objects.
pub(crate) async fn serve(
    server: &Arc<Server>,
    request: Authorized,
    path: &str,
) -> Result<Reply, Failure> {
    let served = server.served();
    let documents = &served.documents;
    // Some of kube-apiserver's routes are looked for without the slashes at the end.
    let without_slashes = path.trim_end_matches('/');
    match path {
        "/" | "/index.html" => {
            request.record.audit.hide_response();
            Ok(Reply::Json {
                code: 200,
                text: json::to_vec(&documents.root(&server.health)).into(),
                accepted: Accepted { pretty: true, ..Accepted::JSON },
            })
        }
        _ if without_slashes == "/api" => {
            check_document(&request)?;
            discovery(&request, documents.core_versions(), documents.core_groups())
        }
        "/apis" | "/apis/" => discovery(&request, documents.groups(), documents.all_groups()),
        _ if without_slashes == "/version" => version(&request),
        _ if path.starts_with("/version/") => Err(Status::unknown_resource().into()),
        "/metrics" => {
            server.metrics.note_tasks(&server.runtimes);
            Ok(metrics(server, &request, server.metrics.text()))
        }
        "/metrics/slis" => {
            let start_seconds = server.metrics.start_seconds();
            Ok(metrics(server, &request, server.health.indicators.text(start_seconds)))
        }
        "/openapi/v2" => documents.openapi.v2(&request, server.clock.timestamp()).await,
        "/openapi/v3" => documents.openapi.v3_index(&request, server.clock.timestamp()).await,
        _ if without_slashes == "/openid/v1/jwks" => {
            get_only(&request)?;
            check_accept(&request, &["application/jwk-set+json"])?;
            Ok(documents.json_web_keys())
        }
        _ if without_slashes == "/.well-known/openid-configuration" => {
            get_only(&request)?;
            check_accept(&request, &["application/json"])?;
            Ok(documents.openid_configuration())
        }
        _ => {
            if let Some(key) = path.strip_prefix("/openapi/v3/") {
                return documents.openapi.v3(&request, key, server.clock.timestamp()).await;
            }
            if let Some(name) = path.strip_prefix("/debug/api_priority_and_fairness/") {
                return Ok(dump(server, &request, name));
            }
            match health::Endpoint::find(path) {
                Some((endpoint, check)) => {
                    let probed = Probed { storage: &*server.backend, draining: &server.draining };
                    Ok(server.health.answer(probed, &request, endpoint, check))
                }
                None => aggregated::answer(server, &request, path)
                    .unwrap_or_else(|| Ok(Reply::not_found())),
            }
        }
    }
}

/// Metrics; compressed, however few, for those who take them so. Who compares them with earlier ones
/// sees in a header whether the server was started again.
fn metrics(server: &Server, request: &Authorized, text: String) -> Reply {
    let content_type = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";
    let mut response = response::scraped(&request.record, content_type, text.into());
    let started = format!("{:.0}", server.metrics.start_seconds());
    documents::insert(response.headers_mut(), PROCESS_START_TIME, &started);
    Reply::Raw(Box::new(response))
}

/// A dump of the state of flow control.
fn dump(server: &Server, request: &Authorized, name: &str) -> Reply {
    let is_given = |argument: &str| request.query.first(argument).is_some_and(|v| !v.is_empty());
    match server.flow_control.dump(name, is_given) {
        Some(text) => Reply::Text {
            code: 200,
            text,
            content_type: "text/plain; charset=utf-8",
            nosniff: false,
        },
        None => Reply::not_found(),
    }
}

/// The document of a group, whatever the method: in front of it, and of the list of groups,
/// kube-apiserver has no routes that could tell.
pub(crate) fn group(
    server: &Arc<Server>,
    request: &Authorized,
    group: &str,
) -> Result<Reply, Failure> {
    plain(request, server.served().documents.group(group))
}

/// The document of a group version.
pub(crate) fn group_version(
    server: &Arc<Server>,
    request: &Authorized,
    group: &str,
    version: &str,
) -> Result<Reply, Failure> {
    check_document(request)?;
    plain(request, server.served().documents.group_version(group, version))
}

/// What routes to documents take.
fn check_document(request: &Authorized) -> Result<(), Failure> {
    get_only(request)?;
    check_accept(request, &DOCUMENT_TYPES)?;
    Ok(())
}

/// A document in the form that the client accepts.
fn plain(request: &Authorized, document: Option<Value>) -> Result<Reply, Failure> {
    let accepted = request.negotiate(&accept::DOCUMENT)?;
    match document {
        Some(document) => Ok(Reply::document(&document, accepted)),
        None => Err(Status::unknown_resource().into()),
    }
}

/// A list of versions or groups: whole, if the client asks for it so.
fn discovery(
    request: &Authorized,
    plain_document: Value,
    whole: &documents::Aggregated,
) -> Result<Reply, Failure> {
    if let Some(accepted) = accept::negotiate_aggregated(&request.record.accept) {
        return Ok(whole.answer(request, accepted));
    }
    plain(request, Some(plain_document))
}

fn get_only(request: &Authorized) -> Result<(), Status> {
    if request.parts.method == Method::GET { Ok(()) } else { Err(Status::method_not_allowed()) }
}

fn version(request: &Authorized) -> Result<Reply, Failure> {
    get_only(request)?;
    check_accept(request, &["application/json"])?;
    request.record.audit.hide_response();
    Ok(Reply::document(&documents::version(), Accepted { pretty: true, ..Accepted::JSON }))
}
