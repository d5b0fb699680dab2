//! The authentication filter, which also starts the request's audit events.

use api::status::Status;
use auth::authenticate::{Authentication, Credentials, Outcome, bearer_token};
use auth::user::UNAUTHENTICATED_GROUP;
use features::Gate;
use http::Version;
use validation::text::go_quote;

use super::Stopwatch;
use crate::identity::access::token_annotations;
use crate::serving::request::{Authenticated, Received, WithDeadline};
use crate::serving::response::Failure;
use crate::serving::server::Server;
use crate::telemetry::audit::{Audited, NotStored, Part, Unidentified, Waiting};
use crate::telemetry::metrics::Filter;

/// Authenticates the request and strips its credentials.
pub(super) async fn authenticate(
    server: &Server,
    mut request: WithDeadline,
    phases: &mut Stopwatch,
) -> Result<Authenticated, Failure> {
    let now = server.clock.timestamp().unix_seconds();
    let mut found = check_credentials(server, &request, now);
    if matches!(found.outcome, Outcome::Unauthorized(_))
        && let Some(token) = bearer_token(&request.received.parts.headers)
    {
        let notes = &request.received.record.audit;
        notes.waits_for(Waiting::Authentication, phases.0);
        let audited = request.received.audited(&request.info);
        found.outcome = Box::pin(review(server, audited, &token, now)).await?;
        notes.waits_for(Waiting::Other, phases.0);
    }
    let took = phases.lap();
    let Received { record, connection, parts, .. } = &mut request.received;
    found.warnings.into_iter().for_each(|warning| record.warn(warning.to_owned()));
    let mut annotations = match server.audit {
        Some(_) => token_annotations(&parts.headers, &found.outcome, now),
        None => Vec::new(),
    };
    let secret_tokens = server.access.secret_tokens.as_ref();
    if let Some(token_use) = secret_tokens.and_then(|it| it.use_by(&parts.headers, &found.outcome))
    {
        token_use.warning().into_iter().for_each(|warning| record.warn(warning.to_owned()));
        annotations.push(token_use.annotation());
    }
    server.access.authenticator.strip_credentials(&mut parts.headers);
    server.metrics.requests.identified(&found.outcome, took);
    let presented = connection.certificate.as_ref().filter(|it| !it.front_proxy);
    if let Some(not_after) = presented.and_then(|it| it.not_after) {
        server.metrics.requests.presented_certificate(not_after.saturating_sub(now));
    }
    let user = found.outcome.into_user();
    server.metrics.requests.passed(Filter::Authentication, took);
    record.audit.took(Part::Authentication, took);
    let is_known = user.as_ref().is_ok_and(|user| !user.is_in(UNAUTHENTICATED_GROUP));
    if !is_known && parts.version == Version::HTTP_2 {
        // Only authenticated users may keep an HTTP/2 connection open.
        connection.close();
    }
    let received = &request.received;
    let user = match user {
        Ok(user) => user,
        Err(why) => {
            tracing::debug!(%why, audit_id = received.record.audit_id, "unauthenticated");
            if let Some(audit) = &server.audit {
                audit.begin_rejected(&received.audited(&request.info));
            }
            annotations.into_iter().for_each(|(key, value)| received.record.annotate(key, value));
            // The token's service account may be among the changes that this replica has missed.
            server.health.following.check(&auth::User::anonymous(), &request.info)?;
            return Err(Status::unauthorized().into());
        }
    };
    if let Some(audit) = &server.audit {
        let begun =
            Box::pin(audit.begin(received.audited(&request.info), &user, annotations)).await;
        begun.map_err(|NotStored| {
            let uri = go_quote(&received.parts.uri.to_string());
            let text = format!("Internal Server Error: {uri}: failed to store audit event\n");
            Failure::Text { code: 500, text }
        })?;
    }
    if let Some(skew) = &server.skew {
        skew.observe(&user, &received.parts.headers);
    }
    Ok(Authenticated { request, user })
}

/// Tries the authenticators that need not wait.
fn check_credentials(server: &Server, request: &WithDeadline, now: i64) -> Authentication {
    let Received { connection, parts, .. } = &request.received;
    let mut certificate = connection.certificate.as_ref().map(|shown| shown.at(now));
    if let Some(certificate) = &mut certificate
        && !server.catalog.features().on(Gate::AllowParsingUserUIDFromCertAuth)
    {
        certificate.holder = certificate.holder.without_uid();
    }
    let credentials =
        Credentials { headers: &parts.headers, path: &request.info.path, certificate };
    server.access.authenticator.authenticate(&credentials, now)
}

/// Waits for an issuer's keys or for the webhook.
async fn review(
    server: &Server,
    request: Audited<'_>,
    token: &str,
    now: i64,
) -> Result<Outcome, Failure> {
    let unidentified = server.audit.as_ref().map(|audit| audit.unidentified(request));
    let reviewed = Box::pin(server.access.review_token(token, &[], now));
    let reviewed = server.access.waiting.tokens.run(reviewed).await?;
    unidentified.into_iter().for_each(Unidentified::end);
    Ok(reviewed.map_or_else(Outcome::Unauthorized, |known| Outcome::Authenticated(known.user)))
}
