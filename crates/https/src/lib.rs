//! TLS and outgoing requests: the crypto provider, certificate verification by Go's rules, one
//! pooled HTTPS client, and webhook calls on top of it.

pub mod checked_body;
pub mod client;
pub mod crypto;
pub mod escapes;
pub mod log_limit;
pub mod names;
pub mod own_task;
pub mod restriction;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod watched_file;
pub mod webhook;
pub mod webhook_threads;
pub mod x509;

use std::borrow::Cow;

use http::{HeaderMap, HeaderName, HeaderValue};

/// A header's value as it was sent, for echoing or forwarding it; empty if it is absent.
#[must_use]
pub fn header_bytes<'a>(headers: &'a HeaderMap, name: &HeaderName) -> &'a [u8] {
    headers.get(name).map(HeaderValue::as_bytes).unwrap_or_default()
}

/// A header's value as text; empty if it is absent. Bytes that are not UTF-8 become U+FFFD.
#[must_use]
pub fn header_text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Cow<'a, str> {
    String::from_utf8_lossy(header_bytes(headers, name))
}
