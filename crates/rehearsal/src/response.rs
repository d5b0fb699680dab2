//! Builds the Status for the `respond` action.

use api::status::{Details, Status};

use crate::fault::Respond;

/// The reason that kube-apiserver gives with a code.
fn usual_reason(code: u16) -> &'static str {
    match code {
        400 => "BadRequest",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "NotFound",
        405 => "MethodNotAllowed",
        406 => "NotAcceptable",
        409 => "Conflict",
        410 => "Expired",
        413 => "RequestEntityTooLarge",
        415 => "UnsupportedMediaType",
        422 => "Invalid",
        500 => "InternalError",
        503 => "ServiceUnavailable",
        504 => "Timeout",
        _ => "",
    }
}

pub(crate) fn status(respond: &Respond, fault: &str) -> Status {
    let code = u16::try_from(respond.code).unwrap_or(500);
    let reason = if respond.reason.is_empty() { usual_reason(code) } else { &respond.reason };
    let message = match (respond.message.as_str(), code) {
        ("", 410) => "The resourceVersion for the provided list is too old.".to_owned(),
        ("", _) => format!("the request matched the Fault {fault}"),
        (message, _) => message.to_owned(),
    };
    let status = Status::relayed(code, reason, message);
    match respond.retry_after_seconds.filter(|seconds| *seconds > 0) {
        Some(seconds) => status.with_details(Details {
            retry_after_seconds: seconds.unsigned_abs(),
            ..Details::default()
        }),
        None => status,
    }
}
