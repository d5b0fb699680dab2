//! The axum [`Router`] of the non-resource paths.
//!
//! Handlers yield a [`HandlerReply`] or a [`RequestFailure`], not a response, because the filters
//! audit and encode the result afterwards. The result comes back in the [`NonResourceRequest`], and
//! axum's own response is dropped.

use std::future::{Ready, ready};
use std::sync::{Arc, LazyLock};

use api::status::Status;
use axum::body::Body;
use axum::routing::{MethodRouter, any, get};
use axum::{Extension, Router};
use http::{Request, Uri};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use registry::internal::work::{self, CpuCost};
use tower::ServiceExt as _;

use super::{aggregated, openapi};
use crate::serving::health::{HealthEndpoint, HealthSources};
use crate::serving::request::AuthorizedRequest;
use crate::serving::response::{HandlerReply, RequestFailure};
use crate::serving::server::Server;

/// Paths that kube-apiserver also serves with any number of trailing slashes.
const SLASH_TOLERANT: [&str; 4] =
    ["/api", "/version", "/openid/v1/jwks", "/.well-known/openid-configuration"];
/// Paths are truncated to this length for routing, so that the percent-encoded path fits into a
/// [`Uri`]. Every route pattern is shorter.
const ROUTED_BYTES_MAX: usize = 128;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

static ROUTER: LazyLock<Router> = LazyLock::new(routes);

fn routes() -> Router {
    let router = Router::new()
        .route("/", any(handler(super::index)))
        .route("/index.html", any(handler(super::index)))
        .route("/api", reject_other_methods(get(core_versions)))
        .route("/apis", any(groups))
        .route("/apis/", any(groups))
        .route("/version", reject_other_methods(get(handler(super::version))))
        .route("/version/{*rest}", any(handler(|_, _| Err(Status::unknown_resource().into()))))
        .route("/metrics", any(handler(super::server_metrics)))
        .route("/metrics/slis", any(handler(super::health_metrics)))
        .route("/openapi/v2", any(openapi_v2))
        .route("/openapi/v3", any(openapi_v3_index))
        .route("/openapi/v3/", any(openapi_v3))
        .route("/openapi/v3/{*key}", any(openapi_v3))
        .route("/openid/v1/jwks", reject_other_methods(get(handler(super::json_web_keys))))
        .route(
            "/.well-known/openid-configuration",
            reject_other_methods(get(handler(super::openid_configuration))),
        )
        .route("/debug/api_priority_and_fairness/{*name}", any(handler(dump)))
        .fallback(handler(super::serve_unrouted_path));
    // `with_state` turns the handlers into services now, rather than for each request.
    HealthEndpoint::ALL.into_iter().fold(router, with_health).with_state(())
}

/// Adds a health endpoint and its individual checks.
fn with_health(router: Router, endpoint: HealthEndpoint) -> Router {
    let check = any(handler(move |server, request| {
        let sources = HealthSources { storage: &*server.backend, draining: &server.draining };
        Ok(server.health.answer(sources, request, endpoint, path_after_segments(request, 1)))
    }));
    let name = endpoint.name();
    router.route(&format!("/{name}"), check.clone()).route(&format!("/{name}/{{*check}}"), check)
}

/// The state shared with an axum handler: the request, and a slot for the handler's result.
struct NonResourceRequest {
    server: Arc<Server>,
    request: AuthorizedRequest,
    result: Mutex<Option<Result<HandlerReply, RequestFailure>>>,
}

type RoutedRequest = Extension<Arc<NonResourceRequest>>;

impl NonResourceRequest {
    fn finish(&self, result: Result<HandlerReply, RequestFailure>) {
        *self.result.lock() = Some(result);
    }
}

/// Serves a non-resource request.
pub(crate) async fn serve(
    server: &Arc<Server>,
    request: AuthorizedRequest,
) -> Result<HandlerReply, RequestFailure> {
    if let Some(api_service) = aggregated::api_service(server, &request.info.path) {
        work::announce(CpuCost::LONG).await;
        let record = Arc::clone(&request.record);
        let info = Arc::clone(&request.info);
        let forwarded = Box::pin(aggregated::forward(server, request, &api_service)).await;
        if let Err(RequestFailure::Text { code: code @ 503, .. }) = &forwarded
            && let Some(endpoint) = record.endpoint.get().filter(|endpoint| !endpoint.is_counted())
        {
            server.metrics.requests.not_forwarded(endpoint, &info, *code);
        }
        return forwarded;
    }
    let Some(uri) = routed_uri(&request.info.path) else { return Ok(HandlerReply::not_found()) };
    let mut routed = Request::new(Body::empty());
    *routed.uri_mut() = uri;
    *routed.method_mut() = request.parts.method.clone();
    let call = Arc::new(NonResourceRequest {
        server: Arc::clone(server),
        request,
        result: Mutex::default(),
    });
    routed.extensions_mut().insert(Arc::clone(&call));
    let Ok(_dropped) = ROUTER.clone().oneshot(routed).await;
    call.result.lock().take().unwrap_or_else(|| Ok(HandlerReply::not_found()))
}

/// Builds the URI for axum to route on from the decoded path, so that routing and authorization see
/// the same path. axum does not decode paths, so `/%76ersion` would not match `/version`. Returns
/// `None` if the path has no leading slash, such as `*`.
fn routed_uri(path: &str) -> Option<Uri> {
    let trimmed = path.trim_end_matches('/');
    let path = if SLASH_TOLERANT.contains(&trimmed) { trimmed } else { path };
    let path = &path[..path.floor_char_boundary(ROUTED_BYTES_MAX)];
    if !path.starts_with('/') {
        return None;
    }
    utf8_percent_encode(path, ESCAPED).to_string().parse().ok()
}

/// Returns the decoded path without its first `segments` segments. This is the part that a route's
/// wildcard matches.
fn path_after_segments(request: &AuthorizedRequest, segments: usize) -> &str {
    request.info.path.splitn(segments + 2, '/').nth(segments + 1).unwrap_or_default()
}

/// Wraps a synchronous function as an axum handler.
fn handler(
    handle: impl Fn(&Server, &AuthorizedRequest) -> Result<HandlerReply, RequestFailure> + Clone,
) -> impl Fn(RoutedRequest) -> Ready<()> + Clone {
    move |call| {
        call.finish(handle(&call.server, &call.request));
        ready(())
    }
}

/// Responds with 405 to every other method, HEAD included, as kube-apiserver does.
fn reject_other_methods(method: MethodRouter) -> MethodRouter {
    let reject = handler(|_, _| Err(Status::method_not_allowed().into()));
    method.head(reject.clone()).fallback(reject)
}

fn dump(server: &Server, request: &AuthorizedRequest) -> Result<HandlerReply, RequestFailure> {
    Ok(super::dump(server, request, path_after_segments(request, 2)))
}

async fn core_versions(call: RoutedRequest) {
    call.finish(super::core_versions(&call.server, &call.request).await);
}

async fn groups(call: RoutedRequest) {
    call.finish(super::groups(&call.server, &call.request).await);
}

async fn openapi_v2(call: RoutedRequest) {
    let served = call.server.served();
    let now = call.server.clock.timestamp();
    call.finish(openapi::v2(&served.documents, &call.request, now).await);
}

async fn openapi_v3_index(call: RoutedRequest) {
    let now = call.server.clock.timestamp();
    call.finish(openapi::v3_index(&call.server, &call.request, now).await);
}

async fn openapi_v3(call: RoutedRequest) {
    let served = call.server.served();
    let now = call.server.clock.timestamp();
    call.finish(
        openapi::v3(
            &served.documents.openapi,
            &call.request,
            path_after_segments(&call.request, 2),
            now,
        )
        .await,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_routes_do_not_conflict() {
        assert!(routes().has_routes());
    }

    #[test]
    fn special_characters_in_a_decoded_path_are_escaped_for_routing() {
        for (path, expected) in [
            ("/version//", Some("/version")),
            ("/healthz/", Some("/healthz/")),
            ("/metrics?x#y", Some("/metrics%3Fx%23y")),
            ("/%61pi", Some("/%2561pi")),
            ("//host/api", Some("//host/api")),
            ("*", None),
        ] {
            assert_eq!(routed_uri(path).as_ref().map(Uri::path), expected, "{path}");
        }
        let long = routed_uri(&format!("/version/{}", "é".repeat(30_000)));
        assert!(long.unwrap().path().starts_with("/version/%C3%A9"));
    }
}
