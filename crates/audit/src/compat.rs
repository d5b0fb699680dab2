//! Deprecated items, kept so that programs written against an earlier release still compile.

use serde_json::json;

use crate::Outcome;

impl Outcome {
    /// The outcome of a request whose client disconnected before the response.
    #[must_use]
    #[deprecated(since = "0.1.5", note = "use `audit::Outcome::of_status_value`")]
    pub fn closed_early() -> Self {
        let status = json!({ "status": "Success", "message": "Connection closed early" });
        Self::of_status_value(&status, 200)
    }
}
