//! Extracts the response data for the audit log from a handler's response.

use api::status::Status;
use audit::Level;
use axum::response::Response;
use bytes::Bytes;

use super::{Content, RequestFailure, failure_of};
use crate::telemetry::audit::{Ending, Notes};
use codec::json;

/// The prefix of a Status in JSON.
const STATUS: &[u8] = br#"{"kind":"Status","#;

impl Ending {
    const OTHER: Self = Self::Given { status: None, object: None };

    /// The audit data of a response that is not encoded yet.
    pub(crate) fn of_response(response: &Response, notes: &Notes) -> Self {
        match (failure_of(response), response.extensions().get::<Content>()) {
            _ if !notes.tells(Level::Metadata) => Self::OTHER,
            (Some(failure), _) => Self::of_failure(failure, notes),
            (None, Some(Content::Json(text, _))) => Self::of_json(text, notes),
            (None, Some(Content::Protobuf { audited, .. })) => {
                Self::Given { status: None, object: audited.clone() }
            }
            _ => Self::OTHER,
        }
    }

    /// The body is kept only if it is logged, because sharing it forces the encoder to copy it.
    fn of_json(text: &Bytes, notes: &Notes) -> Self {
        let is_status = text.starts_with(STATUS);
        Self::Given {
            status: if is_status { api::json::parse(text) } else { None },
            object: notes.tells(Level::RequestResponse).then(|| text.clone()),
        }
    }

    fn of_failure(failure: &RequestFailure, notes: &Notes) -> Self {
        match failure {
            // The body of a 406 is not logged.
            RequestFailure::Status(status) | RequestFailure::Forbidden(status)
                if status.code != 406 =>
            {
                Self::of_status(status, notes)
            }
            _ => Self::OTHER,
        }
    }

    fn of_status(status: &Status, notes: &Notes) -> Self {
        Self::Given {
            status: serde_json::to_value(status).ok(),
            object: notes.tells(Level::RequestResponse).then(|| json::to_vec(status).into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::telemetry::audit::begun_at;
    use axum::response::IntoResponse as _;

    use super::super::HandlerReply;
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
            let ending = Ending::of_response(&reply.into_response(), &notes);
            let Ending::Given { object, .. } = ending else { panic!() };
            assert_eq!(object, kept.then(|| text.clone()), "{level:?}");
        }
    }
}
