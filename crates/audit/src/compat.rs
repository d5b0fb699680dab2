//! Deprecated items, which are kept for programs that were written against a release.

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
