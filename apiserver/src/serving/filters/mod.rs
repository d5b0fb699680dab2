//! The filter chain of a request: deadline, authentication, impersonation, API Priority and
//! Fairness, authorization, and then the router. Start reading at `process`. A forwarded webhook
//! call takes the shorter chain in `webhook_call`.

mod access_log;
mod authentication;
mod before_end;
mod commit;
mod completion;
mod cut_off;
mod deadline;
mod dispatch;
mod failures;
mod faults;
mod impersonation;
mod pauses;
mod webhook_call;

use std::convert::Infallible;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::status::Status;
use auth::authorize::Verdict;
use auth::user::UNAUTHENTICATED_GROUP;
use axum::body::Body;
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use http::header::{CONTENT_TYPE, STRICT_TRANSPORT_SECURITY};
use http::{Method, Request, Response, Version};
use https::header_text;
use registry::work::{self, CpuCost};
use tokio::time::Instant;
use tower::{ServiceExt as _, service_fn};
use tower_http::set_header::SetResponseHeader;
use tracing::{Instrument as _, Span};

use self::access_log::AccessLog;
use self::authentication::authenticate;
use self::completion::{ClientDisconnectGuard, complete, may_exceed_send_buffer};
use self::deadline::set_deadline;
use self::dispatch::dispatch;
use self::failures::FailureReporter;
use self::impersonation::apply_impersonation;
use crate::connections::{AbortResponse, ConnectionInfo, IncomingBody, RequestHandler};
use crate::identity::access::PoolFull;
use crate::serving::draining::InFlightToken;
use crate::serving::flow_control::SeatRequest;
use crate::serving::handlers::changed_crd;
use crate::serving::request::seats::HeldSeats;
use crate::serving::request::{
    AuthenticatedRequest, AuthorizedRequest, NotAuthorized, ReceivedRequest, RequestContext,
    RequestWithDeadline, SeatedRequest,
};
use crate::serving::response::{self, RequestFailure};
use crate::serving::rules::rule_wait_deadline;
use crate::serving::server::Server;
use crate::serving::target::Target;
use crate::telemetry::audit::{AwaitedStep, Part, REASON, REASON_OF_FAILURE, Trail};
use crate::telemetry::metrics::{Endpoint, Filter, LabelInputs};

/// The audit annotation for the authorizer's decision.
const DECISION: &str = "authorization.k8s.io/decision";

/// Adapts the server to `RequestHandler`, so that connections can pass their requests to it.
#[derive(Clone)]
pub(crate) struct FilterChain(pub Arc<Server>);

impl RequestHandler for FilterChain {
    fn serve(
        &self,
        request: Request<IncomingBody>,
        connection: Arc<ConnectionInfo>,
    ) -> impl Future<Output = Response<Body>> {
        let server = &self.0;
        let filters = service_fn(move |request: Request<IncomingBody>| {
            let received = ReceivedRequest::new(request, Arc::clone(&connection));
            // The future is boxed, so that the layer around it need not copy it.
            Box::pin(serve(server, received)).map(Ok::<_, Infallible>)
        });
        let directives = server.strict_transport_security.clone();
        SetResponseHeader::overriding(filters, STRICT_TRANSPORT_SECURITY, directives)
            .oneshot(request)
            .map(|Ok(mut response)| {
                // A Status can be megabytes long, and a slow client can hold its response up.
                response.extensions_mut().remove::<Arc<RequestFailure>>();
                response
            })
    }

    fn handshake_failed(&self) {
        self.0.metrics.handshake_failed();
    }

    async fn drained(&self) {
        self.0.draining.drained().await;
    }
}

/// Serves one request: runs the filters and the handler, and encodes their response.
pub(crate) async fn serve(server: &Arc<Server>, received: ReceivedRequest) -> Response<Body> {
    let record = Arc::clone(&received.record);
    let is_head = received.parts.method == Method::HEAD;
    let log = AccessLog::of(&received);
    let failures = FailureReporter::of(server, &received);
    let trail = Trail::begin(server.audit.as_ref(), &record.audit);
    maybe_goaway(server, &received);
    let span = access_log::span(&received);

    // If the client leaves, this future is dropped, and the guard counts the request as timed out.
    let unanswered = ClientDisconnectGuard::new(server, &record, received.at);
    let mut running = None;
    let outcome = AssertUnwindSafe(pin!(process(server, received, &span, &mut running)))
        .catch_unwind()
        .instrument(span.clone())
        .await
        .map(|result| result.into_response());
    unanswered.end();
    if let (Some(failures), Ok(response)) = (failures, &outcome) {
        failures.report(&record, response);
    }

    // Encoding a large response must not block the connection's thread. So the encoding is declared
    // as CPU-heavy work, and queues for a time slice.
    let is_long =
        outcome.as_ref().is_ok_and(|response| response::cost(&record, response).is_long());
    let completing = pin!(complete(server, &record, outcome, trail));
    let mut response = if is_long && !record.is_forwarded_webhook_call() {
        let in_a_turn = pin!(async {
            work::announce(CpuCost::LONG).await;
            completing.await
        });
        server.cpu.run_response(&*record, in_a_turn).await
    } else {
        completing.await
    };

    if may_exceed_send_buffer(&response)
        && let Some(running) = running
    {
        response = response.map(|body| server.draining.send(body, running));
    }
    if let Some(log) = log {
        log.write(&record, &response);
    }
    if is_head {
        *response.body_mut() = Body::empty();
    }
    if record.is_body_cut_off.load(Ordering::Relaxed) {
        // The connection or HTTP/2 stream broke while the request body was being read, so no
        // response is sent.
        response.extensions_mut().insert(AbortResponse);
    }
    response
}

/// Implements `--goaway-chance`: randomly closes HTTP/2 connections, so that clients reconnect and
/// spread over all servers.
fn maybe_goaway(server: &Server, received: &ReceivedRequest) {
    let chance = server.settings.generic.goaway_chance;
    if chance > 0.0 && received.parts.version == Version::HTTP_2 && fastrand::f64() < chance {
        received.connection.close();
    }
}

/// Runs the filters in order and then the handler, all within the request's deadline.
///
/// `running` receives a guard for which a graceful shutdown waits. The caller owns it, because the
/// request is not over until its response is written.
async fn process(
    server: &Arc<Server>,
    received: ReceivedRequest,
    span: &Span,
    running: &mut Option<InFlightToken>,
) -> Result<Response<Body>, RequestFailure> {
    // Truncate the error message. It can echo the input of an unauthenticated client, and it stays
    // in memory until that client reads it.
    let (request, guard) = set_deadline(server, received).map_err(RequestFailure::truncated)?;
    *running = guard;
    span.record("verb", request.info.verb.as_str());
    let deadline = request.deadline;
    let record = Arc::clone(&request.received.record);
    let target = Target::find(server, &request.received.connection, &request.info);
    let endpoint = metric_labels(&request, &target);

    let timed_out = || {
        set_metric_labels(&record, &endpoint);
        record.audit.time_out();
        Err(RequestFailure::TimedOut)
    };
    // An expired deadline fails even a request that would complete at once.
    if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
        authenticate_for_audit(server, request, &record);
        return timed_out();
    }

    let serving = pin!(async {
        if webhook_call::is_forwarded(server, &request, &target) {
            return Box::pin(webhook_call::serve(server, request, target, &endpoint, span)).await;
        }
        let filters_and_handler = pin!(async {
            let authorized = run_filters(server, request, &target, &endpoint, span).await;
            let authorized = authorized.map_err(RequestFailure::truncated)?;
            let handler = |request| dispatch(server, request, target, &endpoint);
            Ok(with_faults(server, authorized, handler).await)
        });
        server.cpu.run(&*record, filters_and_handler).await
    });
    match deadline {
        None => serving.await,
        Some(deadline) => tokio::select! {
            biased;
            outcome = serving => outcome,
            // The async block creates the timer only when it is polled. Most requests end before
            // that.
            () = async { tokio::time::sleep_until(deadline).await } => timed_out(),
        },
    }
}

/// Authenticates a request that has already timed out, without waiting for a webhook. Its audit
/// events then name the user, or show that the credentials were wrong.
fn authenticate_for_audit(server: &Server, request: RequestWithDeadline, record: &RequestContext) {
    let mut phases = PhaseTimer::start();
    if let Some(Err(_)) = authenticate(server, request, &mut phases).now_or_never() {
        record.audit.waits_for(AwaitedStep::Authentication, phases.phase_start);
    }
}

/// Authenticates the request, waits for its seats, and authorizes it. As in kube-apiserver, flow
/// control comes before authorization, so that forbidden requests are limited too.
async fn run_filters(
    server: &Server,
    request: RequestWithDeadline,
    target: &Target,
    endpoint: &Arc<Endpoint>,
    span: &Span,
) -> Result<AuthorizedRequest, RequestFailure> {
    let mut phases = PhaseTimer::start();
    let mut authenticated = authenticate(server, request, &mut phases).await?;
    check_up_to_date(server, &authenticated, endpoint)?;
    apply_impersonation(server, &mut authenticated, &mut phases).await?;
    span.record("user", authenticated.user.name.as_str());

    inject_rejection(server, &authenticated, endpoint).await?;
    wait_for_rule_and_crd_changes(server, &authenticated, target)
        .await
        .inspect_err(|_| set_metric_labels(&authenticated.request.received.record, endpoint))?;
    let seats = wait_for_seats(server, &authenticated, endpoint, &mut phases).await?;
    // The check is repeated, because the user may now be an impersonated one, and the replica may
    // have lost etcd while the request was queued.
    check_up_to_date(server, &authenticated, endpoint)?;

    authorize(server, authenticated, seats, endpoint, &mut phases).await
}

/// Lets a Fault reject the request before flow control, under `--enable-rehearsal`.
async fn inject_rejection(
    server: &Server,
    authenticated: &AuthenticatedRequest,
    endpoint: &Arc<Endpoint>,
) -> Result<(), RequestFailure> {
    let Some(faults) = &server.rehearsal else { return Ok(()) };
    Box::pin(faults::before_flow_control(faults, &server.flow_control, authenticated))
        .await
        .inspect_err(|_| set_metric_labels(&authenticated.request.received.record, endpoint))
}

/// Runs the handler, which a Fault can delay or replace under `--enable-rehearsal`.
async fn with_faults<Handled: Future<Output = Response<Body>>>(
    server: &Server,
    request: AuthorizedRequest,
    handler: impl FnOnce(AuthorizedRequest) -> Handled,
) -> Response<Body> {
    match &server.rehearsal {
        None => handler(request).await,
        Some(faults) => Box::pin(faults::around_handler(faults, request, handler)).await,
    }
}

/// Waits until recent changes to CRDs and to the RBAC, admission and flow control configuration
/// have taken effect, if they affect this request. The request holds no seats while it waits.
async fn wait_for_rule_and_crd_changes(
    server: &Server,
    AuthenticatedRequest { request, user }: &AuthenticatedRequest,
    target: &Target,
) -> Result<(), Status> {
    let give_up = rule_wait_deadline(request.deadline);
    if changed_crd::may_be_custom_resource(&request.info, target) {
        changed_crd::wait(server, &request.info, &request.received.record, give_up).await?;
    }
    server.rules.wait(user, &request.info, give_up).await
}

/// Rejects the request if the server's authorization or admission rules may be out of date. That
/// happens when this replica is out of sync with etcd, or when a `--load` manifest that affects the
/// request has not been applied yet.
fn check_up_to_date(
    server: &Server,
    AuthenticatedRequest { request, user }: &AuthenticatedRequest,
    endpoint: &Arc<Endpoint>,
) -> Result<(), RequestFailure> {
    if let Err(rejection) = server.health.following.check(user, &request.info) {
        set_metric_labels(&request.received.record, endpoint);
        return Err(rejection.into());
    }
    if !request.received.connection.is_loader {
        let checked = server.rules.holds.check(user, &request.info);
        checked.inspect_err(|_| set_metric_labels(&request.received.record, endpoint))?;
    }
    Ok(())
}

impl From<PoolFull> for RequestFailure {
    fn from(_: PoolFull) -> Self {
        Self::TooManyRequests { retry_after_seconds: 1 }
    }
}

/// Times the consecutive phases of a request, for its metrics and audit annotations.
struct PhaseTimer {
    phase_start: Instant,
}

impl PhaseTimer {
    fn start() -> Self {
        Self { phase_start: Instant::now() }
    }

    /// Ends the current phase, begins the next, and returns how long the ended one took.
    fn lap(&mut self) -> Duration {
        let ended_start = std::mem::replace(&mut self.phase_start, Instant::now());
        self.phase_start.saturating_duration_since(ended_start)
    }
}

/// The labels under which the metrics count a request.
fn metric_labels(request: &RequestWithDeadline, target: &Target) -> Arc<Endpoint> {
    let RequestWithDeadline { received, info, .. } = request;
    let content_type = header_text(&received.parts.headers, &CONTENT_TYPE);
    let sent = LabelInputs {
        method: &received.parts.method,
        info,
        content_type: &content_type,
        accept: &received.record.accept,
        watch: received.query.first("watch"),
        known_paths: &super::router::LISTED_PATHS,
    };
    Arc::new(Endpoint::of(sent, received.query.all("dryRun"), target.route_kind()))
}

/// Sets the request's metric labels. A request without labels is left out of the metrics, so
/// callers skip this for the rejections that kube-apiserver does not count either.
fn set_metric_labels(record: &RequestContext, endpoint: &Arc<Endpoint>) {
    // A second call changes nothing, because it passes the same endpoint.
    let _first = record.endpoint.set(Arc::clone(endpoint));
}

/// Waits until flow control gives the request its seats, or rejects it with a 429.
async fn wait_for_seats(
    server: &Server,
    authenticated: &AuthenticatedRequest,
    endpoint: &Arc<Endpoint>,
    phases: &mut PhaseTimer,
) -> Result<HeldSeats, RequestFailure> {
    // Restart the timer, so that earlier waits are not counted as time in flow control's queues.
    phases.lap();
    let record = &authenticated.request.received.record;
    record.audit.waits_for(AwaitedStep::Seats, phases.phase_start);

    let waiting = server.metrics.requests.waiting(endpoint);
    let seats =
        server.flow_control.acquire_seats(seat_request(authenticated, phases.phase_start)).await;
    waiting.end();
    let took = phases.lap();

    record.audit.waits_for(AwaitedStep::Authorization, phases.phase_start);
    if let Some(classified) = record.turn.get() {
        record.audit.took(Part::ApfQueueWait, classified.waited);
    }
    match &seats {
        Ok(_) => server.metrics.requests.passed(Filter::PriorityAndFairness, took),
        Err(_) => set_metric_labels(record, endpoint),
    }
    seats
}

/// Describes the request for flow control.
fn seat_request(authenticated: &AuthenticatedRequest, now: Instant) -> SeatRequest<'_> {
    let AuthenticatedRequest { request, user } = authenticated;
    SeatRequest {
        info: &request.info,
        query: request.received.parts.uri.query().unwrap_or_default(),
        user,
        record: &request.received.record,
        received: request.received.at.into_std(),
        now: now.into_std(),
        deadline: request.deadline.map(Instant::into_std),
    }
}

/// Authorizes a request that has got its seats.
async fn authorize(
    server: &Server,
    authenticated: AuthenticatedRequest,
    seats: HeldSeats,
    endpoint: &Arc<Endpoint>,
    phases: &mut PhaseTimer,
) -> Result<AuthorizedRequest, RequestFailure> {
    // Authorization may wait for a webhook. Seats limit how many requests do so, but anonymous
    // health checks and long-running requests other than watches hold none. A bounded pool
    // therefore limits those long-running requests, and all anonymous requests.
    let AuthenticatedRequest { request, user } = &authenticated;
    let may_hold_no_seat =
        !request.info.is_subject_to_flow_control() || user.is_in(UNAUTHENTICATED_GROUP);
    let pool = may_hold_no_seat.then(|| server.access.waiting.of(user));
    let deciding = pin!(ask_authorizers(server, SeatedRequest::new(authenticated, seats), phases));
    let authorized = match pool {
        Some(pool) => pool.run(deciding).await??,
        None => deciding.await?,
    };

    authorized.record.is_authorized.store(true, Ordering::Relaxed);
    set_metric_labels(&authorized.record, endpoint);
    Ok(authorized)
}

/// Runs the authorizers, and records their decision in the metrics and the audit log.
async fn ask_authorizers(
    server: &Server,
    request: SeatedRequest,
    phases: &mut PhaseTimer,
) -> Result<AuthorizedRequest, RequestFailure> {
    let observe = |record: &RequestContext, verdict: &Verdict| {
        let Verdict { authorization, failure, .. } = verdict;
        let allowed = authorization.is_allowed();
        let took = phases.lap();
        server.metrics.requests.decided(verdict, took);
        record.audit.took(Part::Authorization, took);
        record.audit.waits_for(AwaitedStep::Other, phases.phase_start);

        if failure.is_some() {
            // A webhook failed, so there is no decision to record.
            record.annotate(REASON, REASON_OF_FAILURE);
            return;
        }
        record.annotate(DECISION, if allowed { "allow" } else { "forbid" });
        record.annotate(REASON, &*authorization.reason);
        if allowed {
            server.metrics.requests.passed(Filter::Authorization, took);
        }
    };

    request.authorize(&*server.access.chain, observe).await.map_err(|rejection| match rejection {
        NotAuthorized::Forbidden(forbidden) => forbidden.into(),
        NotAuthorized::Failed(why) => Status::internal_error(&why).into(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use system::shutdown::Shutdown;

    use crate::serving::response::failure_of;
    use crate::serving::testing::{request, send, start};

    #[tokio::test]
    async fn a_refusal_reaches_its_connection_without_a_second_copy_of_its_status() {
        let ready = start("", Shutdown::default()).await;
        let invalid = json!({ "metadata": { "name": "é" } });

        for (user, code) in [("admin", 422), ("stranger", 401)] {
            let response =
                send(&ready, request(user, "POST", "/api/v1/namespaces", &invalid)).await;
            assert_eq!(response.status(), code);
            assert!(failure_of(&response).is_none(), "{user}");
        }
    }
}
