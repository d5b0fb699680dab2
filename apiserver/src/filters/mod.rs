//! The life of a request. Read this first.

mod answered;

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use auth::authenticate::{Credentials, Outcome, bearer_token};
use auth::authorize::{Attributes, Authorizer as _, Forbidden};
use auth::impersonate::{impersonate, requested_user, strip_headers};
use auth::request_info::{RequestInfo, RequestInfoError};
use auth::user::UNAUTHENTICATED_GROUP;
use axum::body::Body;
use futures_util::FutureExt as _;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{Request, Response, Version};
use tokio::time::Instant;
use validation::text::go_quote;

use self::answered::{count, give_seats_back, tell};
use crate::access::Access;
use crate::access_log::AccessLog;
use crate::audit::{Ending, NotStored, Part, Trail};
use crate::draining::Running;
use crate::flow_control::Applicant;
use crate::flow_state::Seats;
use crate::handlers::{self, Route, route};
use crate::metrics::{Endpoint, Filter};
use crate::options::duration;
use crate::request::{Acting, Authorized, Bounded, Received, Record};
use crate::response::{self, Failure, Reply};
use crate::state::Server;
use crate::transport::{Arriving, Connection, ConnectionInfo, header_text};
use crate::{long_work, nonresource};

/// What the audit log says of authorization.
const DECISION: &str = "authorization.k8s.io/decision";
const REASON: &str = "authorization.k8s.io/reason";
/// How the media types of server-side apply begin.
const APPLY: &str = "application/apply-patch+";

/// The server, as connections see it.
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
    end_connection_by_chance(server, &received);
    let outcome = AssertUnwindSafe(pin!(process(server, received))).catch_unwind().await;
    let ending = trail.is_some().then(|| match &outcome {
        Ok(outcome) => Ending::of(outcome, &record.audit),
        Err(panic) => Ending::of_panic(&**panic),
    });
    let is_terminated =
        matches!(outcome, Ok(Err(Failure::TooManyRequests { .. } | Failure::TimedOut)));
    let begin = Instant::now();
    let mut response = match outcome {
        Ok(outcome) => response::write(&record, outcome),
        Err(_panic) => response::write_panic(&record),
    };
    record.audit.took(Part::SerializeResponseObject, begin.elapsed());
    give_seats_back(record.take_seats(), at + server.request_timeout, &mut response);
    count(server, &record, at, is_terminated, &mut response);
    if let Some((trail, ending)) = trail.zip(ending) {
        Box::pin(tell(trail, ending, &record, &mut response)).await;
    }
    if let Some(log) = log {
        log.write(&record, &response);
    }
    if is_head {
        *response.body_mut() = Body::empty();
    }
    response
}

/// Ends some connections of many streams, so that their clients spread over all servers there are.
fn end_connection_by_chance(server: &Server, received: &Received) {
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

/// From the first to the last phase, in order.
async fn process(server: &Arc<Server>, received: Received) -> Result<Reply, Failure> {
    let (bounded, _running) = bound(server, received)?;
    let (deadline, record) = (bounded.deadline, Arc::clone(&bounded.received.record));
    let (route, endpoint) = destination(server, &bounded);
    let rest = pin!(async {
        let mut phases = Stopwatch::start();
        let acting = authenticate(server, bounded, &mut phases).await?;
        let acting = act_as(server, acting, &mut phases)?;
        let seats = admit(server, &acting, &endpoint, &mut phases).await?;
        let authorized = authorize(server, Authorized::new(acting, seats), &mut phases)?;
        dispatch(server, authorized, route, &endpoint).await
    });
    let late = || {
        answered_as(&record, &endpoint);
        Err(Failure::TimedOut)
    };
    match deadline {
        None => rest.await,
        // However quick the answer would be.
        Some(deadline) if deadline <= Instant::now() => late(),
        Some(deadline) => tokio::select! {
            biased;
            outcome = rest => outcome,
            // No timer is made for those that never wait.
            () = async { tokio::time::sleep_until(deadline).await } => late(),
        },
    }
}

/// Tells how long each phase took; one begins when the last one ends.
struct Stopwatch(Instant);

impl Stopwatch {
    fn start() -> Self {
        Self(Instant::now())
    }

    /// How long the phase took that ends now.
    fn lap(&mut self) -> Duration {
        let begin = std::mem::replace(&mut self.0, Instant::now());
        self.0.saturating_duration_since(begin)
    }
}

/// Where the request leads, and what it counts as.
fn destination(server: &Server, bounded: &Bounded) -> (Route, Arc<Endpoint>) {
    let Bounded { received, info, .. } = bounded;
    let route = route(&server.catalog.peek().resources, &info.path);
    let is_apply = header_text(&received.parts.headers, &CONTENT_TYPE).starts_with(APPLY);
    let endpoint = Endpoint::of(info, &received.query, is_apply, route.metrics_target());
    (route, Arc::new(endpoint))
}

/// From here on the answer counts, as one of that endpoint.
fn answered_as(record: &Record, endpoint: &Arc<Endpoint>) {
    // Later calls say the same.
    let _first = record.endpoint.set(Arc::clone(endpoint));
}

/// What the request asks for, and until when it may take.
fn bound(server: &Server, received: Received) -> Result<(Bounded, Option<Running>), Failure> {
    let uri = &received.parts.uri;
    let method = received.parts.method.as_str();
    let info = RequestInfo::resolve(method, uri.path(), uri.query()).map_err(|error| {
        if matches!(error, RequestInfoError::BadEscape(_)) {
            received.connection.close();
        }
        undetermined(&error)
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
    Ok((Bounded { received, info: Arc::new(info), deadline }, running))
}

/// Takes the request in, unless the server is about to end.
fn enter(
    server: &Server,
    received: &Received,
    info: &RequestInfo,
) -> Result<Option<Running>, Failure> {
    let agent = header_text(&received.parts.headers, &USER_AGENT);
    server.draining.enter(info, agent).inspect_err(|_| received.connection.close())
}

fn undetermined(error: &RequestInfoError) -> Failure {
    match error {
        // It is not known what the client would understand, so it is plain text.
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

/// How long a request may take by its own word, up to the server's limit.
fn allotted(asked: Option<&str>, limit: Duration) -> Result<Duration, Status> {
    let Some(asked) = asked.filter(|asked| !asked.is_empty()) else { return Ok(limit) };
    let asked = duration::parse(asked).map_err(|why| {
        Status::bad_request(format!("invalid timeout specified in the request URL - {why}"))
    })?;
    let usable = !asked.negative && !asked.length.is_zero();
    Ok(if usable { asked.length.min(limit) } else { limit })
}

/// Who sends the request. Credentials go no further than this.
async fn authenticate(
    server: &Server,
    mut bounded: Bounded,
    phases: &mut Stopwatch,
) -> Result<Acting, Failure> {
    let Received { record, connection, parts, .. } = &mut bounded.received;
    let authenticator = &server.access.authenticator;
    let now = server.clock.timestamp().unix_seconds();
    let certificate = connection.certificate.as_ref().map(|shown| shown.at(now));
    let credentials =
        Credentials { headers: &parts.headers, path: &bounded.info.path, certificate };
    let mut found = authenticator.authenticate(&credentials, now);
    if matches!(found.outcome, Outcome::Unauthorized(_))
        && let Some(token) = bearer_token(&parts.headers)
        && Box::pin(server.access.issuers.fetch_for(&token, now)).await
    {
        found = authenticator.authenticate(&credentials, now);
    }
    let took = phases.lap();
    found.warnings.into_iter().for_each(|warning| record.warn(warning.to_owned()));
    authenticator.strip_credentials(&mut parts.headers);
    let user = found.outcome.into_user();
    let name = user.as_ref().ok().map(|user| user.name.as_str());
    server.metrics.requests.authenticated(name, took);
    server.metrics.requests.passed(Filter::Authentication, took);
    record.audit.took(Part::Authentication, took);
    let user = match user {
        Ok(user) => user,
        Err(why) => {
            tracing::debug!(%why, audit_id = bounded.received.record.audit_id, "unauthenticated");
            if let Some(audit) = &server.audit {
                audit.begin_rejected(&bounded.received.audited(&bounded.info));
            }
            return Err(Status::unauthorized().into());
        }
    };
    if user.is_in(UNAUTHENTICATED_GROUP) && parts.version == Version::HTTP_2 {
        // Nobody in particular does not get to keep a connection of many streams.
        connection.close();
    }
    if let Some(audit) = &server.audit {
        let begun = Box::pin(audit.begin(bounded.received.audited(&bounded.info), &user)).await;
        begun.map_err(|NotStored| {
            let uri = go_quote(&bounded.received.parts.uri.to_string());
            let text = format!("Internal Server Error: {uri}: failed to store audit event\n");
            Failure::Text { code: 500, text }
        })?;
    }
    Ok(Acting { bounded, user })
}

/// On whose behalf the request acts.
fn act_as(server: &Server, acting: Acting, phases: &mut Stopwatch) -> Result<Acting, Failure> {
    let Acting { mut bounded, mut user } = acting;
    let headers = &mut bounded.received.parts.headers;
    let wanted = requested_user(headers)
        .map_err(|error| Failure::Forbidden(Box::new(Status::bad_request(error.to_string()))))?;
    let impersonates = wanted.is_some();
    if let Some(wanted) = wanted {
        let Access { authorizer, impersonation, .. } = &server.access;
        let attributes = Attributes::of_request(&user, &bounded.info);
        let found = impersonate(authorizer, *impersonation, &attributes, &wanted)?;
        user = Arc::new(found.user);
        strip_headers(headers);
        bounded.received.record.audit.impersonate(&user, found.constraint);
    }
    let took = phases.lap();
    if impersonates {
        bounded.received.record.audit.took(Part::Impersonation, took);
    }
    server.metrics.requests.passed(Filter::Impersonation, took);
    // Set once, here.
    let _first = bounded.received.record.user.set(Arc::clone(&user));
    Ok(Acting { bounded, user })
}

/// Waits until the request may run.
async fn admit(
    server: &Server,
    acting: &Acting,
    endpoint: &Arc<Endpoint>,
    phases: &mut Stopwatch,
) -> Result<Seats, Failure> {
    let waiting = server.metrics.requests.waiting(endpoint);
    let admitted = server.flow_control.admit(applicant(acting, phases.0)).await;
    waiting.end();
    let took = phases.lap();
    let record = &acting.bounded.received.record;
    if let Some(turn) = record.turn.get() {
        record.audit.took(Part::ApfQueueWait, turn.waited);
    }
    match &admitted {
        Ok(_) => server.metrics.requests.passed(Filter::PriorityAndFairness, took),
        Err(_) => answered_as(record, endpoint),
    }
    admitted
}

/// The request as flow control looks at it.
fn applicant(acting: &Acting, now: Instant) -> Applicant<'_> {
    let Acting { bounded, user } = acting;
    Applicant {
        info: &bounded.info,
        query: bounded.received.parts.uri.query().unwrap_or_default(),
        user,
        record: &bounded.received.record,
        last: &bounded.received.connection.last_request,
        received: bounded.received.at.into_std(),
        now: now.into_std(),
        deadline: bounded.deadline.map(Instant::into_std),
    }
}

/// Whether the user may do what the request asks for.
fn authorize(
    server: &Server,
    request: Authorized,
    phases: &mut Stopwatch,
) -> Result<Authorized, Failure> {
    let attributes = Attributes::of_request(&request.user, &request.info);
    let authorization = server.access.authorizer.authorize(&attributes);
    let (took, allowed) = (phases.lap(), authorization.is_allowed());
    server.metrics.requests.authorized(allowed, took);
    request.record.audit.took(Part::Authorization, took);
    request.record.annotate(DECISION, if allowed { "allow" } else { "forbid" });
    request.record.annotate(REASON, &*authorization.reason);
    if !allowed {
        return Err(Forbidden::new(&attributes, &authorization.reason).into());
    }
    server.metrics.requests.passed(Filter::Authorization, took);
    Ok(request)
}

/// Hands the request to whoever answers its path.
async fn dispatch(
    server: &Arc<Server>,
    request: Authorized,
    route: Route,
    endpoint: &Arc<Endpoint>,
) -> Result<Reply, Failure> {
    let info = Arc::clone(&request.info);
    answered_as(&request.record, endpoint);
    match route {
        Route::Objects(place) => {
            if endpoint.is_watch() {
                let watching = server.metrics.requests.watching(endpoint, Instant::now());
                *request.record.watching.lock() = Some(watching);
            }
            let is_long = long_work::is_write(&place, request.body.announced_bytes());
            let serving = pin!(handlers::serve(server, request, place));
            if is_long { long_work::drive(serving).await } else { serving.await }
        }
        Route::UnknownInGroup => Err(Status::unknown_resource().into()),
        Route::GroupVersion { group, version } => {
            nonresource::group_version(server, &request, &group, &version)
        }
        Route::Group(group) => nonresource::group(server, &request, &group),
        Route::Other => Box::pin(nonresource::serve(server, request, &info.path)).await,
    }
}
