//! What the audit log tells of an answer.

use std::any::Any;

use audit::Outcome;
use bytes::Bytes;

/// How a request ended.
#[derive(Debug)]
pub enum Ending {
    /// It was answered: how, and with which object.
    Given {
        /// The Status, if it was one.
        status: Option<serde_json::Value>,
        /// The text of the object, if it was one and is told.
        object: Option<Bytes>,
    },
    /// Whoever served it panicked, saying this.
    Panicked(String),
}

impl Ending {
    /// What a panic said.
    #[must_use]
    pub fn of_panic(panic: &(dyn Any + Send)) -> Self {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
        Self::Panicked(text.unwrap_or_default())
    }

    /// How the request was answered, with this code.
    pub(super) fn outcome(&self, code: u16) -> Outcome {
        match self {
            Self::Given { status: Some(status), .. } => Outcome::of_status_value(status, code),
            Self::Given { status: None, .. } => Outcome::of_code(code),
            Self::Panicked(why) => Outcome::of_panic(why),
        }
    }
}
