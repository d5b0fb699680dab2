//! The impersonation filter, which serves `kubectl --as`.

use std::sync::Arc;

use api::status::Status;
use auth::authorize::{Attributes, Deferred};
use auth::impersonate::{impersonate, requested_user, strip_headers};

use super::PhaseTimer;
use crate::identity::access::Access;
use crate::serving::request::AuthenticatedRequest;
use crate::serving::response::RequestFailure;
use crate::serving::rules::rule_wait_deadline;
use crate::serving::server::Server;
use crate::telemetry::audit::{AwaitedStep, Part};
use crate::telemetry::metrics::Filter;

/// Replaces the user by the one in the `Impersonate-*` headers, if there are any. Fails if the
/// authenticated user may not impersonate that user.
pub(super) async fn apply_impersonation(
    server: &Server,
    AuthenticatedRequest { request, user }: &mut AuthenticatedRequest,
    phases: &mut PhaseTimer,
) -> Result<(), RequestFailure> {
    let headers = &mut request.received.parts.headers;
    let record = &request.received.record;
    let wanted = requested_user(headers).map_err(|error| {
        RequestFailure::Forbidden(Box::new(Status::bad_request(error.to_string())))
    })?;

    if let Some(wanted) = &wanted {
        let Access { chain, impersonation, waiting, .. } = &server.access;
        let attributes = Attributes::of_request(user, &request.info);
        // `impersonate` is synchronous and cannot call an authorization webhook. `settle` makes the
        // webhook calls that it needs, and then runs it again with the results.
        let check = async {
            let check = |authorizer: &Deferred<'_>| {
                impersonate(authorizer, *impersonation, &attributes, wanted)
            };
            Deferred::new(&**chain).settle(check).await
        };

        record.audit.waits_for(AwaitedStep::Impersonation, phases.phase_start);
        server.rules.rbac.wait(rule_wait_deadline(request.deadline)).await?;
        // The request has no seats yet, so a bounded pool limits how many checks wait at once.
        let checked = waiting.of(user).run(Box::pin(check)).await?;
        let impersonated = checked?;
        record.audit.waits_for(AwaitedStep::Other, phases.phase_start);

        *user = Arc::new(impersonated.user);
        strip_headers(headers);
        record.audit.impersonate(user, impersonated.constraint);
    }

    let took = phases.lap();
    if wanted.is_some() {
        record.audit.took(Part::Impersonation, took);
    }
    server.metrics.requests.passed(Filter::Impersonation, took);

    // This cannot fail, because nothing else sets the user in the request context.
    let _first = record.user.set(Arc::clone(user));
    Ok(())
}
