//! Connections: accepting, TLS, HTTP and timeouts.
//!
//! [`TlsListener`] owns the socket and the accept loop, `serve` runs one connection, and
//! [`ServerTls`] holds the serving certificate and client CAs. Requests are not interpreted here:
//! the handler gets each with its [`ConnectionInfo`].

mod chunks;
pub(crate) mod classified_headers;
mod client_chain;
mod corked;
mod detached_watch;
mod limiter;
mod lingering;
mod listener;
mod plain_http;
mod protocols;
mod rejected_head;
mod request_body;
mod respond;
pub(crate) mod secure_serving;
mod serve;
mod stall_timeout;
pub(crate) mod tally;
#[cfg(test)]
mod tests;
mod tls;
mod unread_watch;
mod workers;
mod write_timeout;

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;

use auth::User;
use auth::authenticate::Holder;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use stall_timeout::StallTimeout;
use write_timeout::WriteTimeoutWaiver;

pub(crate) use chunks::{BYTES_IN_A_ROW_MAX, in_chunks};
pub(crate) use client_chain::ClientCertificate;
pub(crate) use listener::{TlsListener, TlsReloader};
pub(crate) use request_body::IncomingBody;
pub(crate) use respond::AbortResponse;
pub(crate) use serve::RequestHandler;
pub(crate) use serve::when_woken;
pub(crate) use stall_timeout::LargeBody;
pub(crate) use tls::{ClientAuthorities, ServerTls, TlsError};
pub(crate) use unread_watch::WatchBody;
pub(crate) use workers::{ConnectionThreads, SPARE_THREAD_IDLE_MAX};

/// Limits and timeouts of connections.
pub(crate) mod limits {
    use std::time::Duration;

    use settings::config::STREAMS_MAX;

    /// How long a TLS handshake may take.
    pub(crate) const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
    /// How long a new connection may take to send the complete headers of its first request.
    pub(crate) const HEAD_MAX: Duration = Duration::from_secs(32);
    /// The timeout for the headers of later HTTP/1 requests, which is kube-apiserver's idle
    /// timeout.
    pub(crate) const IDLE_MAX: Duration = Duration::from_secs(90);
    /// The buffer limit for request headers. It is below kube-apiserver's 1 MiB, because any
    /// unauthenticated client can make the server buffer this much. No Kubernetes client comes near
    /// it.
    pub(crate) const HEAD_BYTES_MAX: usize = 256 * 1024;
    /// The maximum number of bytes of an unread HTTP/1 request body that the server drains in order
    /// to reuse the connection. kube-apiserver has the same limit.
    pub(crate) const UNREAD_BYTES_MAX: u64 = 256 * 1024;
    /// The timeout for draining an unread HTTP/1 body, after which the connection is closed. It is
    /// also the longest wait for each frame of an HTTP/2 body that is being discarded.
    pub(crate) const UNREAD_MAX: Duration = Duration::from_secs(5);
    /// The most headers in an HTTP/1 request. It is high because impersonation sends a header per
    /// group.
    pub(crate) const HEADERS_MAX: usize = 1_000;
    /// How many streams a client may reset before the server has accepted them. Exceeding this
    /// closes the connection. It is twice the default stream limit, so that a client can cancel
    /// that many concurrent requests twice in a row. If the configured stream limit is higher than
    /// this value, the stream limit is used instead.
    pub(crate) const RESET_STREAMS_MAX: usize = 2 * STREAMS_MAX as usize;
    /// How many request body bytes are buffered per HTTP/2 stream. The connection's window allows
    /// this much for every stream. Otherwise requests queued by APF could use it up and starve
    /// running requests.
    pub(crate) const RECEIVE_BYTES_MAX: u32 = 256 * 1024;
    /// How many response bytes are buffered per HTTP/2 stream.
    pub(crate) const SEND_BYTES_MAX: usize = 128 * 1024;
    /// The write timeout: how long a client may go without reading.
    pub(crate) const WRITE_STALL_MAX: Duration = Duration::from_secs(60);
    /// The stalled-stream timeout: how long a client may go without reading one HTTP/2 response.
    pub(crate) const ANSWER_STALL_MAX: Duration = Duration::from_secs(60);
    /// How often an idle HTTP/2 connection is pinged.
    pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(30);
    /// The timeout for a ping's acknowledgement.
    pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(15);
    /// How long connections may stay open once shutdown has stopped waiting for running requests.
    pub(crate) const DRAIN_MAX: Duration = Duration::from_secs(1);
    /// The listen backlog, unless the OS has a lower limit. When it is full, connection attempts
    /// are dropped, and clients retry only after a second.
    pub(crate) const BACKLOG: u32 = 4096;
    /// The pause after a failed accept, such as when file descriptors run out.
    pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
}

/// Information about a connection and its client.
#[derive(Debug)]
pub(crate) struct ConnectionInfo {
    /// The client's address.
    pub peer: SocketAddr,
    /// The client's certificate, if it presented one.
    pub certificate: Option<ClientCertificate>,
    /// The user for requests that the server sends to itself, which carry no credentials. `None` on
    /// all other connections.
    pub(crate) own_user: Option<Arc<User>>,
    /// Whether this is the in-process connection over which the server applies manifests.
    pub(crate) is_loader: bool,
    pub(crate) write_timeout_waiver: WriteTimeoutWaiver,
    closing: CancellationToken,
    stall_timeout: StallTimeout,
    next: Mutex<Option<UpgradeTask>>,
    /// Counts the in-flight requests that began while the client certificate was valid. Each such
    /// request holds a clone of this `Arc` until its response is ready or, if the response is
    /// streamed, until the stream ends.
    certified_requests: Arc<()>,
}

/// The task that takes over an upgraded connection.
struct UpgradeTask(Pin<Box<dyn Future<Output = ()> + Send>>);

impl fmt::Debug for UpgradeTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UpgradeTask")
    }
}

impl ConnectionInfo {
    /// Describes a new connection from `peer`.
    #[must_use]
    pub(crate) fn new(peer: SocketAddr, certificate: Option<ClientCertificate>) -> Self {
        Self {
            peer,
            certificate,
            own_user: None,
            is_loader: false,
            write_timeout_waiver: WriteTimeoutWaiver::default(),
            closing: CancellationToken::new(),
            stall_timeout: StallTimeout::default(),
            next: Mutex::default(),
            certified_requests: Arc::default(),
        }
    }

    /// Creates the in-process connection for the manifest loader. Its requests are authenticated as
    /// if it had presented a verified certificate for `holder`.
    pub(crate) fn for_manifest_loader(holder: Holder) -> Self {
        let certificate = ClientCertificate::new(holder, [Some(i64::MAX), None]);
        Self { is_loader: true, ..Self::new((Ipv4Addr::LOCALHOST, 0).into(), Some(certificate)) }
    }

    /// The connection for requests that the server sends to itself.
    pub(crate) fn of_server(user: Arc<User>) -> Self {
        Self { own_user: Some(user), ..Self::new((Ipv4Addr::LOCALHOST, 0).into(), None) }
    }

    /// Closes the connection once its in-flight requests complete: `GOAWAY` in HTTP/2, `Connection:
    /// close` in HTTP/1.
    pub(crate) fn close(&self) {
        self.closing.cancel();
    }

    /// Sets the task to run after a protocol upgrade. It keeps the connection's permit, and is
    /// cancelled when the server stops.
    pub(crate) fn continue_with(&self, next: impl Future<Output = ()> + Send + 'static) {
        *self.next.lock() = Some(UpgradeTask(Box::pin(next)));
    }

    /// Returns a guard that marks the client certificate as in use by a request, or `None` if there
    /// is no valid certificate.
    fn certificate_use_guard(&self) -> Option<Arc<()>> {
        self.certificate.as_ref()?.earliest_expiry().map(|_| Arc::clone(&self.certified_requests))
    }

    fn is_certificate_in_use(&self) -> bool {
        Arc::strong_count(&self.certified_requests) > 1 || self.next.lock().is_some()
    }

    /// Runs the task set by [`Self::continue_with`], if any.
    async fn run_upgraded(&self) {
        let _certified = self.certificate_use_guard();
        let next = self.next.lock().take();
        if let Some(UpgradeTask(next)) = next {
            next.await;
        }
    }
}
