//! The retry rules for authentication and authorization webhooks.
//!
//! A review is retried after a connection reset, a missed HTTP/2 ping, a malformed `Content-Type`,
//! a 429, a 5xx other than 503, or an error with a positive `Retry-After`. If the body of an error
//! is a Status, its fields decide. A review is not retried after a timeout, or if the connection is
//! refused or closed.

use api::json::Fields as _;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{Request, Response};
use serde_json::Value;

use super::{CallRoute, content_type, decode, send_with_retries};
use crate::client::{Client, Error};
use crate::header_text;

/// A Status with one of these reasons is not retried merely because its code is 500 or 504.
const PERMANENT_REASONS: [&str; 15] = [
    "AlreadyExists",
    "BadRequest",
    "Conflict",
    "Expired",
    "Forbidden",
    "Gone",
    "Invalid",
    "MethodNotAllowed",
    "NotAcceptable",
    "NotFound",
    "RequestEntityTooLarge",
    "ServiceUnavailable",
    "StorageReadError",
    "Unauthorized",
    "UnsupportedMediaType",
];

/// Sends a request as client-go does, repeating it up to 10 times while the response is a 429 or
/// 5xx with `Retry-After`. The caller must apply a timeout.
///
/// # Errors
///
/// If a request gets no response.
pub async fn send_obeying_retry_after(
    client: Client,
    request: Request<Bytes>,
) -> Result<Response<Bytes>, Error> {
    send_with_retries(CallRoute::Network(client), request).await
}

/// Whether kube-apiserver tries a TokenReview or SubjectAccessReview again after this outcome.
#[must_use]
pub fn is_transient(sent: &Result<Response<Bytes>, Error>) -> bool {
    let response = match sent {
        Ok(response) => response,
        Err(error) => return error.cause.is_connection_lost(),
    };

    let media_type = header_text(response.headers(), &CONTENT_TYPE);
    // client-go reports a malformed `Content-Type` as an internal error, which is retried.
    if !media_type.is_empty() && content_type::check(&media_type).is_err() {
        return true;
    }

    let code = response.status().as_u16();
    if matches!(code, 200..=206) {
        return false;
    }

    let is_status = |body: &Value| {
        [body.text("kind"), body.text("status")] == ["Status", "Failure"]
            && matches!(body.text("apiVersion"), "" | "v1")
    };
    match (code, decode(response.body())) {
        (_, Ok(body)) if is_status(&body) => is_transient_status(&body),
        (429 | 500..=502 | 504.., _) => true,
        _ => header_text(response.headers(), &RETRY_AFTER).parse::<i64>().is_ok_and(|it| it > 0),
    }
}

fn is_transient_status(status: &Value) -> bool {
    let details = status.member("details");
    match (status.text("reason"), status.int("code")) {
        ("InternalError" | "Timeout" | "TooManyRequests", _) | (_, Some(429)) => true,
        ("ServerTimeout", _) => details.is_object(),
        (reason, Some(500 | 504)) if !PERMANENT_REASONS.contains(&reason) => true,
        _ => details.int("retryAfterSeconds").is_some_and(|seconds| seconds > 0),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn without_a_status_the_code_and_the_headers_decide() {
        for (code, name, value, expected) in [
            (502_u16, CONTENT_TYPE, "text/plain", true),
            (503, CONTENT_TYPE, "text/plain", false),
            (200, CONTENT_TYPE, "a/", true),
            (403, RETRY_AFTER, "1", true),
            (503, RETRY_AFTER, "0", false),
            (200, RETRY_AFTER, "1", false),
        ] {
            let response = Response::builder().status(code).header(name, value).body(Bytes::new());
            assert_eq!(is_transient(&Ok(response.unwrap())), expected, "{code} {value}");
        }
    }

    #[test]
    fn a_status_wins_over_the_code() {
        for (code, mut status, expected) in [
            (503_u16, json!({"details": {"retryAfterSeconds": 1}}), true),
            (400, json!({"reason": "Timeout"}), true),
            (400, json!({"reason": "ServerTimeout", "details": {}}), true),
            (200, json!({"code": 500}), false),
            (500, json!({"reason": "ServerTimeout", "code": 500}), false),
            (500, json!({"reason": "Forbidden", "code": 500}), false),
            (500, json!({}), false),
        ] {
            status.set("apiVersion", "v1");
            status.set("kind", "Status");
            status.set("status", "Failure");
            let response = Response::builder().status(code).body(Bytes::from(status.to_string()));
            assert_eq!(is_transient(&Ok(response.unwrap())), expected, "{code} {status}");
        }
    }
}
