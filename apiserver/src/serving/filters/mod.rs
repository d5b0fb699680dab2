//! The filter chain that every request passes: deadline, authentication, impersonation, API
//! Priority and Fairness, authorization, and then its handler. Start reading at `process`.

mod access_log;
mod authentication;
mod commit;
mod completion;
mod faults;

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::status::Status;
use api::time::parse_go_duration;
use auth::authorize::{Attributes, Deferred, Verdict};
use auth::impersonate::{impersonate, requested_user, strip_headers};
use auth::request_info::{RequestInfo, RequestInfoError};
use auth::user::UNAUTHENTICATED_GROUP;
use axum::body::Body;
use futures_util::FutureExt as _;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{Request, Response, Version};
use tokio::time::Instant;
use tracing::{Instrument as _, Span};
use validation::text::go_quote;

use self::access_log::AccessLog;
use self::authentication::authenticate;
use self::completion::{Unanswered, audit_response, is_unfinished, record_metrics, release_seats};
use crate::connections::{Abort, Arriving, Connection, ConnectionInfo};
use crate::identity::access::{Access, PoolFull};
use crate::serving::draining::Running;
use crate::serving::flow_control::Applicant;
use crate::serving::handlers::{self, Place, Route, route};
use crate::serving::nonresource;
use crate::serving::request::query::{PARAMETERS_MAX, has_too_many_parameters};
use crate::serving::request::seats::Seats;
use crate::serving::request::{
    Admitted, Authenticated, Authorized, NotAuthorized, Received, Record, WithDeadline,
};
use crate::serving::response::{self, Failure, Reply};
use crate::serving::server::Server;
use crate::telemetry::audit::{Ending, Part, REASON, REASON_OF_FAILURE, Trail, Waiting};
use crate::telemetry::metrics::{Endpoint, Filter, Sent};
use https::header_text;
use registry::internal::in_context;
use registry::internal::work::{self, Cost};

/// The audit annotation for the authorizer's decision.
const DECISION: &str = "authorization.k8s.io/decision";

/// The server as a connection's request handler.
#[derive(Clone)]
pub struct Service(pub Arc<Server>);

impl Connection for Service {
    fn serve(
        &self,
        request: Request<Arriving>,
        connection: Arc<ConnectionInfo>,
    ) -> impl Future<Output = Response<Body>> {
        serve(&self.0, Received::new(request, connection))
    }

    fn handshake_failed(&self) {
        self.0.metrics.handshake_failed();
    }

    async fn drained(&self) {
        self.0.draining.drained().await;
    }
}

/// Serves one request.
async fn serve(server: &Arc<Server>, received: Received) -> Response<Body> {
    let record = Arc::clone(&received.record);
    let (is_head, at) = (received.parts.method == http::Method::HEAD, received.at);
    let log = AccessLog::of(&received);
    let trail = Trail::begin(server.audit.as_ref(), &record.audit);
    maybe_goaway(server, &received);
    let span = access_log::span(&received);
    let unanswered = Unanswered::new(server, &record, at);
    let mut running = None;
    let outcome = AssertUnwindSafe(pin!(process(server, received, &span, &mut running)))
        .catch_unwind()
        .instrument(span.clone())
        .await;
    unanswered.end();
    let is_long = outcome.as_ref().is_ok_and(|outcome| response::cost(&record, outcome).is_long());
    let completing = pin!(async {
        if is_long {
            work::announce(Cost::LONG).await;
        }
        complete(server, &record, outcome, trail).await
    });
    let mut response = match is_long {
        true => server.cpu.run(&*record, completing).await,
        false => completing.await,
    };
    if is_unfinished(&response) {
        response = response.map(|body| response::with_guard(body, running));
    }
    if let Some(log) = log {
        log.write(&record, &response);
    }
    if let Some(directives) = &server.strict_transport_security {
        response.headers_mut().insert(http::header::STRICT_TRANSPORT_SECURITY, directives.clone());
    }
    if is_head {
        *response.body_mut() = Body::empty();
    }
    if record.is_cut_off.load(Ordering::Relaxed) {
        response.extensions_mut().insert(Abort);
    }
    response
}

/// Encodes the handler's result, releases the seats, and records the metrics and the audit event.
async fn complete(
    server: &Server,
    record: &Record,
    outcome: std::thread::Result<Result<Reply, Failure>>,
    trail: Option<Trail>,
) -> Response<Body> {
    let ending = trail.is_some().then(|| match &outcome {
        Ok(outcome) => Ending::of(outcome, &record.audit),
        Err(panic) => Ending::of_panic(&**panic),
    });
    let is_terminated =
        matches!(outcome, Ok(Err(Failure::TooManyRequests { .. } | Failure::TimedOut)));
    let begin = Instant::now();
    let mut response = match outcome {
        Ok(outcome) => response::write(record, outcome),
        Err(_panic) => response::write_panic(record),
    };
    record.audit.took(Part::SerializeResponseObject, begin.elapsed());
    release_seats(record.take_seats(), record.received + server.request_timeout, &mut response);
    record_metrics(server, record, record.received, is_terminated, &mut response);
    if let Some((trail, ending)) = trail.zip(ending) {
        Box::pin(audit_response(trail, ending, record, &mut response)).await;
    }
    response
}

/// `--goaway-chance`: closes some HTTP/2 connections, so that clients spread over all servers.
fn maybe_goaway(server: &Server, received: &Received) {
    let chance = server.goaway_chance;
    if chance > 0.0 && received.parts.version == Version::HTTP_2 && fraction() < chance {
        received.connection.close();
    }
}

/// A random number from 0 to 1.
fn fraction() -> f64 {
    let [a, b, c, d, ..] = *uuid::Uuid::new_v4().as_bytes();
    f64::from(u32::from_be_bytes([a, b, c, d])) / (f64::from(u32::MAX) + 1.0)
}

/// Runs the filters in order, then the handler. A shutdown waits for as long as `running` is kept.
async fn process(
    server: &Arc<Server>,
    received: Received,
    span: &Span,
    running: &mut Option<Running>,
) -> Result<Reply, Failure> {
    let (request, token) = set_deadline(server, received).map_err(Failure::truncated)?;
    *running = token;
    span.record("verb", request.info.verb.as_str());
    let (deadline, record) = (request.deadline, Arc::clone(&request.received.record));
    let (route, endpoint) = destination(server, &request);
    let late = || {
        set_endpoint(&record, &endpoint);
        record.audit.time_out();
        Err(Failure::TimedOut)
    };
    // An expired deadline fails even a request that would complete at once.
    if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
        // Only so that its audit events name the user, or show that the credentials were wrong.
        let mut phases = Stopwatch::start();
        if let Some(Err(_)) = authenticate(server, request, &mut phases).now_or_never() {
            record.audit.waits_for(Waiting::Authentication, phases.0);
        }
        return late();
    }
    let rest = pin!(async {
        let authorized = admit_and_authorize(server, request, &endpoint, span).await;
        let authorized = authorized.map_err(Failure::truncated)?;
        record.is_authorized.store(true, Ordering::Relaxed);
        let Some(faults) = &server.rehearsal else {
            return dispatch(server, authorized, route, &endpoint).await;
        };
        set_endpoint(&record, &endpoint);
        let serve = |request| dispatch(server, request, route, &endpoint);
        Box::pin(faults::around_handler(faults, authorized, serve)).await
    });
    let rest = server.cpu.run(&*record, rest);
    match deadline {
        None => rest.await,
        Some(deadline) => tokio::select! {
            biased;
            outcome = rest => outcome,
            // Lazy, so that requests that never wait create no timer.
            () = async { tokio::time::sleep_until(deadline).await } => late(),
        },
    }
}

/// The filters between the deadline and the handler.
async fn admit_and_authorize(
    server: &Server,
    request: WithDeadline,
    endpoint: &Arc<Endpoint>,
    span: &Span,
) -> Result<Authorized, Failure> {
    let mut phases = Stopwatch::start();
    let mut authenticated = authenticate(server, request, &mut phases).await?;
    check_following(server, &authenticated, endpoint)?;
    apply_impersonation(server, &mut authenticated, &mut phases).await?;
    span.record("user", authenticated.user.name.as_str());
    let Authenticated { request, user } = &authenticated;
    if let Some(faults) = &server.rehearsal {
        let met = faults::before_admission(faults, &server.flow_control, &authenticated);
        Box::pin(met).await.inspect_err(|_| set_endpoint(&request.received.record, endpoint))?;
    }
    let seats = admit(server, &authenticated, endpoint, &mut phases).await?;
    // Again for an impersonated user, and because the request may have waited long.
    check_following(server, &authenticated, endpoint)?;
    // Long-running requests may have no seats, and the health checks of anonymous users are exempt.
    let is_unlimited =
        !request.info.is_subject_to_flow_control() || user.is_in(UNAUTHENTICATED_GROUP);
    let pool = is_unlimited.then(|| server.access.waiting.of(user));
    let authorizing = pin!(authorize(server, Admitted::new(authenticated, seats), &mut phases));
    match pool {
        Some(pool) => pool.run(authorizing).await?,
        None => authorizing.await,
    }
}

/// Rejects the request if this replica may have missed a revocation.
fn check_following(
    server: &Server,
    Authenticated { request, user }: &Authenticated,
    endpoint: &Arc<Endpoint>,
) -> Result<(), Failure> {
    let checked = server.health.following.check(user, &request.info);
    Ok(checked.inspect_err(|_| set_endpoint(&request.received.record, endpoint))?)
}

impl From<PoolFull> for Failure {
    fn from(_: PoolFull) -> Self {
        Self::TooManyRequests { retry_after_seconds: 1 }
    }
}

/// Times consecutive phases.
struct Stopwatch(Instant);

impl Stopwatch {
    fn start() -> Self {
        Self(Instant::now())
    }

    /// Ends the current phase and returns its duration.
    fn lap(&mut self) -> Duration {
        let begin = std::mem::replace(&mut self.0, Instant::now());
        self.0.saturating_duration_since(begin)
    }
}

/// The request's route and metric labels.
fn destination(server: &Server, request: &WithDeadline) -> (Route, Arc<Endpoint>) {
    let WithDeadline { received, info, .. } = request;
    let route = route(&server.catalog.peek().resources, &info.path);
    let is_taken_over = nonresource::is_taken_over(server, &route, &info.path);
    let route = if is_taken_over { Route::Other } else { route };
    let sent = Sent {
        method: &received.parts.method,
        info,
        content_type: header_text(&received.parts.headers, &CONTENT_TYPE),
        accept: &received.record.accept,
        watch: received.query.first("watch"),
    };
    let endpoint = Endpoint::of(sent, received.query.all("dryRun"), route.metrics_target());
    (route, Arc::new(endpoint))
}

/// Sets the endpoint under which the response is counted; without one it is not counted.
fn set_endpoint(record: &Record, endpoint: &Arc<Endpoint>) {
    // Later calls pass the same endpoint.
    let _first = record.endpoint.set(Arc::clone(endpoint));
}

/// Resolves the request's `RequestInfo` and sets its deadline.
fn set_deadline(
    server: &Server,
    received: Received,
) -> Result<(WithDeadline, Option<Running>), Failure> {
    let uri = &received.parts.uri;
    if uri.query().is_some_and(has_too_many_parameters) {
        let why = format!("the query has more than {PARAMETERS_MAX} parameters");
        return Err(Status::bad_request(why).into());
    }
    let method = received.parts.method.as_str();
    let info = RequestInfo::resolve(method, uri.path(), uri.query()).map_err(|error| {
        if matches!(error, RequestInfoError::BadEscape(_)) {
            received.connection.close();
        }
        request_info_failure(&error)
    })?;
    let running = enter(server, &received, &info)?;
    let deadline = if info.is_long_running() {
        None
    } else {
        let asked = received.query.first("timeout");
        let allotted = allotted(asked, server.request_timeout).inspect_err(|_| {
            if let Some(audit) = &server.audit {
                audit.begin_rejected(&received.audited(&info));
            }
        });
        Some(received.at + allotted?)
    };
    let info = Arc::clone(received.record.info.get_or_init(|| Arc::new(info)));
    Ok((WithDeadline { received, info, deadline }, running))
}

/// Counts the request as running, or rejects it during shutdown.
fn enter(
    server: &Server,
    received: &Received,
    info: &RequestInfo,
) -> Result<Option<Running>, Failure> {
    let agent = header_text(&received.parts.headers, &USER_AGENT);
    server.draining.enter(info, agent).inspect_err(|_| received.connection.close())
}

fn request_info_failure(error: &RequestInfoError) -> Failure {
    match error {
        // Plain text, because no media type has been negotiated.
        RequestInfoError::NoResource { url } => {
            let text = format!(
                "Internal Server Error: {}: failed to create RequestInfo: {error}\n",
                go_quote(url)
            );
            let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
            Failure::Undetermined { text: escaped }
        }
        RequestInfoError::BadEscape(_) => Failure::Malformed,
    }
}

/// The request's `timeout` parameter, capped at the server's limit.
fn allotted(asked: Option<&str>, limit: Duration) -> Result<Duration, Status> {
    let Some(asked) = asked.filter(|asked| !asked.is_empty()) else { return Ok(limit) };
    let nanos = parse_go_duration(asked).map_err(|why| {
        Status::bad_request(format!("invalid timeout specified in the request URL - {why}"))
    })?;
    Ok(if nanos > 0 { Duration::from_nanos(nanos.unsigned_abs()).min(limit) } else { limit })
}

/// Replaces the user by the one in the `Impersonate-*` headers, if that is permitted.
async fn apply_impersonation(
    server: &Server,
    Authenticated { request, user }: &mut Authenticated,
    phases: &mut Stopwatch,
) -> Result<(), Failure> {
    let headers = &mut request.received.parts.headers;
    let wanted = requested_user(headers)
        .map_err(|error| Failure::Forbidden(Box::new(Status::bad_request(error.to_string()))))?;
    let impersonates = wanted.is_some();
    if let Some(wanted) = wanted {
        let Access { chain, impersonation, waiting, .. } = &server.access;
        let attributes = Attributes::of_request(user, &request.info);
        let check = async {
            let check = |authorizer: &Deferred<'_>| {
                impersonate(authorizer, *impersonation, &attributes, &wanted)
            };
            Deferred::new(&**chain).settle(check).await
        };
        let notes = &request.received.record.audit;
        notes.waits_for(Waiting::Impersonation, phases.0);
        let found = waiting.of(user).run(Box::pin(check)).await??;
        notes.waits_for(Waiting::Other, phases.0);
        *user = Arc::new(found.user);
        strip_headers(headers);
        notes.impersonate(user, found.constraint);
    }
    let took = phases.lap();
    if impersonates {
        request.received.record.audit.took(Part::Impersonation, took);
    }
    server.metrics.requests.passed(Filter::Impersonation, took);
    // Set once, here.
    let _first = request.received.record.user.set(Arc::clone(user));
    Ok(())
}

/// Waits until the request may run.
async fn admit(
    server: &Server,
    authenticated: &Authenticated,
    endpoint: &Arc<Endpoint>,
    phases: &mut Stopwatch,
) -> Result<Seats, Failure> {
    let record = &authenticated.request.received.record;
    record.audit.waits_for(Waiting::Seats, phases.0);
    let waiting = server.metrics.requests.waiting(endpoint);
    let admitted = server.flow_control.admit(applicant(authenticated, phases.0)).await;
    waiting.end();
    let took = phases.lap();
    record.audit.waits_for(Waiting::Authorization, phases.0);
    if let Some(turn) = record.turn.get() {
        record.audit.took(Part::ApfQueueWait, turn.waited);
    }
    match &admitted {
        Ok(_) => server.metrics.requests.passed(Filter::PriorityAndFairness, took),
        Err(_) => set_endpoint(record, endpoint),
    }
    admitted
}

/// Describes the request for flow control.
fn applicant(authenticated: &Authenticated, now: Instant) -> Applicant<'_> {
    let Authenticated { request, user } = authenticated;
    Applicant {
        info: &request.info,
        query: request.received.parts.uri.query().unwrap_or_default(),
        user,
        record: &request.received.record,
        last: &request.received.connection.last_request,
        received: request.received.at.into_std(),
        now: now.into_std(),
        deadline: request.deadline.map(Instant::into_std),
    }
}

/// Authorizes the request, and records the decision in the metrics and the audit log.
async fn authorize(
    server: &Server,
    request: Admitted,
    phases: &mut Stopwatch,
) -> Result<Authorized, Failure> {
    let observe = |record: &Record, verdict @ Verdict { authorization, failure, .. }: &Verdict| {
        let (took, allowed) = (phases.lap(), authorization.is_allowed());
        server.metrics.requests.decided(verdict, took);
        record.audit.took(Part::Authorization, took);
        record.audit.waits_for(Waiting::Other, phases.0);
        if failure.is_some() {
            return record.annotate(REASON, REASON_OF_FAILURE);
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

/// Calls the handler of the route.
async fn dispatch(
    server: &Arc<Server>,
    request: Authorized,
    route: Route,
    endpoint: &Arc<Endpoint>,
) -> Result<Reply, Failure> {
    set_endpoint(&request.record, endpoint);
    let cost = handlers::expected_cost(&server.catalog.peek(), &request, &route);
    work::announce(cost).await;
    server.cpu.defer_if_busy(&*request.record).await;
    match route {
        Route::Objects(place) => {
            if endpoint.is_watch() {
                request.record.audit.waits_for(Waiting::Watch, Instant::now());
            }
            if endpoint.is_long_running() {
                let watching = server.metrics.requests.watching(endpoint, request.record.received);
                *request.record.watching.lock() = Some(watching);
            }
            if !matches!(
                request.info.verb.as_str(),
                "create" | "update" | "patch" | "delete" | "deletecollection"
            ) {
                return serve_objects(server, request, place).await;
            }
            let (server, record) = (Arc::clone(server), Arc::clone(&request.record));
            commit::shielded(
                record,
                Box::pin(async move { serve_objects(&server, request, place).await }),
            )
            .await
        }
        Route::UnknownInGroup => Err(Status::unknown_resource().into()),
        Route::GroupVersion { group, version } => {
            nonresource::group_version(server, &request, &group, &version)
        }
        Route::Group(group) => nonresource::group(server, &request, &group),
        Route::Other => Box::pin(nonresource::serve(server, request)).await,
    }
}

async fn serve_objects(
    server: &Arc<Server>,
    request: Authorized,
    place: Place,
) -> Result<Reply, Failure> {
    let is_write = !request.parts.method.is_safe() && !matches!(place, Place::Review(_));
    let context = request.record.audit.context();
    let serving = pin!(handlers::serve(server, request, place));
    let reply = in_context(context, serving).await?;
    // Operators' tests expect their informers to have a write by the time that the next request is
    // served, as they usually do with the slower kube-apiserver.
    if is_write && !server.settings.write_response_pause.is_zero() {
        tokio::time::sleep(server.settings.write_response_pause).await;
    }
    Ok(reply)
}
