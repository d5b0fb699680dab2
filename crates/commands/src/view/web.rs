//! The page's HTTP server and its access checks.

use std::sync::Arc;

use axum::Router;
use axum::extract::{RawQuery, Request, State};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use http::uri::Authority;
use http::{HeaderName, StatusCode, header};
use insight::live::Monitor;
use insight::page::live;
use parking_lot::Mutex;

use crate::remote::poll::{self, now};
use crate::remote::upstream::Upstream;

/// The accepted `Host` names. The port is ignored, so that the page works through an SSH tunnel.
const HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

const HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
];

pub(super) struct Page {
    pub(super) monitor: Arc<Mutex<Monitor>>,
    pub(super) upstream: Arc<Upstream>,
    pub(super) cluster: String,
    pub(super) token: String,
}

pub(super) fn token() -> Option<String> {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).ok()?;
    Some(format!("{:032x}", u128::from_le_bytes(bytes)))
}

/// The page's routes. The three static assets reveal nothing about the cluster, and need no token.
pub(super) fn router(page: Page) -> Router {
    let page = Arc::new(page);
    let asset = |media_type, text| get(async move || ([(header::CONTENT_TYPE, media_type)], text));
    Router::new()
        .route("/content", get(content))
        .route("/details", get(details))
        .route("/explain", get(explain))
        .route("/login", get(async |State(page): State<Arc<Page>>| page.upstream.login.ask_again()))
        .route_layer(from_fn_with_state(Arc::clone(&page), require_token))
        .route("/", asset("text/html; charset=utf-8", live::SHELL))
        .route("/view.css", asset("text/css; charset=utf-8", live::STYLE))
        .route("/view.js", asset("text/javascript; charset=utf-8", live::SCRIPT))
        .layer(from_fn(require_loopback_host))
        .with_state(page)
}

/// Prevents DNS rebinding: another site could point its name at 127.0.0.1 to become same-origin.
async fn require_loopback_host(request: Request, next: Next) -> Response {
    let host = request
        .headers()
        .get(header::HOST)
        .and_then(|host| Authority::try_from(host.as_bytes()).ok());
    if !host.is_some_and(|host| HOSTS.contains(&host.host())) {
        return (StatusCode::FORBIDDEN, HEADERS, "The Host must be 127.0.0.1 or localhost.")
            .into_response();
    }
    (HEADERS, next.run(request).await).into_response()
}

async fn require_token(State(page): State<Arc<Page>>, request: Request, next: Next) -> Response {
    let given = request.headers().get(header::AUTHORIZATION);
    let given =
        given.and_then(|value| value.as_bytes().strip_prefix(b"Bearer ")).unwrap_or_default();
    if aws_lc_rs::constant_time::verify_slices_are_equal(given, page.token.as_bytes()).is_err() {
        let why =
            "The token is wrong or missing. Open the whole URL that apiserver apf view printed.";
        return (StatusCode::UNAUTHORIZED, why).into_response();
    }
    next.run(request).await
}

fn parameter(query: Option<&str>, name: &str) -> String {
    api::query::first(query.unwrap_or_default(), name).unwrap_or_default().trim().to_owned()
}

async fn content(State(page): State<Arc<Page>>, RawQuery(query): RawQuery) -> Html<String> {
    let level = parameter(query.as_deref(), "level");
    Html(live::content(&page.monitor.lock(), &page.cluster, &level, now()))
}

async fn details(State(page): State<Arc<Page>>) -> Html<String> {
    Html(live::details(&page.monitor.lock()))
}

async fn explain(State(page): State<Arc<Page>>, RawQuery(query): RawQuery) -> (StatusCode, String) {
    let [user, groups, request] =
        ["user", "groups", "request"].map(|name| parameter(query.as_deref(), name));
    let groups: Vec<_> =
        groups.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect();
    let (method, uri) = request.split_once(' ').unwrap_or(("GET", &request));
    let request = match insight::Request::new(&user, &groups, method, uri.trim()) {
        Ok(request) => request,
        Err(why) => return (StatusCode::BAD_REQUEST, why.to_string()),
    };

    match poll::read_objects(&page.upstream).await {
        Ok(objects) => {
            let explanation = page.monitor.lock().explain(objects, &request);
            (StatusCode::OK, live::explanation(&explanation, now()))
        }
        Err(why) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("The FlowSchemas cannot be read. {why}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use tower::ServiceExt as _;

    use super::*;
    use crate::remote::login::Login;

    #[tokio::test]
    async fn only_get_requests_to_loopback_with_the_token_read_the_cluster() {
        let empty = tempfile::tempdir().unwrap();
        let socket = empty.path().join("none");
        let upstream = Upstream { socket, login: Login::default(), login_advice: "" };
        let page = router(Page {
            monitor: Arc::default(),
            upstream: Arc::new(upstream),
            cluster: String::new(),
            token: "right".to_owned(),
        });

        for (method, path, host, token, expected) in [
            ("GET", "/content", "127.0.0.1:1", "right", 200),
            ("GET", "/content", "localhost", "right", 200),
            ("GET", "/content", "localhost:1", "wrong", 401),
            ("GET", "/content", "localhost:1", "", 401),
            ("GET", "/details", "localhost:1", "", 401),
            ("GET", "/login", "localhost:1", "", 401),
            ("GET", "/explain", "localhost:1", "righ", 401),
            ("GET", "/explain?user=a&request=pods", "localhost:1", "right", 400),
            ("GET", "/explain?user=a&request=GET+/api/v1/pods+HTTP/1.1", "localhost", "right", 400),
            ("GET", "/explain?user=a&request=/api", "localhost:1", "right", 503),
            ("GET", "/content", "localhost.example.com:1", "right", 403),
            ("GET", "/", "example.com", "", 403),
            ("GET", "/", "[::1]:1", "", 200),
            ("POST", "/content", "localhost", "right", 405),
            ("GET", "/metrics", "localhost", "right", 404),
        ] {
            let request = Request::builder().method(method).uri(path).header("host", host);
            let request = request.header("authorization", format!("Bearer {token}"));
            let response =
                page.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
            assert_eq!(response.status(), expected, "{method} {path} {host} {token}");
            assert!(response.headers().contains_key(header::CONTENT_SECURITY_POLICY));
        }
    }
}
