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

use http::{HeaderMap, header};

/// A header's value; empty if it is absent or not visible ASCII.
#[must_use]
pub fn header_text<'a>(headers: &'a HeaderMap, name: &header::HeaderName) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
