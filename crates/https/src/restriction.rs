//! Recognizes failures that kube-apiserver might not have had.
//!
//! There, the webhook might have denied the request, so no `failurePolicy` may skip it here. The
//! released error types hold some causes only as text.

use rustls::{AlertDescription, InvalidMessage};

use crate::client::Cause;
use crate::x509::ChainError;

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
        Cause::Other(why) => is_tls_restriction(why) || is_http_restriction(why),
        _ => false,
    }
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

/// Go takes more headers than hyper, folded ones, and HTTP/2.
fn is_http_restriction(why: &str) -> bool {
    why == "message head is too large" || why.starts_with("invalid HTTP ")
}

/// Whether an error of the JSON or YAML parser is about a text that Go may accept.
#[must_use]
pub fn is_parser_restriction(why: &str) -> bool {
    let messages = [
        "recursion limit exceeded",
        "number out of range",
        "exceeded max depth",
        "aliases expand to more than",
        "text follows the end of the document",
    ];
    messages.iter().any(|message| why.contains(message))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;

    use super::*;
    use crate::testing::{Mock, response};
    use crate::webhook::testing::{Answering, NoServices};
    use crate::webhook::{Webhook, decode};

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
            ("200 OK\r\nA b: c".to_owned(), true),
            ("500 Oops".to_owned(), false),
        ] {
            let server = Answering(Mock::start(move |_| response(&head, "{}")).await);
            let webhook = Webhook::new(&server.client_config(), Duration::from_secs(30)).unwrap();
            let error = webhook.call(&NoServices, Bytes::new()).await.unwrap_err();
            assert_eq!(error.is_restriction(), expected, "{error}");
        }
    }

    #[test]
    fn depth_is_a_restriction_and_bad_syntax_is_not() {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        for (text, expected) in [
            (format!("{{\"a\":{deep}}}"), true),
            (format!("a: {deep}"), true),
            ("{".to_owned(), false),
        ] {
            let why = decode(text.as_bytes()).unwrap_err();
            assert_eq!(is_parser_restriction(&why), expected, "{why}");
        }
    }
}
