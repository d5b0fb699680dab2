//! Classifies a failed request by the types in its error chain. The public [`Cause`] keeps some
//! failures only as text, so a separate kind is carried beside it.

use std::error::Error;
use std::fmt::Display;
use std::io;
use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};

use h2::Reason;
use rustls::CertificateError;
use rustls::Error::{InvalidCertificate, InvalidMessage};
use rustls::InvalidMessage::{HandshakePayloadTooLarge, InvalidContentType};

use super::Cause;
use crate::checked_body::BodyError;

#[derive(Debug, Clone, thiserror::Error)]
#[error("{cause}")]
pub(crate) struct Failure {
    pub(crate) cause: Cause,
    pub(super) kind: FailureKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// The server did not process the request: it sent a graceful `GOAWAY` or `REFUSED_STREAM`.
    NotProcessed,
    /// The connection was reset, or has not answered an HTTP/2 ping.
    ConnectionLost,
    /// The TLS handshake, the headers or the number of empty frames exceed a limit of rustls, hyper
    /// or h2.
    OverLimit,
    /// h2 has rejected the response, as it does for a header such as `Keep-Alive`.
    MalformedHttp2,
    /// The server closed the connection during the handshake, or TLS failed. A rejected certificate
    /// chain, a server without TLS and an oversized handshake have other kinds.
    Tls,
    /// The server reset the connection during the handshake.
    HandshakeReset,
    /// Any library error that is not listed here, such as a header that cannot be parsed.
    Unrecognized,
    /// A recognized failure that needs no special treatment.
    Other,
}

impl Failure {
    /// The first recognized failure in the error's source chain, or else the innermost error.
    pub(super) fn of(error: &(dyn Error + 'static)) -> Self {
        let innermost =
            || Self::new(FailureKind::Unrecognized, sources(error).last().unwrap_or(error));
        sources(error).find_map(Self::known).unwrap_or_else(innermost)
    }

    /// Classifies a failure to open a connection. Some TLS servers refuse a handshake by closing or
    /// resetting the connection, without sending an alert.
    pub(super) fn of_connect(error: &(dyn Error + 'static)) -> Self {
        let failure = Self::of(error);
        let is_before_handshake = sources(error).any(|source| source.is::<Self>());
        match (&failure.cause, failure.kind) {
            _ if is_before_handshake => failure,
            (Cause::Closed, _) => Self { kind: FailureKind::Tls, ..failure },
            (_, FailureKind::ConnectionLost) => {
                Self { kind: FailureKind::HandshakeReset, ..failure }
            }
            _ => failure,
        }
    }

    /// A failure to read the body of a response.
    pub(super) fn of_body(error: &(dyn Error + 'static)) -> Self {
        if matches!(error.downcast_ref(), Some(BodyError::CutOff)) {
            return Cause::BodyCutOff.into();
        }
        let failure = Self::of(error);
        match failure.kind {
            FailureKind::NotProcessed | FailureKind::ConnectionLost | FailureKind::OverLimit => {
                failure
            }
            kind => Self { cause: Cause::BodyCutOff, kind },
        }
    }

    fn new(kind: FailureKind, message: impl Display) -> Self {
        Self { cause: Cause::Other(message.to_string()), kind }
    }

    fn known(error: &(dyn Error + 'static)) -> Option<Self> {
        let own = error.downcast_ref::<Self>().cloned();
        own.or_else(|| Self::of_socket(error.downcast_ref()?))
            .or_else(|| Self::of_tls(error.downcast_ref()?))
            .or_else(|| Self::of_http(error.downcast_ref()?))
            .or_else(|| Self::of_http2(error.downcast_ref()?))
    }

    fn of_socket(error: &io::Error) -> Option<Self> {
        match error.kind() {
            ConnectionReset => {
                Some(Self::new(FailureKind::ConnectionLost, "connection reset by peer"))
            }
            UnexpectedEof => Some(Cause::Closed.into()),
            // h2 reports a closed connection as a `BrokenPipe` without an OS error number.
            BrokenPipe if error.raw_os_error().is_none() => Some(Cause::Closed.into()),
            _ if error.raw_os_error().is_some() => Some(Self::new(FailureKind::Other, error)),
            _ => None,
        }
    }

    fn of_tls(error: &rustls::Error) -> Option<Self> {
        match error {
            InvalidCertificate(CertificateError::Other(other)) => {
                other.0.downcast_ref().cloned().map(Cause::Certificate).map(Self::from)
            }
            InvalidMessage(InvalidContentType) => Some(Cause::NoTls.into()),
            InvalidMessage(HandshakePayloadTooLarge) => {
                Some(Self::new(FailureKind::OverLimit, error))
            }
            _ => Some(Self::new(FailureKind::Tls, error)),
        }
    }

    fn of_http(error: &hyper::Error) -> Option<Self> {
        // The HTTP/2 keep-alive ping is the only timeout that is configured in hyper.
        if error.is_timeout() {
            Some(Self::new(FailureKind::ConnectionLost, "http2: client connection lost"))
        } else if error.is_parse_too_large() {
            Some(Self::new(FailureKind::OverLimit, error))
        } else {
            error.is_incomplete_message().then(|| Cause::Closed.into())
        }
    }

    fn of_http2(error: &h2::Error) -> Option<Self> {
        let kind = match (error.reason()?, error.is_remote()) {
            (Reason::NO_ERROR, true) if error.is_go_away() => FailureKind::NotProcessed,
            (Reason::REFUSED_STREAM, true) if error.is_reset() => FailureKind::NotProcessed,
            (Reason::ENHANCE_YOUR_CALM, false) => FailureKind::OverLimit,
            (Reason::PROTOCOL_ERROR, false) if error.is_reset() => FailureKind::MalformedHttp2,
            // The server aborted the response, as a Go server does after a panic.
            (Reason::NO_ERROR | Reason::INTERNAL_ERROR | Reason::CANCEL, true) => {
                FailureKind::Other
            }
            _ => FailureKind::Unrecognized,
        };
        Some(Self::new(kind, error))
    }

    /// A failed TCP connect. Only a failed DNS lookup has no OS error number.
    pub(super) fn of_dial(error: &(dyn Error + 'static), host: &str, port: u16) -> Self {
        let mut errors = sources(error).filter_map(|error| error.downcast_ref::<io::Error>());
        let Some(error) = errors.find(|error| error.raw_os_error().is_some()) else {
            return Cause::NoSuchHost(host.to_owned()).into();
        };
        let text = error.to_string();
        let why = text.split(" (os error").next().unwrap_or_default().to_lowercase();
        let cause = Cause::Unreachable { address: format!("{host}:{port}"), why };
        Self { cause, ..Self::of(error) }
    }
}

impl From<Cause> for Failure {
    fn from(cause: Cause) -> Self {
        Self { cause, kind: FailureKind::Other }
    }
}

/// Iterates over an error and its source chain. Unwraps `io::Error` by hand, because its `source`
/// skips the error that it wraps.
fn sources<'e>(
    error: &'e (dyn Error + 'static),
) -> impl Iterator<Item = &'e (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| {
        match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => error.source(),
        }
    })
}
