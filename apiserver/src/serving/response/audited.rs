//! Extracts the response data for the audit log from a handler's result.

use super::{HandlerReply, RequestFailure};
use crate::telemetry::audit::{Ending, Level, Notes};
use codec::json;

/// The prefix of a Status in JSON.
const STATUS: &[u8] = br#"{"kind":"Status","#;

impl Ending {
    const OTHER: Self = Self::Given { status: None, object: None };

    /// The audit data of a handler's result. The body is kept only if it is logged, because sharing
    /// it forces the response writer to copy it.
    #[must_use]
    pub fn of(outcome: &Result<HandlerReply, RequestFailure>, notes: &Notes) -> Self {
        if !notes.tells(Level::Metadata) {
            return Self::OTHER;
        }
        let logs_objects = notes.tells(Level::RequestResponse);
        match outcome {
            Ok(HandlerReply::Json { text, .. }) => {
                let is_status = text.starts_with(STATUS);
                Self::Given {
                    status: if is_status { serde_json::from_slice(text).ok() } else { None },
                    object: logs_objects.then(|| text.clone()),
                }
            }
            Ok(HandlerReply::Protobuf { audited, .. }) => {
                Self::Given { status: None, object: audited.clone() }
            }
            Ok(HandlerReply::Status(status, _)) => Self::of_status(status, logs_objects),
            // The body of a 406 is not logged.
            Err(RequestFailure::Status(status) | RequestFailure::Forbidden(status))
                if status.code != 406 =>
            {
                Self::of_status(status, logs_objects)
            }
            Ok(HandlerReply::Text { .. } | HandlerReply::Raw(_) | HandlerReply::Handshake(_))
            | Err(_) => Self::OTHER,
        }
    }

    fn of_status(status: &api::status::Status, logs_objects: bool) -> Self {
        let value = serde_json::to_value(status).ok();
        let object = logs_objects.then(|| json::to_vec(status).into());
        Self::Given { status: value, object }
    }
}

#[cfg(test)]
mod tests {
    use crate::telemetry::audit::begun_at;
    use bytes::Bytes;

    use super::*;
    use codec::accept::Accepted;

    #[test]
    fn response_body_is_kept_only_if_it_is_logged() {
        for (level, kept) in [
            (Level::None, false),
            (Level::Metadata, false),
            (Level::Request, false),
            (Level::RequestResponse, true),
        ] {
            let notes = begun_at(level);
            let text = Bytes::from(b"{}".to_vec());
            let reply =
                HandlerReply::Json { code: 200, text: text.clone(), accepted: Accepted::JSON };
            let Ending::Given { object, .. } = Ending::of(&Ok(reply), &notes) else { panic!() };
            assert_eq!(object, kept.then_some(text), "{level:?}");
        }
    }
}
