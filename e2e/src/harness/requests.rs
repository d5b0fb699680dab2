//! Shorthands for building common requests and reading their responses.

use std::borrow::Cow;

use serde_json::Value;

use crate::case::{Body, Call, Sender};
use crate::error::Error;
use crate::http::Response;
use crate::target::Target;

pub(crate) const APPLY_PATCH: &str = "application/apply-patch+yaml";
pub(crate) const JSON_PATCH: &str = "application/json-patch+json";
pub(crate) const MERGE_PATCH: &str = "application/merge-patch+json";
pub(crate) const STRATEGIC_PATCH: &str = "application/strategic-merge-patch+json";

impl Call {
    pub(crate) fn get(path: impl Into<String>) -> Self {
        Self::of("GET", path)
    }

    pub(crate) fn json(method: &str, path: impl Into<String>, body: &Value) -> Self {
        Self::of(method, path).with_body(Body::Json(body.clone()))
    }

    pub(crate) fn patch(path: impl Into<String>, media_type: &str, patch: &Value) -> Self {
        Self::json("PATCH", path, patch).with_header("Content-Type", media_type)
    }

    pub(crate) fn by(self, user: &str) -> Self {
        self.sent_by(Sender::Named(user.to_owned()))
    }
}

impl Response {
    pub(crate) fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }

    /// The body as JSON, or null if it is not JSON.
    pub(crate) fn json(&self) -> Value {
        parse(&self.body)
    }

    /// The body as JSON. Fails unless the status is 2xx; `call` is used in the error message.
    pub(crate) fn require(&self, call: &Call) -> Result<Value, Error> {
        match self.head.status {
            200..300 => self.text().parse::<Value>().map_err(|why| Error::Http(why.to_string())),
            status => Err(Error::Http(format!("{status} for {}: {}", call.path, self.text()))),
        }
    }
}

impl Target {
    /// Sends a request that must succeed, and parses the response.
    pub(crate) fn require(&self, call: &Call) -> Result<Value, Error> {
        self.call(call)?.require(call)
    }

    pub(crate) fn serves(&self, path: &str) -> bool {
        self.call(&Call::get(path)).is_ok_and(|response| response.head.status == 200)
    }
}

/// The JSON in `bytes`, or null.
pub(crate) fn parse(bytes: &[u8]) -> Value {
    // Unlike serde_json's generic functions, `FromStr` is optimised in a debug build too.
    std::str::from_utf8(bytes).ok().and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// The items of a JSON array; empty for any other value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
