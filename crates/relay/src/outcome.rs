//! The final Status of an exec or attach that is translated from WebSocket to SPDY. kube-apiserver
//! replaces the container runtime's message with its own, and programs match on that message.

use api::json::Fields as _;
use http::Response;
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use serde_json::{Value, json};

use crate::CHUNK_BYTES;

/// The Status for what the runtime has written to the error stream.
pub(crate) fn reported(text: &[u8]) -> Value {
    let Some(mut status @ Value::Object(_)) = api::json::parse(text) else {
        // Clients would take the lack of a Status for success.
        return failure("the connection ended before the command's status");
    };
    if status.text("status") == "Success" {
        return status;
    }
    let causes = status["details"].items("causes");
    let Some(exit) = causes.iter().find(|cause| cause.text("reason") == "ExitCode") else {
        return failure(status.text("message"));
    };
    let why = format!("command terminated with exit code {}", exit.text("message"));
    status["message"] = json!(format!("command terminated with non-zero exit code: {why}"));
    status
}

/// The Status for a backend's refusal to switch protocols.
pub(crate) async fn refused(response: Response<Incoming>) -> Value {
    let body = match Limited::new(response.into_body(), CHUNK_BYTES).collect().await {
        Ok(body) => body.to_bytes(),
        Err(_) => "unable to read error from server response".into(),
    };
    failure(&format!("unable to upgrade connection: {}", String::from_utf8_lossy(&body).trim()))
}

/// An internal error. Unlike the Status of a response, it has no `kind`.
pub(crate) fn failure(why: &str) -> Value {
    json!({
        "metadata": {},
        "status": "Failure",
        "message": format!("Internal error occurred: {why}"),
        "reason": "InternalError",
        "details": { "causes": [{ "message": why }] },
        "code": 500,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_success_status_is_passed_on_unchanged() {
        let success = json!({"metadata": {}, "status": "Success"});
        assert_eq!(reported(success.to_string().as_bytes()), success);
        let exit = |message: &str| {
            json!({"status": "Failure", "message": message, "reason": "NonZeroExitCode",
                "details": {"causes": [{"reason": "ExitCode", "message": "7"}]}})
        };
        assert_eq!(
            reported(exit("any").to_string().as_bytes()),
            exit("command terminated with non-zero exit code: command terminated with exit code 7")
        );
        let other = reported(br#"{"status": "Failure", "message": "why"}"#);
        assert_eq!(other["message"], "Internal error occurred: why");
        for text in ["", "{", "[]", "7", "{}", r#"{"details": 1}"#] {
            assert_eq!(reported(text.as_bytes())["status"], "Failure", "{text}");
        }
    }
}
