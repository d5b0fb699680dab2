//! The WebSocket handshake on HTTP/1.1 (RFC 6455), with kube-apiserver's errors.

use axum::body::Body;
use http::header::{
    CONNECTION, HeaderName, HeaderValue, ORIGIN, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::{HeaderMap, Response, StatusCode};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;

use https::{header_bytes, header_text};

/// The only WebSocket version.
const VERSION: &str = "13";

/// A valid handshake request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct WebSocketHandshake {
    accept: HeaderValue,
    protocol: Option<HeaderValue>,
}

/// The reason why a handshake is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum HandshakeError {
    /// `Sec-WebSocket-Key` is missing.
    #[error("mismatch challenge/response")]
    NoKey,
    /// `Sec-WebSocket-Version` is not 13.
    #[error("missing or bad WebSocket Version")]
    Version,
    /// `Origin` is missing or not a URL. kube-apiserver sends only the status code.
    #[error("")]
    Origin,
    /// The client offers several subprotocols. Watches define no subprotocol, so the server can
    /// only echo the offer, which must be a single name.
    #[error("")]
    SeveralProtocols,
    /// The connection cannot be upgraded, as with HTTP/1.0.
    #[error("missing or bad upgrade")]
    NotUpgradable,
}

impl WebSocketHandshake {
    /// Validates the handshake headers in the same order as kube-apiserver, so that the same error
    /// is reported first.
    pub(super) fn read(headers: &HeaderMap, upgradable: bool) -> Result<Self, HandshakeError> {
        if !upgradable {
            return Err(HandshakeError::NotUpgradable);
        }

        let bytes = |name: HeaderName| header_bytes(headers, &name).trim_ascii();
        let key = bytes(SEC_WEBSOCKET_KEY);
        if key.is_empty() {
            return Err(HandshakeError::NoKey);
        }
        if bytes(SEC_WEBSOCKET_VERSION) != VERSION.as_bytes() {
            return Err(HandshakeError::Version);
        }
        if !is_url(header_text(headers, &ORIGIN).trim()) {
            return Err(HandshakeError::Origin);
        }

        let protocols = bytes(SEC_WEBSOCKET_PROTOCOL);
        if protocols.contains(&b',') {
            return Err(HandshakeError::SeveralProtocols);
        }

        let value = |bytes: &[u8]| HeaderValue::from_bytes(bytes).ok();
        Ok(Self {
            accept: value(derive_accept_key(key).as_bytes()).ok_or(HandshakeError::NoKey)?,
            protocol: value(protocols).filter(|protocol| !protocol.is_empty()),
        })
    }

    /// The 101 response that completes the handshake.
    pub(super) fn response(self) -> Response<Body> {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        let headers = response.headers_mut();
        headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(SEC_WEBSOCKET_ACCEPT, self.accept);
        if let Some(protocol) = self.protocol {
            headers.insert(SEC_WEBSOCKET_PROTOCOL, protocol);
        }
        response
    }
}

impl HandshakeError {
    /// The error response, which closes the connection.
    pub(super) fn response(self) -> Response<Body> {
        let mut response = Response::new(Body::from(self.to_string()));
        *response.status_mut() = match self {
            Self::Origin => StatusCode::FORBIDDEN,
            Self::NoKey | Self::Version | Self::SeveralProtocols | Self::NotUpgradable => {
                StatusCode::BAD_REQUEST
            }
        };
        let headers = response.headers_mut();
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        if self == Self::Version {
            headers.insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static(VERSION));
        }
        response
    }
}

/// Whether `text` begins like an absolute URL or path. The origin is checked no further, because
/// access depends on the user's credentials.
fn is_url(text: &str) -> bool {
    let scheme = text.split_once(':').map(|(scheme, _)| scheme);
    text.starts_with('/')
        || scheme.is_some_and(|scheme| {
            scheme.starts_with(|first: char| first.is_ascii_alphabetic())
                && scheme
                    .chars()
                    .all(|character| character.is_ascii_alphanumeric() || "+-.".contains(character))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(changes: &[(HeaderName, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let usual = [
            // The example of RFC 6455, 1.3.
            (SEC_WEBSOCKET_KEY, "dGhlIHNhbXBsZSBub25jZQ=="),
            (SEC_WEBSOCKET_VERSION, "13"),
            (ORIGIN, "http://example.com"),
        ];
        for (name, value) in usual.iter().chain(changes) {
            headers.insert(name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        headers
    }

    fn read(changes: &[(HeaderName, &'static str)]) -> Result<WebSocketHandshake, HandshakeError> {
        WebSocketHandshake::read(&headers(changes), true)
    }

    #[test]
    fn a_valid_handshake_gets_the_accept_key() {
        let response = read(&[]).unwrap().response();
        assert_eq!(response.status(), 101);
        assert_eq!(response.headers()[SEC_WEBSOCKET_ACCEPT], "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert!(!response.headers().contains_key(SEC_WEBSOCKET_PROTOCOL));
    }

    #[test]
    fn any_single_subprotocol_is_accepted() {
        let response = read(&[(SEC_WEBSOCKET_PROTOCOL, "base64.binary.k8s.io")]).unwrap();
        assert_eq!(response.response().headers()[SEC_WEBSOCKET_PROTOCOL], "base64.binary.k8s.io");
        let refused = read(&[(SEC_WEBSOCKET_PROTOCOL, "a, b")]).unwrap_err();
        assert_eq!(
            (refused, refused.response().status().as_u16()),
            (HandshakeError::SeveralProtocols, 400)
        );
    }

    #[test]
    fn the_origin_and_the_subprotocol_need_not_be_ascii() {
        let handshake = read(&[(ORIGIN, "https://bücher.example"), (SEC_WEBSOCKET_PROTOCOL, "ü")]);
        assert_eq!(handshake.unwrap().response().headers()[SEC_WEBSOCKET_PROTOCOL], "ü");
    }

    #[test]
    fn an_invalid_origin_is_forbidden() {
        for origin in ["", "null", "a b:c", "1:2", ":x"] {
            assert_eq!(read(&[(ORIGIN, origin)]), Err(HandshakeError::Origin), "{origin}");
        }
        for origin in ["https://a.example:8443", "/", "chrome-extension:x"] {
            assert!(read(&[(ORIGIN, origin)]).is_ok(), "{origin}");
        }
        assert_eq!(HandshakeError::Origin.response().status(), 403);
    }

    #[test]
    fn the_error_for_a_wrong_websocket_version_names_the_supported_version() {
        let refused = read(&[(SEC_WEBSOCKET_VERSION, "8")]).unwrap_err().response();
        assert_eq!(refused.status(), 400);
        assert_eq!(refused.headers()[SEC_WEBSOCKET_VERSION], "13");
        assert_eq!(refused.headers()[CONNECTION], "close");
    }

    #[test]
    fn the_first_handshake_error_is_reported() {
        let without_key = [(SEC_WEBSOCKET_KEY, ""), (SEC_WEBSOCKET_VERSION, "8")];
        assert_eq!(read(&without_key), Err(HandshakeError::NoKey));
        assert_eq!(
            WebSocketHandshake::read(&headers(&[]), false),
            Err(HandshakeError::NotUpgradable)
        );
    }
}
