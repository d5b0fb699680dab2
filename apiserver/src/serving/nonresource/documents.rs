//! The responses of `/`, `/version`, aggregated discovery and OIDC discovery.

use api::json::Fields as _;
use axum::body::Body;
use bytes::Bytes;
use features::Release;
use http::header::{
    CACHE_CONTROL, CONTENT_TYPE, ETAG, HeaderName, HeaderValue, IF_NONE_MATCH, VARY,
};
use http::{Response, StatusCode};
use registry::documents::{Aggregated, Documents, kept};
use registry::work::{self, CpuCost};
use serde_json::{Value, json};

use crate::serving::health::{HealthChecks, HealthEndpoint};
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::{self, HandlerReply};
use codec::accept::Accepted;
use codec::{MediaType, json};

// Clients recognize aggregated discovery by these parameters, in this order.
const AGGREGATED_JSON: &str =
    "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
const AGGREGATED_YAML: &str =
    "application/yaml;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
const AGGREGATED_PROTOBUF: &str =
    "application/vnd.kubernetes.protobuf;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

/// The document served at `/version`, for the emulated Kubernetes version.
pub(super) fn version(release: Release) -> Value {
    let [minor, compatible] = release.minor_labels();
    json!({
        "major": "1",
        "minor": minor,
        "emulationMajor": "1",
        "emulationMinor": minor,
        "minCompatibilityMajor": "1",
        "minCompatibilityMinor": compatible,
        "gitVersion": release.git_version(),
        "gitCommit": "$Format:%H$",
        "gitTreeState": "clean",
        "buildDate": "1970-01-01T00:00:00Z",
        "goVersion": "go1.26.8",
        "compiler": "gc",
        "platform": "linux/amd64",
    })
}

/// The labels of `kubernetes_build_info` and their values.
pub(crate) fn build_info(release: Release) -> Vec<(&'static str, String)> {
    let version = version(release);
    let labels = [
        ("build_date", "buildDate"),
        ("compiler", "compiler"),
        ("git_commit", "gitCommit"),
        ("git_tree_state", "gitTreeState"),
        ("git_version", "gitVersion"),
        ("go_version", "goVersion"),
        ("major", "major"),
        ("minor", "minor"),
        ("platform", "platform"),
    ];
    labels.map(|(label, member)| (label, version.text(member).to_owned())).into()
}

/// Builds the response for an aggregated discovery document. If `cache` is given, the encoded body
/// is cached there under the given path, unless the client wants it indented.
pub(super) async fn aggregated(
    document: &Aggregated,
    cache: Option<(&Documents, &str)>,
    request: &AuthorizedRequest,
    accepted: Accepted,
) -> HandlerReply {
    let content_type = match accepted.media_type {
        MediaType::Json => AGGREGATED_JSON,
        MediaType::Yaml => AGGREGATED_YAML,
        MediaType::Protobuf => AGGREGATED_PROTOBUF,
    };

    let mut response = if request.header(&IF_NONE_MATCH) == document.etag {
        raw_response(304, content_type, Bytes::new())
    } else {
        let record = &request.record;
        record.audit.note_response_text(|| document.text.clone());
        let encode = || response::in_media_type(record, document.text.clone(), accepted).1;
        match cache {
            Some((documents, path)) if !accepted.pretty && !record.pretty() => {
                let name = format!("{path} {content_type}");
                let body = kept::body(documents, name, || Some(encode())).await.unwrap_or_default();
                response::compressed_and_cached(documents, path, record, content_type, body).await
            }
            _ => {
                work::announce(CpuCost::LONG).await;
                response::compressed(record, 200, content_type, encode())
            }
        }
    };

    let headers = response.headers_mut();
    insert(headers, ETAG, &document.etag);
    headers.append(VARY, HeaderValue::from_static("Accept"));
    insert(headers, CACHE_CONTROL, "public");
    HandlerReply::Raw(Box::new(response))
}

/// Builds the document served at `/`, which lists the available paths.
pub(super) fn root(fixed_paths: &[&str], documents: &Documents, health: &HealthChecks) -> Value {
    let mut paths: Vec<String> = fixed_paths.iter().map(|&path| path.to_owned()).collect();
    paths.extend(documents.paths());
    for endpoint in [HealthEndpoint::Healthz, HealthEndpoint::Livez, HealthEndpoint::Readyz] {
        let checks = health.checks(endpoint);
        paths.extend(checks.map(|check| format!("/{}/{check}", endpoint.name())));
    }

    paths.sort_unstable();
    json!({ "paths": paths })
}

/// The response with a document of OIDC discovery, which clients may cache for an hour.
pub(super) fn cacheable_reply(content_type: &'static str, document: &Value) -> HandlerReply {
    let mut response = raw_response(200, content_type, json::to_vec(document).into());
    insert(response.headers_mut(), CACHE_CONTROL, "public, max-age=3600");
    HandlerReply::Raw(Box::new(response))
}

pub(super) fn raw_response(code: u16, content_type: &'static str, body: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = StatusCode::from_u16(code).unwrap_or(StatusCode::OK);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Inserts a header, unless `value` is not a valid header value.
pub(super) fn insert(headers: &mut http::HeaderMap, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        headers.insert(name, value);
    }
}
