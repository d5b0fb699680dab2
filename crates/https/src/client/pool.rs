//! Open connections, which are reused only while the client certificate stays the same.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use hyper_util::client::legacy::{self, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use parking_lot::Mutex;
use rustls::sign::CertifiedKey;

use super::IDLE_MAX;
use super::connect::{Connector, Dialer};

/// How many unused connections to one host are kept.
const IDLE_CONNECTIONS_MAX: usize = 25;
/// Go's limit for the headers of an HTTP/2 response.
const HEADER_BYTES_MAX: u32 = 10 << 20;
/// As in client-go, an HTTP/2 connection is pinged after this much silence.
const PING_AFTER: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(15);

/// Lends each request a pool of its own, so that an HTTP/2 connection has one call at a time.
///
/// At the server's limit of streams, Go opens another connection, but hyper lets calls wait until
/// they time out. A shared connection that is dead would also outlive the calls that it fails.
pub(super) struct Pools {
    connector: Connector,
    unused: Mutex<Vec<Pool>>,
}

impl Pools {
    pub(super) fn new(connector: Connector) -> Self {
        Self { connector, unused: Mutex::default() }
    }

    pub(super) fn take(&self) -> Pool {
        self.unused.lock().pop().unwrap_or_else(|| Pool::new(self.connector.clone()))
    }

    /// Keeps a pool whose request got a response.
    pub(super) fn put_back(&self, pool: Pool) {
        let mut unused = self.unused.lock();
        if unused.len() < IDLE_CONNECTIONS_MAX {
            unused.push(pool);
        }
    }
}

/// Clones share their connections.
#[derive(Clone)]
pub(super) struct Pool(Arc<(Connector, Mutex<Connections>)>);

struct Connections {
    client: legacy::Client<Dialer, Full<Bytes>>,
    /// The client certificate that they have shown.
    certificate: Option<Arc<CertifiedKey>>,
}

impl Pool {
    pub(super) fn new(connector: Connector) -> Self {
        let connections = Connections::new(&connector, None);
        Self(Arc::new((connector, Mutex::new(connections))))
    }

    pub(super) fn request(&self, request: Request<Bytes>) -> ResponseFuture {
        let (connector, connections) = &*self.0;
        let mut connections = connections.lock();
        let current = connector.identity.resolve(&[], &[]);
        // A busy connection never idles out, and would go on with a certificate that has expired.
        if current.as_ref().map(|it| &it.cert)
            != connections.certificate.as_ref().map(|it| &it.cert)
        {
            *connections = Connections::new(connector, current);
        }
        connections.client.request(request.map(Full::new))
    }
}

impl Connections {
    fn new(connector: &Connector, certificate: Option<Arc<CertifiedKey>>) -> Self {
        let client = legacy::Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_MAX)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .http1_title_case_headers(true)
            .http2_max_header_list_size(HEADER_BYTES_MAX)
            .timer(TokioTimer::new())
            .http2_keep_alive_interval(PING_AFTER)
            .http2_keep_alive_timeout(PING_TIMEOUT)
            .http2_keep_alive_while_idle(true)
            .build(connector.dialer.clone());
        Self { client, certificate }
    }
}
