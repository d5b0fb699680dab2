//! The axum [`Router`]: [`routes`] lists the paths that this server serves itself, with the handler
//! for each method. The filters call the router once a request is authorized.

mod routed_uri;
#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};

use axum::handler::Handler;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodFilter, MethodRouter, any, get, on, post};
use axum::{Extension, Router};
use tower::ServiceExt as _;

use self::routed_uri::routed_uri;
use super::handlers::action::connect::connect;
use super::handlers::action::{self, binding, eviction, scale, token};
use super::handlers::create::create;
use super::handlers::delete::{delete, delete_collection};
use super::handlers::patch::patch;
use super::handlers::read::{list_or_watch, read};
use super::handlers::update::update;
use super::handlers::{component_statuses, method_not_allowed, review, unsupported, watch};
use super::nonresource::{self, openapi};
use super::request::AuthorizedRequest;
use super::response::{self, HandlerReply};
use super::server::Server;
use super::target::Target;

static ROUTER: LazyLock<Router> = LazyLock::new(routes);

const PROXIED_METHODS: MethodFilter = MethodFilter::GET
    .or(MethodFilter::HEAD)
    .or(MethodFilter::OPTIONS)
    .or(MethodFilter::POST)
    .or(MethodFilter::PUT)
    .or(MethodFilter::PATCH)
    .or(MethodFilter::DELETE);

/// The fixed paths that `/` lists. The request metrics use only these paths as labels, which bounds
/// their cardinality.
pub(super) static LISTED_PATHS: LazyLock<Vec<&str>> =
    LazyLock::new(|| listed_routes().into_iter().map(|(path, _)| path).collect());

/// The routes of the [`LISTED_PATHS`]. As in kube-apiserver, many of them accept any method.
fn listed_routes() -> Vec<(&'static str, MethodRouter)> {
    vec![
        ("/version", get_only(nonresource::version)),
        ("/api", get_only(nonresource::core_versions)),
        ("/apis", any(nonresource::groups)),
        ("/apis/", any(nonresource::groups)),
        ("/openapi/v2", any(openapi::v2)),
        ("/openapi/v3", any(openapi::v3_index)),
        ("/openapi/v3/", any(openapi::v3)),
        ("/openid/v1/jwks", get_only(nonresource::json_web_keys)),
        ("/.well-known/openid-configuration", get_only(nonresource::openid_configuration)),
        ("/healthz", any(nonresource::health)),
        ("/livez", any(nonresource::health)),
        ("/readyz", any(nonresource::health)),
        ("/metrics", any(nonresource::server_metrics)),
        ("/metrics/slis", any(nonresource::health_metrics)),
    ]
}

/// The routes do not change with a CRD, because the catalog says which resources and subresources
/// exist. Handlers never extract a `Path`: they get their names from the [`Target`] and the
/// `RequestInfo`, and so act on what was authorized.
fn routes() -> Router {
    // The methods that several paths share.
    let part_of_object = get(read).put(update).patch(patch).otherwise(unsupported);
    let bind = post(binding::bind).otherwise(action::unsupported);
    let stream = get(connect).post(connect).otherwise(unsupported);
    let proxy = on(PROXIED_METHODS, connect).merge(any(unsupported));
    let watch = get(watch::watch).otherwise(watch::unsupported);
    let review = post(review::create).otherwise(review::unsupported);
    let components = get(component_statuses).otherwise(method_not_allowed);

    // The REST endpoints. Each is added below `/api` and `/apis`, with and without a namespace.
    let endpoints = [
        (
            "{resource}",
            get(list_or_watch).post(create).delete(delete_collection).otherwise(unsupported),
        ),
        (
            "{resource}/{name}",
            get(read).put(update).patch(patch).delete(delete).otherwise(unsupported),
        ),
        ("{resource}/{name}/status", part_of_object.clone()),
        ("{resource}/{name}/approval", part_of_object.clone()),
        ("{resource}/{name}/ephemeralcontainers", part_of_object.clone()),
        ("{resource}/{name}/resize", part_of_object.clone()),
        (
            "{resource}/{name}/scale",
            get(scale::get).put(scale::update).patch(scale::patch).otherwise(action::unsupported),
        ),
        ("{resource}/{name}/token", post(token::create).otherwise(action::unsupported)),
        ("{resource}/{name}/eviction", post(eviction::evict).otherwise(action::unsupported)),
        ("{resource}/{name}/binding", bind.clone()),
        ("{resource}/{name}/log", get(connect).otherwise(unsupported)),
        ("{resource}/{name}/exec", stream.clone()),
        ("{resource}/{name}/attach", stream.clone()),
        ("{resource}/{name}/portforward", stream),
        ("{resource}/{name}/proxy", proxy.clone()),
        ("{resource}/{name}/proxy/{*path}", proxy),
        // Any other subresource of a custom resource gets its 404 from the extractor.
        ("{resource}/{name}/{subresource}", any(unsupported)),
    ];
    let mut router = Router::new();
    for api in ["/api/{version}", "/apis/{group}/{version}"] {
        for scope in ["", "/namespaces/{namespace}"] {
            for (path, methods) in &endpoints {
                router = router.route(&format!("{api}{scope}/{path}"), methods.clone());
            }
            // The deprecated form of `?watch=true`.
            router = router
                .route(&format!("{api}/watch{scope}/{{resource}}"), watch.clone())
                .route(&format!("{api}/watch{scope}/{{resource}}/{{name}}"), watch.clone());
        }
        // These are subresources of a namespace, and not collections in it.
        router = router
            .route(&format!("{api}/namespaces/{{name}}/status"), part_of_object.clone())
            .route(&format!("{api}/namespaces/{{name}}/finalize"), part_of_object.clone());
    }
    for (path, methods) in listed_routes() {
        router = router.route(path, methods);
    }
    let index = any(|server: Extension<Arc<Server>>, request: AuthorizedRequest| {
        nonresource::index(server, request, &LISTED_PATHS)
    });

    router
        // Resources that are not stored.
        .route("/api/v1/namespaces/{namespace}/bindings", bind)
        .route("/api/v1/componentstatuses", components.clone())
        .route("/api/v1/componentstatuses/{name}", components)
        .route("/apis/authentication.k8s.io/v1/{review}", review.clone())
        .route("/apis/authorization.k8s.io/v1/{review}", review.clone())
        .route("/apis/authorization.k8s.io/v1/namespaces/{namespace}/{review}", review)
        // The index, and the paths below the listed ones.
        .route("/", index.clone())
        .route("/index.html", index)
        .route("/version/{*rest}", any(nonresource::unknown_resource))
        .route("/api/{version}", get_only(nonresource::group_version))
        .route("/apis/{group}", any(nonresource::group))
        .route("/apis/{group}/{version}", get_only(nonresource::group_version))
        .route("/openapi/v3/{*key}", any(openapi::v3))
        .route("/healthz/{*check}", any(nonresource::health))
        .route("/livez/{*check}", any(nonresource::health))
        .route("/readyz/{*check}", any(nonresource::health))
        // Debugging.
        .route("/debug/api_priority_and_fairness/{*name}", any(nonresource::flow_control_dump))
        .fallback(nonresource::not_found)
        // This turns the handlers into services now, rather than for each request.
        .with_state(())
}

/// Passes a request to its handler, and returns the handler's response.
pub(super) async fn call(
    server: Arc<Server>,
    request: AuthorizedRequest,
    target: Target,
) -> Response {
    // The patterns match any group and resource, so the catalog decides on a 404.
    match target {
        Target::UnknownInBuiltInGroup => {
            return nonresource::unknown_resource().await.into_response();
        }
        Target::Unknown => return nonresource::unknown_path(&server, &request).into_response(),
        _ => {}
    }
    let Some(uri) = routed_uri(&request.info.path) else {
        return HandlerReply::not_found().into_response();
    };

    let mut request = request.into_http(uri);
    request.extensions_mut().insert(server);
    request.extensions_mut().insert(target);
    let Ok(mut response) = ROUTER.clone().oneshot(request).await;
    response::remove_premature_length(&mut response);
    response
}

fn get_only<T: 'static>(handler: impl Handler<T, ()>) -> MethodRouter {
    get(handler).otherwise(method_not_allowed)
}

trait Otherwise {
    /// Sets the handler of all other methods. Unlike axum's `fallback`, and as in kube-apiserver,
    /// it also gets HEAD, and its response has no `Allow` header.
    fn otherwise<T: 'static>(self, handler: impl Handler<T, ()>) -> Self;
}

impl Otherwise for MethodRouter {
    fn otherwise<T: 'static>(self, handler: impl Handler<T, ()>) -> Self {
        self.merge(any(handler.clone()).head(handler))
    }
}
