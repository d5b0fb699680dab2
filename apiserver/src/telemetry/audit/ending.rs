//! The result of a request, as the audit log records it.

use std::any::Any;

use audit::Outcome;
use bytes::Bytes;

/// How a request ended.
#[derive(Debug)]
pub(crate) enum Ending {
    /// A response was produced.
    Given {
        /// The response body, if it is a Status.
        status: Option<serde_json::Value>,
        /// The response body in JSON, if it is an object that may be logged.
        object: Option<Bytes>,
    },
    /// The handler panicked with this message.
    Panicked(String),
}

impl Ending {
    /// Extracts the message from a panic's payload.
    #[must_use]
    pub(crate) fn of_panic(panic: &(dyn Any + Send)) -> Self {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
        Self::Panicked(text.unwrap_or_default())
    }

    /// The event's `responseStatus`, for a response with this HTTP code.
    pub(super) fn outcome(&self, code: u16) -> Outcome {
        match self {
            Self::Given { status: Some(status), .. } => Outcome::of_status_value(status, code),
            Self::Given { status: None, .. } => Outcome::of_code(code),
            Self::Panicked(why) => Outcome::of_panic(why),
        }
    }
}
