//! Classifies a failed request by the types of its errors. The released [`Cause`] keeps some only as text.

use std::error::Error;
use std::io;

use h2::Reason;
use rustls::InvalidMessage::HandshakePayloadTooLarge;

use super::error::{Cause, sources};

#[derive(Debug, thiserror::Error)]
#[error("{cause}")]
pub(crate) struct Failure {
    pub(crate) cause: Cause,
    pub(super) kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The server turned the request away, with a graceful `GOAWAY` or with `REFUSED_STREAM`.
    NotProcessed,
    /// The connection was reset, or has not answered an HTTP/2 ping.
    ConnectionLost,
    /// The handshake, the headers or the number of empty frames exceed a limit of our libraries.
    OverLimit,
    /// h2 has rejected the response, as it does for a header such as `Keep-Alive`.
    MalformedHttp2,
    Other,
}

impl Failure {
    pub(super) fn of(error: &(dyn Error + 'static)) -> Self {
        let kind = sources(error).find_map(Kind::of).unwrap_or(Kind::Other);
        Self { cause: Cause::of(error), kind }
    }
}

impl From<Cause> for Failure {
    fn from(cause: Cause) -> Self {
        Self { cause, kind: Kind::Other }
    }
}

impl Kind {
    fn of(error: &(dyn Error + 'static)) -> Option<Self> {
        if let Some(error) = error.downcast_ref::<h2::Error>() {
            return match (error.reason()?, error.is_remote()) {
                (Reason::NO_ERROR, true) if error.is_go_away() => Some(Self::NotProcessed),
                (Reason::REFUSED_STREAM, true) if error.is_reset() => Some(Self::NotProcessed),
                (Reason::ENHANCE_YOUR_CALM, false) => Some(Self::OverLimit),
                (Reason::PROTOCOL_ERROR, false) if error.is_reset() => Some(Self::MalformedHttp2),
                _ => None,
            };
        }
        if error.downcast_ref().is_some_and(hyper::Error::is_timeout)
            || error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::ConnectionReset)
        {
            return Some(Self::ConnectionLost);
        }
        if error.downcast_ref().is_some_and(hyper::Error::is_parse_too_large)
            || error.downcast_ref()
                == Some(&rustls::Error::InvalidMessage(HandshakePayloadTooLarge))
        {
            return Some(Self::OverLimit);
        }
        error.downcast_ref::<Failure>().map(|failure| failure.kind)
    }
}
