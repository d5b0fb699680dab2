//! The types that represent a request as it moves through the filter chain. Each phase has its own
//! type, which is built from the previous phase's type, so the compiler enforces the order of the
//! filters.

mod authorization;
mod body;
mod extract;
pub(crate) mod query;
mod record;
pub(crate) mod seats;
mod spare;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use auth::User;
use auth::request_info::RequestInfo;
use axum::body::Body;
use http::request::Parts;
use http::{HeaderMap, Request, header};
use https::checked_body::CheckedBody;
use patch::managed::manager_from_user_agent;
use tokio::time::Instant;

use self::seats::HeldSeats;
use crate::connections::{ConnectionInfo, IncomingBody};
use crate::telemetry::audit::AuditedRequest;
use api::query::Query;
use api::status::{Reason, Status};
use codec::accept::{Accepted, Offer, negotiate};

use authorization::AuthorizationProof;
pub(crate) use authorization::NotAuthorized;
pub(crate) use body::{RequestBody, read_body};
pub(crate) use record::RequestContext;
pub(crate) use spare::ReplayableRequest;

use https::header_text;
pub(crate) use seats::FlowControlOutcome;

/// A newly received request, before any filter has run.
pub(crate) struct ReceivedRequest {
    /// The request context, for the response, logs and metrics.
    pub record: Arc<RequestContext>,
    /// The connection that it arrived on.
    pub connection: Arc<ConnectionInfo>,
    /// The method, URI and headers. They are boxed to keep the request small, because it is moved
    /// from filter to filter.
    pub(crate) parts: Box<Parts>,
    pub(crate) query: Query,
    pub(crate) body: RequestBody,
    pub(crate) at: Instant,
}

impl ReceivedRequest {
    /// Wraps an incoming request and creates its context.
    #[must_use]
    pub(crate) fn new(request: Request<IncomingBody>, connection: Arc<ConnectionInfo>) -> Self {
        let at = Instant::now();
        let (parts, body) = request.into_parts();
        // A query with too many parameters is left unparsed here. The first filter then rejects the
        // request.
        let raw = parts.uri.query().filter(|raw| !query::has_too_many_parameters(raw));
        let query = Query::parse(raw.unwrap_or_default());
        let record = Arc::new(RequestContext::new(&parts, &query, at));
        let body = Body::new(CheckedBody::new(body, parts.version));
        let body = RequestBody::new(body, &parts, Arc::clone(&record), None);
        Self { record, connection, parts: Box::new(parts), query, body, at }
    }

    /// Returns the request attributes that the audit log records.
    pub(crate) fn audited<'a>(&'a self, info: &'a RequestInfo) -> AuditedRequest<'a> {
        AuditedRequest {
            notes: &self.record.audit,
            audit_id: &self.record.audit_id,
            head: &self.parts,
            info,
            peer: self.connection.peer.ip(),
            received: self.at,
        }
    }
}

/// A request whose `RequestInfo` is resolved and whose deadline is set.
pub(crate) struct RequestWithDeadline {
    pub(crate) received: ReceivedRequest,
    pub(crate) info: Arc<RequestInfo>,
    /// `None` for long-running requests.
    pub(crate) deadline: Option<Instant>,
}

/// A request whose user is known. The impersonation filter may later replace that user.
pub(crate) struct AuthenticatedRequest {
    pub(crate) request: RequestWithDeadline,
    pub(crate) user: Arc<User>,
}

/// A request that flow control has let in. It holds its seats and is not yet authorized.
pub(crate) struct SeatedRequest(AuthenticatedRequest);

impl SeatedRequest {
    pub(crate) fn new(request: AuthenticatedRequest, seats: HeldSeats) -> Self {
        *request.request.received.record.seats.lock() = seats;
        Self(request)
    }
}

/// A request that has passed flow control and authorization. The router is called only with this
/// type, so no handler can run for an unauthorized request.
pub(crate) struct AuthorizedRequest {
    /// The request context.
    pub record: Arc<RequestContext>,
    /// The method, URI and headers.
    pub parts: Box<Parts>,
    /// The parsed query parameters.
    pub query: Query,
    /// The verb and the resource or path.
    pub info: Arc<RequestInfo>,
    /// The user, after impersonation.
    pub user: Arc<User>,
    pub(crate) body: RequestBody,
    pub(crate) deadline: Option<Instant>,
    pub(crate) connection: Arc<ConnectionInfo>,
    _proof: AuthorizationProof,
}

impl AuthorizedRequest {
    fn new(seated: SeatedRequest, proof: AuthorizationProof) -> Self {
        let SeatedRequest(AuthenticatedRequest { request, user }) = seated;
        let RequestWithDeadline { received, info, deadline } = request;
        let ReceivedRequest { record, connection, parts, query, body, .. } = received;
        Self { record, parts, query, info, user, body, deadline, connection, _proof: proof }
    }

    /// A header's value; empty if it is absent.
    #[must_use]
    pub(crate) fn header(&self, name: &header::HeaderName) -> Cow<'_, str> {
        header_text(&self.parts.headers, name)
    }

    /// Negotiates the response's representation.
    ///
    /// # Errors
    ///
    /// 406 if the client accepts none of the offered representations.
    pub(crate) fn negotiate(&self, offer: &Offer) -> Result<Accepted, Status> {
        negotiate(&self.record.accept, offer)
            .map_err(|message| Status::media_type(406, Reason::NotAcceptable, message))
    }

    /// The field manager: `requested` if it is not empty, else derived from `User-Agent`.
    #[must_use]
    pub(crate) fn field_manager(&self, requested: &str) -> String {
        if !requested.is_empty() {
            return requested.to_owned();
        }
        let manager = manager_from_user_agent(&self.header(&header::USER_AGENT));
        if manager.is_empty() { "unknown".to_owned() } else { manager }
    }

    /// The time left until the request's deadline, or `None` if it has no deadline.
    #[must_use]
    pub(crate) fn remaining(&self) -> Option<Duration> {
        self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }
}

/// The audit annotation that names the Fault which fired for a request.
pub(crate) const FAULT_ANNOTATION: &str = "rehearsal.apiserver.test/fault";

/// Collects the request attributes that the rules of Fault objects are matched against.
pub(crate) fn caller(
    parts: &Parts,
    info: &Arc<RequestInfo>,
    user: &Arc<User>,
) -> rehearsal::Caller {
    rehearsal::Caller {
        user: Arc::clone(user),
        info: Arc::clone(info),
        user_agent: header_text(&parts.headers, &header::USER_AGENT).into_owned(),
        uri: parts.uri.path_and_query().map(ToString::to_string).unwrap_or_default(),
    }
}

/// Joins the values of all `Accept` headers with commas.
fn accept_header(headers: &HeaderMap) -> String {
    let values = headers.get_all(header::ACCEPT).iter();
    values.fold(String::new(), |mut all, value| {
        if !all.is_empty() {
            all.push(',');
        }
        all.push_str(&String::from_utf8_lossy(value.as_bytes()));
        all
    })
}
