//! The end of the filter chain: it hands an authorized request to its handler.

use std::pin::pin;
use std::sync::Arc;

use api::status::Status;
use registry::internal::in_context;
use registry::internal::work::{self, CpuCost};
use tokio::time::Instant;

use super::{commit, find_route};
use crate::serving::handlers::{self, RequestRoute, ResourceRoute, changed_crd};
use crate::serving::nonresource;
use crate::serving::request::{AuthorizedRequest, ReplayableRequest};
use crate::serving::response::{HandlerReply, RequestFailure};
use crate::serving::server::Server;
use crate::telemetry::audit::AwaitedStep;
use crate::telemetry::metrics::Endpoint;

/// Calls the handler of the route. The request first queues for a CPU time slice if it is expected
/// to be expensive, or if its user has recently used much CPU time.
pub(super) async fn dispatch(
    server: &Arc<Server>,
    request: AuthorizedRequest,
    route: RequestRoute,
    endpoint: &Arc<Endpoint>,
) -> Result<HandlerReply, RequestFailure> {
    if request.record.is_forwarded_webhook_call() {
        return call_handler(server, request, route, endpoint).await;
    }
    let cost = handlers::expected_cost(&server.catalog.peek(), &request, &route);
    work::announce(cost).await;
    server.cpu.defer_if_busy(&*request.record).await;
    if changed_crd::may_be_custom_resource(&request.info, &route) {
        return serve_under_latest_crd(server, request, cost, endpoint).await;
    }
    call_handler(server, request, route, endpoint).await
}

/// Serves a request under the newest version of its CRD. If the CRD changes during a write, the
/// write is replayed.
async fn serve_under_latest_crd(
    server: &Arc<Server>,
    mut request: AuthorizedRequest,
    announced: CpuCost,
    endpoint: &Arc<Endpoint>,
) -> Result<HandlerReply, RequestFailure> {
    loop {
        changed_crd::wait_with_seats(server, &request).await?;
        // A CRD or an APIService may have changed since the route was found.
        let route = find_route(server, &request.connection, &request.info.path);
        let cost = handlers::expected_cost(&server.catalog.peek(), &request, &route);
        if cost.is_long() && !announced.is_long() {
            work::announce(cost).await;
        }
        if !matches!(route, RequestRoute::Objects(_))
            || !changed_crd::is_single_write(&request.info)
        {
            return call_handler(server, request, route, endpoint).await;
        }
        let replayable = Box::new(ReplayableRequest::of(&mut request));
        let began = Instant::now();
        request = match call_handler(server, request, route, endpoint).await {
            Err(RequestFailure::Status(failure))
                if changed_crd::should_retry_write(replayable.request(), &failure, began) =>
            {
                replayable.rewind().ok_or(RequestFailure::Status(failure))?
            }
            outcome => return outcome,
        };
        work::end_step().await;
    }
}

async fn call_handler(
    server: &Arc<Server>,
    request: AuthorizedRequest,
    route: RequestRoute,
    endpoint: &Arc<Endpoint>,
) -> Result<HandlerReply, RequestFailure> {
    match route {
        RequestRoute::Objects(resource_route) => {
            record_long_running_start(server, &request, endpoint);
            if !is_write_verb(&request.info.verb) {
                return serve_objects(server, request, resource_route).await;
            }
            // A write may continue after its request is cancelled, so its future must not borrow
            // anything.
            let server = Arc::clone(server);
            let record = Arc::clone(&request.record);
            let write =
                Box::pin(async move { serve_objects(&server, request, resource_route).await });
            commit::run_with_commit_guard(record, write).await
        }
        RequestRoute::UnknownInGroup => Err(Status::unknown_resource().into()),
        RequestRoute::GroupVersion { group, version } => {
            Box::pin(nonresource::group_version(server, &request, &group, &version)).await
        }
        RequestRoute::Group(group) => nonresource::group(server, &request, &group),
        RequestRoute::Other => Box::pin(nonresource::serve(server, request)).await,
    }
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

/// Runs the handler of a resource request inside the request's audit context. The registry uses
/// that context to record which operation the request is currently blocked on.
async fn serve_objects(
    server: &Arc<Server>,
    request: AuthorizedRequest,
    resource_route: ResourceRoute,
) -> Result<HandlerReply, RequestFailure> {
    // A review, such as a TokenReview, is a POST that stores nothing.
    let is_write =
        !request.parts.method.is_safe() && !matches!(resource_route, ResourceRoute::Review(_));
    let context = request.record.audit.context();
    let serving = pin!(handlers::serve(server, request, resource_route));
    let reply = in_context(context, serving).await?;
    // Many operators' tests assume that their informers see a write before the next request is
    // served. That usually holds with the slower kube-apiserver, so `--write-response-pause` delays
    // the response.
    if is_write && !server.settings.write_response_pause.is_zero() {
        tokio::time::sleep(server.settings.write_response_pause).await;
    }
    Ok(reply)
}
