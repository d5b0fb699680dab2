//! Interprets a webhook's HTTP response as client-go does.

use std::time::Duration;

use api::decode::{Tree, parse_json};
use api::quote::go_quote;
use bytes::Bytes;
use http::Response;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use serde_json::Value;

use super::content_type;
use crate::header_text;
use codec::{MediaType, body};

/// How much of a failed response is quoted.
const QUOTED_BYTES_MAX: usize = 2048;

/// How long to wait before the next try, if the response is a 429 or 5xx with `Retry-After`.
pub fn retry_after(response: &Response<Bytes>) -> Option<Duration> {
    let seconds: i64 = header_text(response.headers(), &RETRY_AFTER).parse().ok()?;
    matches!(response.status().as_u16(), 429 | 500..)
        .then(|| Duration::from_secs(seconds.max(0).unsigned_abs()))
}

/// The body of a successful response, or the message for a failed one.
pub fn successful_body(response: Response<Bytes>) -> Result<Bytes, String> {
    let content_type = header_text(response.headers(), &CONTENT_TYPE);
    if !content_type.is_empty() {
        content_type::check(&content_type)
            .map_err(|why| format!("Internal error occurred: {why}"))?;
    }
    match response.status().as_u16() {
        code @ 200..=206 if response.body().is_empty() => Err(format!(
            "0-length response with status code: {code} and content type: {content_type}"
        )),
        200..=206 => Ok(response.into_body()),
        code => Err(status_message(response.body())
            .unwrap_or_else(|| generic_message(code, &text(&content_type, response.body())))),
    }
}

/// The code of a failed response: the one in its Status body, or else the HTTP status code.
pub(super) fn error_code(response: &Response<Bytes>) -> Option<u16> {
    let code = Some(response.status().as_u16()).filter(|code| !(200..=206).contains(code))?;
    let of_status = || {
        status_message(response.body())?;
        let status = parse_json(response.body()).ok()?.into_value();
        u16::try_from(status["code"].as_u64()?).ok()
    };
    Some(of_status().unwrap_or(code))
}

/// Parses a review as JSON or YAML, regardless of the content type.
pub fn decode(text: &[u8]) -> Result<Value, String> {
    let media_type = if is_json(text) { MediaType::Json } else { MediaType::Yaml };
    body::parse(text, media_type).map(Tree::into_value)
}

pub(crate) fn is_json(text: &[u8]) -> bool {
    text.trim_ascii_start().starts_with(b"{")
}

/// The message of a body that is a Status with the status `Failure`.
fn status_message(body: &[u8]) -> Option<String> {
    let status = parse_json(body).ok()?;
    let is_failure =
        [status.text_member("kind")?, status.text_member("status")?] == ["Status", "Failure"];
    is_failure.then(|| status.text_member("message").unwrap_or_default().to_owned())
}

/// The body to quote in an error; `unknown` if its content type is not text.
fn text(content_type: &str, body: &[u8]) -> String {
    if !content_type.is_empty() && !content_type.to_ascii_lowercase().starts_with("text/") {
        return "unknown".to_owned();
    }
    String::from_utf8_lossy(&body[..body.len().min(QUOTED_BYTES_MAX)]).trim().to_owned()
}

fn generic_message(code: u16, text: &str) -> String {
    let fixed = match code {
        400 => "the server rejected our request for an unknown reason",
        401 => "the server has asked for the client to provide credentials",
        404 => "the server could not find the requested resource",
        405 => "the server does not allow this method on the requested resource",
        406 if matches!(text, "" | "unknown") => {
            "the server was unable to respond with a content type that the client supports"
        }
        403 | 406 | 415 => text,
        409 => "the server reported a conflict",
        422 => "the server rejected our request due to an error in our request",
        429 => "the server has received too many requests and has asked us to try again later",
        503 => "the server is currently unable to handle the request",
        504 => {
            "the server was unable to return a response in the time allotted, but may still be \
             processing the request"
        }
        500.. => {
            let text = go_quote(text);
            return format!(
                "an error on the server ({text}) has prevented the request from succeeding"
            );
        }
        _ => {
            return format!(
                "the server responded with the status code {code} but did not return more \
                 information"
            );
        }
    };
    fixed.to_owned()
}
