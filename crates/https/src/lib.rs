//! TLS and outgoing requests: the crypto provider, certificate verification by Go's rules, one
//! pooled HTTPS client, and webhook calls on top of it.

mod checked_body;
pub mod client;
pub mod crypto;
mod escapes;
#[doc(hidden)]
pub mod internal;
mod log_limit;
mod names;
mod own_task;
mod restriction;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod watched_file;
pub mod webhook;
mod webhook_threads;
pub mod x509;

use http::{HeaderMap, header};

/// A header's value; empty if it is absent or not visible ASCII.
#[must_use]
pub fn header_text<'a>(headers: &'a HeaderMap, name: &header::HeaderName) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
