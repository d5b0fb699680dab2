//! The shorter filter chain of a webhook call that this server only passes on.
//!
//! If such a call is delayed or rejected, the webhook counts as failed, and `failurePolicy: Ignore`
//! then admits the request unchecked. So the call does not queue for CPU time, and does not wait
//! for changed rules, CRDs or unapplied manifests.

use std::sync::Arc;

use axum::response::Response;
use tracing::Span;

use super::authentication::authenticate;
use super::dispatch::call_handler;
use super::impersonation::apply_impersonation;
use super::{PhaseTimer, authorize, inject_rejection, wait_for_seats, with_faults};
use crate::serving::request::RequestWithDeadline;
use crate::serving::response::RequestFailure;
use crate::serving::server::Server;
use crate::serving::target::Target;
use crate::telemetry::metrics::Endpoint;

/// Whether the request is this server's own call to a webhook, which it passes on to an aggregated
/// server or through a `proxy` subresource.
pub(super) fn is_forwarded(
    server: &Server,
    request: &RequestWithDeadline,
    target: &Target,
) -> bool {
    let RequestWithDeadline { received, info, .. } = request;
    if received.connection.own_user.is_none() {
        return false;
    }
    let is_proxied =
        target.is_resource() && info.api_group.is_empty() && info.subresource == "proxy";
    is_proxied || target.api_service(server, info).is_some()
}

/// Runs the filters that such a call needs, and then its handler.
pub(super) async fn serve(
    server: &Arc<Server>,
    request: RequestWithDeadline,
    target: Target,
    endpoint: &Arc<Endpoint>,
    span: &Span,
) -> Result<Response, RequestFailure> {
    request.received.record.mark_as_forwarded_webhook_call();
    let filters = async {
        let mut phases = PhaseTimer::start();
        let mut authenticated = authenticate(server, request, &mut phases).await?;
        apply_impersonation(server, &mut authenticated, &mut phases).await?;
        span.record("user", authenticated.user.name.as_str());
        inject_rejection(server, &authenticated, endpoint).await?;
        let seats = wait_for_seats(server, &authenticated, endpoint, &mut phases).await?;
        authorize(server, authenticated, seats, endpoint, &mut phases).await
    };
    let authorized = filters.await.map_err(RequestFailure::truncated)?;
    Ok(with_faults(server, authorized, |request| call_handler(server, request, target, endpoint))
        .await)
}
