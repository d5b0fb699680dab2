//! API Priority and Fairness in front of an axum service: `cargo run -p apf --example axum_service`.
//!
//! This uses the two mandatory priority levels: `exempt` for the group `system:masters`, and
//! `catch-all`, which has no queue. Pass your own levels and FlowSchemas to `FlowController::digest`,
//! and call `FlowController::adjust` every `ADJUSTMENT_PERIOD` so that they lend each other seats.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use apf::controller::{self, FlowController, Options};
use apf::digest::{RequestDigest, Target};
use apf::gate::RequestDescription;
use apf::queue_wait_limit::QueueWaitLimit;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use futures_util::FutureExt;
use tower::ServiceExt;

/// The authenticated user. Your authentication layer adds it to each request as an extension.
#[derive(Clone)]
struct User {
    name: String,
    groups: Vec<String>,
}

async fn flow_control(
    State(controller): State<Arc<FlowController>>,
    Extension(user): Extension<User>,
    request: Request,
    next: Next,
) -> Response {
    let verb = request.method().as_str().to_lowercase();
    let target = Target::NonResource { verb: &verb, path: request.uri().path() };
    let seat_request = controller::Request {
        digest: RequestDigest { user_name: &user.name, groups: &user.groups, target },
        precedent: None,
        query: "",
        arrived: tokio::time::Instant::now().into_std(),
        wait_limit: QueueWaitLimit::without_deadline(Duration::from_secs(15)),
        details: Arc::new(RequestDescription::default()),
    };

    match controller.admit(&seat_request).await {
        Ok(admitted) => {
            let response = next.run(request).await;
            drop(admitted.seats);
            response
        }
        Err(rejected) => {
            let headers = [(header::RETRY_AFTER, rejected.retry_after_seconds)];
            (StatusCode::TOO_MANY_REQUESTS, headers).into_response()
        }
    }
}

async fn call(service: &Router, group: &str, path: &str) -> Result<StatusCode, Box<dyn Error>> {
    let groups = vec![group.into(), "system:authenticated".into()];
    let user = User { name: "alice".into(), groups };
    let request = Request::get(path).extension(user).body(Body::empty())?;
    Ok(service.clone().oneshot(request).await?.status())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let options = Options { server_concurrency_limit: 1, ..Options::default() };
    let controller = Arc::new(FlowController::new(options, &api::time::SystemClock));
    let service = Router::new()
        .route("/hello", get("hello"))
        .route("/stuck", get(std::future::pending::<()>))
        .layer(middleware::from_fn_with_state(controller, flow_control));

    // While a request holds the only seat, only exempt users are served.
    let mut stuck = Box::pin(call(&service, "tenants", "/stuck"));
    assert!(stuck.as_mut().now_or_never().is_none());
    assert_eq!(call(&service, "tenants", "/hello").await?, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(call(&service, "system:masters", "/hello").await?, StatusCode::OK);

    // Cancelling the request frees its seat.
    drop(stuck);
    assert_eq!(call(&service, "tenants", "/hello").await?, StatusCode::OK);
    Ok(())
}
