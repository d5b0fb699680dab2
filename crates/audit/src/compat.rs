//! Released functions that the product does not call; `clippy.toml` bans them.

use serde_json::json;

use crate::Outcome;

impl Outcome {
    /// The outcome of a request whose client disconnected before the response.
    #[must_use]
    pub fn closed_early() -> Self {
        let status = json!({ "status": "Success", "message": "Connection closed early" });
        Self::of_status_value(&status, 200)
    }
}
