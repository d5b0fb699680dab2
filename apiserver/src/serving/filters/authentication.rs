//! The authentication filter, which also starts the request's audit events.

use std::sync::Arc;
use std::time::Duration;

use api::quote::go_quote;
use api::status::Status;
use auth::authenticate::{Authentication, AuthenticationError, Credentials, Outcome, bearer_token};
use auth::user::UNAUTHENTICATED_GROUP;
use features::Gate;
use http::Version;

use super::PhaseTimer;
use crate::identity::access::token_annotations;
use crate::serving::request::{AuthenticatedRequest, ReceivedRequest, RequestWithDeadline};
use crate::serving::response::RequestFailure;
use crate::serving::server::Server;
use crate::telemetry::audit::{AuditEventNotStored, AuditedRequest, AwaitedStep, Part};
use crate::telemetry::metrics::Filter;

/// Keys and values for the request's audit events.
type AuditAnnotations = Vec<(String, String)>;

/// Finds the request's user, removes the credentials from its headers, and begins its audit events.
/// Wrong credentials get a 401.
pub(super) async fn authenticate(
    server: &Server,
    mut request: RequestWithDeadline,
    phases: &mut PhaseTimer,
) -> Result<AuthenticatedRequest, RequestFailure> {
    let now = server.registry.clock.timestamp().unix_seconds();
    let mut found = check_credentials(server, &request, now);
    if is_from_untrusted_front_proxy(server, &request.received, now) {
        let why = "the front proxy's CA is not trusted without --requestheader-allowed-names";
        found.outcome = Outcome::Unauthorized(AuthenticationError { errors: vec![why.to_owned()] });
    } else if matches!(found.outcome, Outcome::Unauthorized(_))
        && let Some(token) = bearer_token(&request.received.parts.headers)
    {
        // A token that no local authenticator knows may still be an OIDC token, or known to a
        // webhook.
        let notes = &request.received.record.audit;
        notes.waits_for(AwaitedStep::Authentication, phases.phase_start);
        let audited = request.received.audited(&request.info);
        found.outcome = Box::pin(review_token(server, audited, &token, now)).await?;
        notes.waits_for(AwaitedStep::Other, phases.phase_start);
    }
    let took = phases.lap();
    for warning in found.warnings {
        request.received.record.warn(warning.to_owned());
    }
    let annotations = annotate_and_warn_about_token(server, &request.received, &found.outcome, now);
    server.access.authenticator.strip_credentials(&mut request.received.parts.headers);
    let received = &request.received;
    record_metrics(server, received, &found.outcome, took, now);

    let user = found.outcome.into_user();
    let is_known = user.as_ref().is_ok_and(|user| !user.is_in(UNAUTHENTICATED_GROUP));
    if !is_known && received.parts.version == Version::HTTP_2 {
        // Only authenticated users may keep an HTTP/2 connection open.
        received.connection.close();
    }
    let user = match user {
        Ok(user) => user,
        Err(why) => {
            tracing::debug!(%why, audit_id = received.record.audit_id, "unauthenticated");
            return Err(reject_unauthenticated(server, &request, annotations));
        }
    };
    if let Some(audit) = &server.audit {
        let begun =
            Box::pin(audit.begin(received.audited(&request.info), &user, annotations)).await;
        begun.map_err(|AuditEventNotStored| {
            let uri = go_quote(&received.parts.uri.to_string());
            let text = format!("Internal Server Error: {uri}: failed to store audit event\n");
            RequestFailure::Text { code: 500, text }
        })?;
    }
    if let Some(skew) = &server.skew {
        skew.observe(&user, &received.parts.headers);
    }
    Ok(AuthenticatedRequest { request, user })
}

/// Returns the audit annotations about the request's token. If that is an auto-generated legacy
/// token from a Secret, the response also gets a warning.
fn annotate_and_warn_about_token(
    server: &Server,
    received: &ReceivedRequest,
    outcome: &Outcome,
    now: i64,
) -> AuditAnnotations {
    let headers = &received.parts.headers;
    let mut annotations = match server.audit {
        Some(_) => token_annotations(headers, outcome, now),
        None => Vec::new(),
    };
    if let Some(secret_tokens) = &server.access.secret_tokens
        && let Some(token_use) = secret_tokens.use_by(headers, outcome)
    {
        if let Some(warning) = token_use.warning() {
            received.record.warn(warning.to_owned());
        }
        annotations.push(token_use.annotation());
    }
    annotations
}

/// Records the outcome and duration of authentication in the metrics. Also records the remaining
/// lifetime of the client certificate, unless the client is a front proxy.
fn record_metrics(
    server: &Server,
    received: &ReceivedRequest,
    outcome: &Outcome,
    took: Duration,
    now: i64,
) {
    let requests = &server.metrics.requests;
    requests.identified(outcome, took);
    if let Some(certificate) = &received.connection.certificate
        && !certificate.front_proxy
        && let Some(not_after) = certificate.not_after
    {
        requests.presented_certificate(not_after.saturating_sub(now));
    }
    requests.passed(Filter::Authentication, took);
    received.record.audit.took(Part::Authentication, took);
}

/// Starts auditing a request whose authentication failed, and returns the error to send, which is
/// usually a 401.
fn reject_unauthenticated(
    server: &Server,
    request: &RequestWithDeadline,
    annotations: AuditAnnotations,
) -> RequestFailure {
    let received = &request.received;
    if let Some(audit) = &server.audit {
        audit.begin_rejected(&received.audited(&request.info));
    }
    for (key, value) in annotations {
        received.record.annotate(key, value);
    }
    // A replica that is out of sync with etcd may not know a new service account yet. The token
    // could be valid, so such a replica responds with 503 instead of 401.
    match server.health.following.check(&auth::User::anonymous(), &request.info) {
        Ok(()) => Status::unauthorized().into(),
        Err(unavailable) => unavailable.into(),
    }
}

/// Detects a request that a front proxy sends on behalf of a user, where kube-apiserver would trust
/// the proxy's certificate but this server does not. Such a request must not be authenticated as
/// the proxy itself, or the user would get the proxy's permissions.
fn is_from_untrusted_front_proxy(server: &Server, received: &ReceivedRequest, now: i64) -> bool {
    let names_user =
        |name: &String| received.parts.headers.get(name).is_some_and(|user| !user.is_empty());
    let front_proxy = server.access.authenticator.front_proxy.as_ref();
    received.connection.certificate.as_ref().is_some_and(|shown| shown.is_refused_proxy(now))
        && front_proxy.is_some_and(|proxy| proxy.username_headers.iter().any(names_user))
}

/// Tries the local authenticators, which need no network call.
fn check_credentials(server: &Server, request: &RequestWithDeadline, now: i64) -> Authentication {
    let ReceivedRequest { connection, parts, .. } = &request.received;
    if let Some(user) = &connection.own_user {
        let outcome = Outcome::Authenticated(Arc::clone(user));
        return Authentication { outcome, audiences: Arc::default(), warnings: Vec::new() };
    }
    let mut certificate = connection.certificate.as_ref().map(|shown| shown.at(now));
    if let Some(certificate) = &mut certificate
        && !server.registry.catalog.features().on(Gate::AllowParsingUserUIDFromCertAuth)
    {
        certificate.holder = certificate.holder.without_uid();
    }
    let credentials =
        Credentials { headers: &parts.headers, path: &request.info.path, certificate };
    server.access.authenticator.authenticate(&credentials, now)
}

/// Checks a token again, and may wait for an OIDC issuer, the service account cache or the webhook.
async fn review_token(
    server: &Server,
    request: AuditedRequest<'_>,
    token: &str,
    now: i64,
) -> Result<Outcome, RequestFailure> {
    // If the request is dropped while it waits, this guard ensures that it is still audited.
    let unidentified = server.audit.as_ref().map(|audit| audit.unidentified(request));
    let reviewing = Box::pin(server.access.review_token(token, &[], now));
    let reviewed = server.access.waiting.tokens.run(reviewing).await?;
    if let Some(unidentified) = unidentified {
        unidentified.end();
    }
    Ok(reviewed.map_or_else(Outcome::Unauthorized, |known| Outcome::Authenticated(known.user)))
}
