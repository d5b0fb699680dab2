//! Recognizes failures that kube-apiserver might not have had.
//!
//! There, the webhook might have denied the request, so no `failurePolicy` may skip it here. The
//! released error types hold some causes only as text.

use api::decode::parse_json;
use codec::internal::exceeds_yaml_limit;
use rustls::{AlertDescription, InvalidMessage};

use crate::client::Cause;
use crate::webhook::is_json;
use crate::x509::{CaBundle, ChainError};

const GO_RSA_BITS_MIN: usize = 1024;

/// Whether a request may have failed only because this client is stricter than Go's.
#[must_use]
pub fn is_client_restriction(cause: &Cause) -> bool {
    match cause {
        Cause::TooLarge(_)
        | Cause::Location(_)
        | Cause::Certificate(
            ChainError::ShortRsaKey(GO_RSA_BITS_MIN..)
            | ChainError::Malformed(_)
            | ChainError::UnknownAlgorithm
            | ChainError::TooManySignatureChecks,
        ) => true,
        Cause::Proxy(cause) => is_client_restriction(cause),
        // h2 limits the empty DATA frames of a connection.
        Cause::Other(why) if why.contains("too_many_data_frames") => true,
        Cause::Other(why) => is_tls_restriction(why) || is_http_restriction(why),
        _ => false,
    }
}

/// Whether a certificate cannot be parsed here, although Go may accept it.
#[must_use]
pub fn is_certificate_restriction(der: &[u8]) -> bool {
    CaBundle::of_parsable([der.to_vec().into()]).has_unreadable()
}

fn is_tls_restriction(why: &str) -> bool {
    let errors = [
        rustls::Error::AlertReceived(AlertDescription::HandshakeFailure),
        rustls::Error::AlertReceived(AlertDescription::InsufficientSecurity),
        rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol),
        rustls::Error::InvalidMessage(InvalidMessage::HandshakePayloadTooLarge),
    ];
    // A rejected chain is a `Cause::Certificate`, so this prefix is about the handshake's signature.
    why.starts_with("invalid peer certificate") || errors.iter().any(|it| it.to_string() == why)
}

/// Go takes more headers than hyper, and folded ones.
fn is_http_restriction(why: &str) -> bool {
    why == "message head is too large" || why.starts_with("invalid HTTP ")
}

/// Whether a webhook's response cannot be parsed here, although Go may accept it.
#[must_use]
pub fn is_parser_restriction(body: &[u8]) -> bool {
    if is_json(body) {
        parse_json(body).is_err_and(|error| is_json_restriction(&error.to_string()))
    } else {
        exceeds_yaml_limit(body)
    }
}

/// Whether a JSON error is about a text that Go may accept. `serde_json` has no public error codes.
#[must_use]
pub fn is_json_restriction(why: &str) -> bool {
    why.contains("recursion limit exceeded") || why.contains("number out of range")
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use bytes::Bytes;

    use super::*;
    use crate::client::Client;
    use crate::testing::{Mock, response};
    use crate::webhook::{decode, roots};

    async fn is_restricted(server: &Mock, ca: &str) -> bool {
        let roots = roots(&serde_json::json!({"caBundle": STANDARD.encode(ca)})).unwrap();
        let request = http::Request::get(server.url("/")).body(Bytes::new()).unwrap();
        let error = Client::new(roots, 99).unwrap().send(&request).await.unwrap_err();
        is_client_restriction(&error.cause)
    }

    #[test]
    fn failures_that_go_has_too_are_no_restrictions() {
        let alert = |name: &str| Cause::Other(format!("received fatal alert: {name}"));
        for (cause, expected) in [
            (alert("HandshakeFailure"), true),
            (alert("NoApplicationProtocol"), true),
            (Cause::Certificate(ChainError::ShortRsaKey(1024)), true),
            (Cause::TooLarge(1), true),
            (alert("ProtocolVersion"), false),
            (Cause::Certificate(ChainError::ShortRsaKey(512)), false),
            (Cause::Certificate(ChainError::UnknownAuthority), false),
            (Cause::Certificate(ChainError::Expired(String::new())), false),
            (Cause::Certificate(ChainError::CommonNameOnly), false),
            (Cause::TooManyRedirects, false),
            (Cause::Deadline, false),
            (Cause::Closed, false),
        ] {
            assert_eq!(is_client_restriction(&cause), expected, "{cause}");
        }
    }

    #[tokio::test]
    async fn headers_that_only_go_reads_are_a_restriction() {
        for (head, expected) in [
            (format!("200 OK{}", "\r\nA: b".repeat(200)), true),
            ("200 OK\r\nContent-Length: 3".to_owned(), false),
        ] {
            let server = Mock::start(move |_| response(&head, "{}")).await;
            assert_eq!(is_restricted(&server, &server.certificate).await, expected);
        }
    }

    #[tokio::test]
    async fn a_ca_that_only_go_reads_is_a_restriction_and_garbage_is_not() {
        let server = Mock::start(|_| String::new()).await;
        let pem = |der: &[u8]| {
            let text = STANDARD.encode(der);
            format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
        };
        // A NULL after the signature.
        let mut ca = crate::x509::certificates(&server.certificate)[0].to_vec();
        ca.extend([5, 0]);
        let length = u16::try_from(ca.len() - 4).unwrap();
        ca[2..4].copy_from_slice(&length.to_be_bytes());
        let unrelated = ca[..4].iter().copied().chain(ca[4..].iter().map(|_| 0)).collect();
        assert!(!is_certificate_restriction(b"garbage") && !is_certificate_restriction(&ca[..200]));
        for (der, expected) in [(ca, true), (unrelated, false)] {
            assert_eq!(is_restricted(&server, &pem(&der)).await, expected);
        }
    }

    #[test]
    fn depth_is_a_restriction_and_bad_syntax_is_not() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        for (text, expected) in [
            (format!("{{\"a\":{deep}}}"), true),
            (format!("a: {deep}"), true),
            ("{".to_owned(), false),
            ("a: !!int exceeded max depth".to_owned(), false),
        ] {
            let why = decode(text.as_bytes()).unwrap_err();
            assert_eq!(is_parser_restriction(text.as_bytes()), expected, "{why}");
        }
    }
}
