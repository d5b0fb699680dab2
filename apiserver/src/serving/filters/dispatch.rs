//! The end of the filter chain: it hands an authorized request to the router.

use std::pin::pin;
use std::sync::Arc;

use axum::response::{IntoResponse as _, Response};
use registry::context::in_context;
use registry::work::{self, CpuCost};
use tokio::time::Instant;

use super::{commit, pauses};
use crate::serving::handlers::{self, changed_crd};
use crate::serving::request::{AuthorizedRequest, ReplayableRequest};
use crate::serving::response::{RequestFailure, failure_of};
use crate::serving::server::Server;
use crate::serving::target::Target;
use crate::serving::{nonresource, router};
use crate::telemetry::audit::AwaitedStep;
use crate::telemetry::metrics::Endpoint;

/// Calls the handler of a request. The request first queues for a CPU time slice if it is expected
/// to be expensive, or if its user has recently used much CPU time.
pub(super) async fn dispatch(
    server: &Arc<Server>,
    request: AuthorizedRequest,
    target: Target,
    endpoint: &Arc<Endpoint>,
) -> Response {
    let cost = handlers::expected_cost(&server.registry.catalog.peek(), &request, &target);
    work::announce(cost).await;
    server.cpu.defer_if_busy(&*request.record).await;
    if changed_crd::may_be_custom_resource(&request.info, &target) {
        return serve_under_latest_crd(server, request, cost, endpoint).await;
    }
    call_handler(server, request, target, endpoint).await
}

/// Serves a request under the newest version of its CRD. If a single-object write fails because the
/// CRD changed meanwhile, the write is replayed as long as enough time remains.
async fn serve_under_latest_crd(
    server: &Arc<Server>,
    mut request: AuthorizedRequest,
    announced: CpuCost,
    endpoint: &Arc<Endpoint>,
) -> Response {
    loop {
        if let Err(failure) = changed_crd::wait_with_seats(server, &request).await {
            return failure.into_response();
        }
        // A CRD or an APIService may have changed since the target was found.
        let target = Target::find(server, &request.connection, &request.info);
        let cost = handlers::expected_cost(&server.registry.catalog.peek(), &request, &target);
        if cost.is_long() && !announced.is_long() {
            work::announce(cost).await;
        }
        if !target.is_resource() || !changed_crd::is_single_write(&request.info) {
            return call_handler(server, request, target, endpoint).await;
        }

        let replayable = Box::new(ReplayableRequest::of(&mut request));
        let began = Instant::now();
        let response = call_handler(server, request, target, endpoint).await;
        let should_retry = matches!(failure_of(&response), Some(RequestFailure::Status(failure))
            if changed_crd::should_retry_write(replayable.request(), failure, began));
        if !should_retry {
            return response;
        }
        let Some(rewound) = replayable.rewind() else { return response };
        request = rewound;
        work::end_step().await;
    }
}

/// Forwards the request if an aggregated server serves it, and otherwise calls the router.
pub(super) async fn call_handler(
    server: &Arc<Server>,
    request: AuthorizedRequest,
    target: Target,
    endpoint: &Arc<Endpoint>,
) -> Response {
    if let Some(api_service) = target.api_service(server, &request.info) {
        return Box::pin(nonresource::forward(server, request, &api_service)).await.into_response();
    }
    if !target.is_resource() {
        return router::call(Arc::clone(server), request, target).await;
    }

    record_long_running_start(server, &request, endpoint);
    if !is_write_verb(&request.info.verb) {
        return serve_resource(Arc::clone(server), request, target).await;
    }
    // A write may continue after its request is cancelled.
    let record = Arc::clone(&request.record);
    let write = Box::pin(serve_resource(Arc::clone(server), request, target));
    commit::run_with_commit_guard(record, write).await
}

fn is_write_verb(verb: &str) -> bool {
    matches!(verb, "create" | "update" | "patch" | "delete" | "deletecollection")
}

/// Tells the audit log and the metrics that a watch or another long-running request has begun.
fn record_long_running_start(
    server: &Server,
    request: &AuthorizedRequest,
    endpoint: &Arc<Endpoint>,
) {
    let record = &request.record;
    if endpoint.is_watch() {
        record.audit.waits_for(AwaitedStep::Watch, Instant::now());
    }
    if endpoint.is_long_running() {
        let watching = server.metrics.requests.watching(endpoint, record.received);
        *record.watching.lock() = Some(watching);
    }
}

/// Runs the handler of a resource request inside the request's audit context. Through that context,
/// a write adds audit annotations and reports how long it waited for webhooks and storage.
async fn serve_resource(
    server: Arc<Server>,
    request: AuthorizedRequest,
    target: Target,
) -> Response {
    // A review, such as a TokenReview, is a POST that stores nothing.
    let is_write = !request.parts.method.is_safe() && !matches!(target, Target::Review(_));
    let pause = server.settings.storage.write_response_pause;
    pauses::sleep(pauses::before_handler(&request.info.verb, pause)).await;

    let context = request.record.audit.context();
    let response = in_context(context, pin!(router::call(server, request, target))).await;

    if is_write && failure_of(&response).is_none() {
        pauses::sleep(pause).await;
    }
    response
}
