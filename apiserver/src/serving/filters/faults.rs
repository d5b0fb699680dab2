//! Injects the failures that Fault objects describe into requests, under `--enable-rehearsal`.
//! Faults in a watch's event stream are injected by the watch handler.

use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use rehearsal::{Caller, Effect, Rehearsal, Stage, Verdict};

use crate::connections::AbortResponse;
use crate::serving::flow_control::FlowControl;
use crate::serving::request::{
    AuthenticatedRequest, AuthorizedRequest, FAULT_ANNOTATION, RequestContext, RequestWithDeadline,
    caller,
};
use crate::serving::response::RequestFailure;

/// Injects a 429 before flow control, so the request is not counted there and takes no seat.
pub(super) async fn before_flow_control(
    faults: &Rehearsal,
    flow_control: &FlowControl,
    AuthenticatedRequest { request, user }: &AuthenticatedRequest,
) -> Result<(), RequestFailure> {
    let RequestWithDeadline { received, info, .. } = request;
    let caller = caller(&received.parts, info, user);
    let Some(verdict) = meet(faults, Stage::Admission, &caller, &received.record).await else {
        return Ok(());
    };
    received.record.annotate(FAULT_ANNOTATION, verdict.fault);
    flow_control.classify(info, user, &received.record);
    response_for_effect(verdict.effect).map(drop)
}

/// Runs the handler, and injects any Fault that matches the authorized request. A Fault can delay
/// the handler, replace it, or replace its response.
pub(super) async fn around_handler<Served: Future<Output = Response>>(
    faults: &Rehearsal,
    request: AuthorizedRequest,
    serve: impl FnOnce(AuthorizedRequest) -> Served,
) -> Response {
    let caller = caller(&request.parts, &request.info, &request.user);
    if let Some(verdict) = meet(faults, Stage::Authorized, &caller, &request.record).await {
        request.record.annotate(FAULT_ANNOTATION, verdict.fault);
        // If the Fault only adds a delay, the handler's normal response is used.
        if let Some(injected) = response_for_effect(verdict.effect).transpose() {
            if verdict.after_commit {
                // The write takes effect, but the client gets the Fault's response instead.
                drop(serve(request).await);
            }
            return injected.into_response();
        }
    }

    let served = serve(request).await;
    if caller.info.verb == "list" && served.status().is_success() {
        faults.note_list(&caller);
    }
    // A request that writes a Fault object gets its response only after the change has taken
    // effect.
    if caller.info.api_group == rehearsal::GROUP {
        faults.settle().await;
    }
    served
}

/// Waits for a Fault's delay, and returns its verdict. Notes whether a Fault is to blame if the
/// request fails, which includes a timeout during the delay.
async fn meet(
    faults: &Rehearsal,
    stage: Stage,
    caller: &Caller,
    record: &RequestContext,
) -> Option<Verdict> {
    record.is_hit_by_fault.store(true, Ordering::Relaxed);
    let verdict = faults.meet(stage, caller).await;
    let is_hit = verdict.as_ref().is_some_and(|it| !matches!(it.effect, Effect::Proceed));
    record.is_hit_by_fault.store(is_hit, Ordering::Relaxed);
    verdict
}

/// Returns the response that a Fault injects, or `None` if the request should be served normally.
fn response_for_effect(effect: Effect) -> Result<Option<Response>, RequestFailure> {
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
            // The client gets no response, so only the metrics and the logs see this status code.
            let mut response = Response::new(Body::empty());
            *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
            response.extensions_mut().insert(AbortResponse);
            Ok(Some(response))
        }
    }
}
