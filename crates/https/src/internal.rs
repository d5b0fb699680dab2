//! Items for the other crates of the workspace. They may change in any commit.

use bytes::Bytes;
use http::{Request, Response};
use hyper::body::Incoming;

pub use crate::checked_body::{BodyError, CheckedBody};
pub use crate::client::destination::ProxyTarget;
pub use crate::client::http2::offering_http2;
pub use crate::client::pool::Loan;
use crate::client::{Address, Cause, Client};
pub use crate::escapes::{ESCAPED_IN_PATH, RESERVED};
pub use crate::log_limit::LogLimit;
pub use crate::names::{NODES, Resolver};
pub use crate::own_task::{call_within, in_own_task};
pub use crate::restriction::{
    is_certificate_restriction, is_client_restriction, is_parser_restriction,
    may_be_client_restriction,
};
pub use crate::watched_file::WatchedFile;
use crate::webhook::Services;
pub use crate::webhook::calls::{WebhookCalls, webhook_calls};
pub use crate::webhook::loopback::Loopback;
pub use crate::webhook::retries::{is_transient, send_obeying_retry_after};
pub use crate::webhook_threads::WebhookThreads;

/// The addresses at which a Service can be called, normally those of its ready replicas.
///
/// # Errors
///
/// A message, if the Service cannot be resolved.
pub fn addresses_of(
    services: &dyn Services,
    namespace: &str,
    name: &str,
    port: u16,
) -> Result<Vec<Address>, String> {
    let parse = |text: String| text.parse().map(Address).map_err(|why| format!("{text}: {why}"));
    services.addresses(namespace, name, port)?.into_iter().map(parse).collect()
}

/// Like [`Client::stream`], but sends to the first replica that accepts a connection. Another
/// replica can get the request only if the first has not processed it, or if it is safe to repeat.
///
/// # Errors
///
/// The failure of the request, or of the last connection attempt.
pub async fn stream_to_any(
    client: &Client,
    addresses: &[Address],
    request_for: impl Fn(&Address) -> Request<Bytes>,
) -> Result<Response<Incoming>, Cause> {
    client.stream_to_any(addresses, request_for).await.map_err(|failure| failure.cause)
}

/// Returns a client that shares the connections, but reads responses of up to `bytes_max` bytes.
#[must_use]
pub fn with_response_limit(client: &Client, bytes_max: usize) -> Client {
    let mut client = client.clone();
    client.response_bytes_max = bytes_max;
    client
}
