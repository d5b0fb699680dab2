//! Connection pools. A connection is reused only while the client certificate and the protocol stay
//! the same.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Request, Response};
use http_body_util::Full;
use hyper_util::client::legacy::{self, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use parking_lot::Mutex;
use rustls::sign::CertifiedKey;

use super::IDLE_MAX;
use super::connect::{Connector, Dialer};
use super::destination::Destination;
use super::fallback::ProtocolChoice;
use crate::webhook_threads::is_webhook_thread;

/// How many unused connections to one host a pool keeps, and how many unused pools are kept.
const IDLE_CONNECTIONS_MAX: usize = 25;
/// Go's limit for the headers of an HTTP/2 response.
const HEADER_BYTES_MAX: u32 = 10 << 20;
/// How much of an HTTP/2 response is buffered for a slow reader.
const STREAM_WINDOW: u32 = 256 << 10;
/// h2 counts up to 256 bytes for each small unread frame, and closes the connection when they add
/// up to half of this window. It is this large so that the stream's window always fills first.
const CONNECTION_WINDOW: u32 = 2 * 256 * STREAM_WINDOW;
/// As in client-go, an HTTP/2 connection is pinged after this much silence.
const PING_AFTER: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(15);

/// A client's connection pools. If HTTP/2 is offered, each request borrows a pool of its own, so
/// that a connection carries only one call at a time.
///
/// Multiplexing is avoided for two reasons. At the server's stream limit Go opens another
/// connection, but hyper makes calls wait until they time out. And a shared connection that is dead
/// would stay in use after the calls on it have failed.
pub(super) struct Pools {
    pub(super) connector: Connector,
    unused: Mutex<Vec<Pool>>,
}

impl Pools {
    pub(super) fn new(connector: Connector) -> Self {
        Self { connector, unused: Mutex::default() }
    }

    pub(super) fn take(&self, destination: &Destination) -> Pool {
        let mut unused = self.unused.lock();
        let found = unused.iter().rposition(|pool| pool.is_usable_for(destination));
        let found = found.map(|at| unused.remove(at));
        let pool = found.unwrap_or_else(|| Pool::new(self.connector.clone(), destination.clone()));
        if !self.connector.offers_http2() {
            store_unused(&mut unused, pool.clone());
        }
        pool
    }

    /// If HTTP/2 is offered, attaches a [`Loan`] to the response. Dropping the loan returns the
    /// pool.
    pub(super) fn put_back_after<B>(self: &Arc<Self>, pool: Pool, response: &mut Response<B>) {
        if self.connector.offers_http2() {
            response.extensions_mut().insert(Arc::new(Loan(Arc::clone(self), pool)));
        }
    }
}

fn store_unused(unused: &mut Vec<Pool>, pool: Pool) {
    if unused.len() == IDLE_CONNECTIONS_MAX {
        unused.remove(0);
    }
    unused.push(pool);
}

/// A response extension, stored in an `Arc`. Hold it while reading the body, so that no other
/// request uses the connection meanwhile.
pub struct Loan(Arc<Pools>, Pool);

impl Drop for Loan {
    fn drop(&mut self) {
        store_unused(&mut self.0.unused.lock(), self.1.clone());
    }
}

/// The connections to one destination. Clones share them.
#[derive(Clone)]
pub(super) struct Pool(Arc<PoolState>);

struct PoolState {
    connector: Connector,
    destination: Destination,
    is_on_webhook_threads: bool,
    connections: Mutex<Connections>,
}

struct Connections {
    client: legacy::Client<Dialer, Full<Bytes>>,
    /// The client certificate that these connections presented.
    certificate: Option<Arc<CertifiedKey>>,
    avoids_http2: bool,
}

impl Pool {
    fn new(connector: Connector, destination: Destination) -> Self {
        let connections = Connections::new(&connector, &destination, None, false);
        Self(Arc::new(PoolState {
            connector,
            destination,
            is_on_webhook_threads: is_webhook_thread(),
            connections: Mutex::new(connections),
        }))
    }

    /// A connection stays on the runtime that opened it. If webhook calls and proxied requests
    /// shared connections to an aggregated server, each would wait for the other's threads.
    fn is_usable_for(&self, destination: &Destination) -> bool {
        self.0.destination == *destination && self.0.is_on_webhook_threads == is_webhook_thread()
    }

    pub(super) fn request(
        &self,
        mut request: Request<Bytes>,
        protocol: ProtocolChoice,
    ) -> ResponseFuture {
        let PoolState { connector, destination, connections, .. } = &*self.0;
        // Set `Host` by hand, because hyper would leave out port 443. Do so only for HTTP/1.1,
        // because some HTTP/2 servers reject a `Host` beside `:authority`.
        if *destination != Destination::Url && !connector.offers_http2() {
            let host = request.uri().authority().map(|it| it.as_str().as_bytes());
            let host = host.and_then(|host| HeaderValue::from_bytes(host).ok());
            request.headers_mut().extend(host.map(|host| (HOST, host)));
        }

        let mut connections = connections.lock();
        let current = connector.tls.client_auth_cert_resolver.resolve(&[], &[]);
        let avoids_http2 = protocol != ProtocolChoice::Negotiated;
        // Reconnect if the protocol or the certificate has changed. A busy connection never reaches
        // the idle timeout, so it would keep using an expired certificate.
        if current.as_ref().map(|it| &it.cert)
            != connections.certificate.as_ref().map(|it| &it.cert)
            || connections.avoids_http2 != avoids_http2
            || protocol == ProtocolChoice::Http1OnNewConnection
        {
            *connections = Connections::new(connector, destination, current, avoids_http2);
        }

        connections.client.request(request.map(Full::new))
    }
}

impl Connections {
    fn new(
        connector: &Connector,
        destination: &Destination,
        certificate: Option<Arc<CertifiedKey>>,
        avoids_http2: bool,
    ) -> Self {
        let client = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_MAX)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .http1_title_case_headers(true)
            .http1_allow_obsolete_multiline_headers_in_responses(true)
            .http2_max_header_list_size(HEADER_BYTES_MAX)
            .http2_initial_stream_window_size(STREAM_WINDOW)
            .http2_initial_connection_window_size(CONNECTION_WINDOW)
            .timer(TokioTimer::new())
            .http2_keep_alive_interval(PING_AFTER)
            .http2_keep_alive_timeout(PING_TIMEOUT)
            .http2_keep_alive_while_idle(true)
            .build(connector.dialer(destination, avoids_http2));
        Self { client, certificate, avoids_http2 }
    }
}
