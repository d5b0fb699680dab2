//! Injects Faults into requests, with `--enable-rehearsal`. The watch handler injects its own.

use std::sync::Arc;

use axum::body::Body;
use http::{Response, StatusCode};
use rehearsal::{Effect, Rehearsal, Stage};

use crate::connections::AbortResponse;
use crate::serving::flow_control::FlowControl;
use crate::serving::request::{
    AuthenticatedRequest, AuthorizedRequest, FAULT_ANNOTATION, RequestWithDeadline, caller,
};
use crate::serving::response::{HandlerReply, RequestFailure};

/// Injects a 429 before flow control, so the request is not counted there and takes no seat.
pub(super) async fn before_flow_control(
    faults: &Rehearsal,
    flow_control: &FlowControl,
    AuthenticatedRequest { request, user }: &AuthenticatedRequest,
) -> Result<(), RequestFailure> {
    let RequestWithDeadline { received, info, .. } = request;
    let Some(verdict) = faults.meet(Stage::Admission, &caller(&received.parts, info, user)).await
    else {
        return Ok(());
    };
    received.record.annotate(FAULT_ANNOTATION, verdict.fault);
    flow_control.classify(info, user, &received.record);
    outcome(verdict.effect).map(drop)
}

/// Injects all other Faults: instead of the handler, before it, or after it.
pub(super) async fn around_handler<
    Served: Future<Output = Result<HandlerReply, RequestFailure>>,
>(
    faults: &Rehearsal,
    request: AuthorizedRequest,
    serve: impl FnOnce(AuthorizedRequest) -> Served,
) -> Result<HandlerReply, RequestFailure> {
    let info = Arc::clone(&request.info);
    let Some(verdict) =
        faults.meet(Stage::Authorized, &caller(&request.parts, &info, &request.user)).await
    else {
        let served = serve(request).await;
        // A write to a Fault is answered only once that Fault is in force.
        if info.api_group == rehearsal::GROUP {
            faults.settle().await;
        }
        return served;
    };
    request.record.annotate(FAULT_ANNOTATION, verdict.fault);
    // A Fault that only delays has no response of its own.
    let Some(injected) = outcome(verdict.effect).transpose() else { return serve(request).await };
    if verdict.after_commit {
        // The write takes effect, but the client gets the Fault's response instead.
        drop(serve(request).await);
    }
    injected
}

/// The response for a Fault's effect; `None` if the request proceeds.
fn outcome(effect: Effect) -> Result<Option<HandlerReply>, RequestFailure> {
    match effect {
        Effect::Proceed => Ok(None),
        Effect::TooManyRequests(retry_after_seconds) => {
            Err(RequestFailure::TooManyRequests { retry_after_seconds })
        }
        Effect::Fail(status, None) => Err(RequestFailure::Status(status)),
        Effect::Fail(status, Some(retry_after_seconds)) => {
            Err(RequestFailure::Again { status, retry_after_seconds })
        }
        Effect::Disconnect => {
            // Only the metrics and the audit log see this code.
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            response.extensions_mut().insert(AbortResponse);
            Ok(Some(HandlerReply::Raw(Box::new(response))))
        }
    }
}
