//! Connections: accepted, encrypted, served, and ended in time.
//!
//! [`Listener`] owns the socket and the accept loop, `serve` one connection from its handshake to
//! its end, [`Tls`] what the server shows and whom it trusts. Nothing here knows what a request
//! means: whoever serves gets it with what is known of the other end ([`ConnectionInfo`]).

mod arriving;
mod head_timer;
mod listener;
mod pace;
mod patient;
mod pieces;
mod places;
mod plain_http;
mod serve;
pub mod signals;
#[cfg(test)]
mod tests;
mod tls;
mod workers;

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;

use auth::authenticate::{Holder, PeerCertificate};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::flow_state::LastRequest;
use pace::Pace;

pub use arriving::Arriving;
pub use listener::{Listener, Reloader};
pub(crate) use pieces::in_pieces;
pub use serve::Connection;
pub use tls::{Authorities, Tls, TlsError};
pub use workers::Workers;

/// What limits connections. Nobody can hold more than this.
pub mod limits {
    use std::time::Duration;

    pub use crate::config::connections::{
        CONNECTIONS_MAX, CONNECTIONS_PER_ADDRESS_MAX, STREAMS_MAX,
    };

    /// How long a TLS handshake may take.
    pub const HANDSHAKE_MAX: Duration = Duration::from_secs(10);
    /// How long the head of the first request may take, the wait for it included.
    pub const HEAD_MAX: Duration = Duration::from_secs(32);
    /// The same of later ones in HTTP/1: as long as kube-apiserver keeps connections for nothing. Clients
    /// that keep them for as long find out too late that one has ended.
    pub const IDLE_MAX: Duration = Duration::from_secs(90);
    /// Bytes of the heads of requests that are buffered. kube-apiserver takes 1 MiB; but this is what
    /// every client may hold before it is known, and no client of Kubernetes comes near it.
    pub const HEAD_BYTES_MAX: usize = 256 * 1024;
    /// Bytes of an HTTP/1 request's body that are read although nobody wants them, so that its
    /// connection can be kept: as many as kube-apiserver reads.
    pub const UNREAD_BYTES_MAX: u64 = 256 * 1024;
    /// How long that may take; then the connection ends.
    pub const UNREAD_MAX: Duration = Duration::from_secs(5);
    /// Headers of an HTTP/1 request: whoever acts for a member of many groups sends one for each.
    pub const HEADERS_MAX: usize = 1_000;
    /// Streams that a client reset before the server saw them; more end the connection. Twice
    /// the open streams, so that a client can cancel all it has and then the next ones too.
    pub const RESET_STREAMS_MAX: usize = 2 * STREAMS_MAX as usize;
    /// Bytes of the body of one stream that are buffered. The connection's window has that much
    /// for every stream, or queued requests would starve those that have seats.
    pub const RECEIVE_BYTES_MAX: u32 = 256 * 1024;
    /// Bytes of the answer of one stream that are buffered.
    pub const SEND_BYTES_MAX: usize = 128 * 1024;
    /// How long a client may take nothing of what is written to it.
    pub const WRITE_STALL_MAX: Duration = Duration::from_secs(60);
    /// How long a client may take nothing of one answer, as HTTP/2 lets it.
    pub const ANSWER_STALL_MAX: Duration = Duration::from_secs(60);
    /// How often a silent HTTP/2 connection is asked whether it is still there.
    pub const PING_INTERVAL: Duration = Duration::from_secs(30);
    /// How long the answer may take.
    pub const PING_TIMEOUT: Duration = Duration::from_secs(15);
    /// How long connections may go on when the server stops and all requests were answered.
    pub const DRAIN_MAX: Duration = Duration::from_secs(1);
    /// How many connections may wait to be accepted, if the system allows so many. One more is not
    /// answered, and tries again only after a second.
    pub const BACKLOG: u32 = 4096;
    /// How long the server accepts nothing after it could not, for want of file descriptors.
    pub const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
}

/// How the server is told to stop. Clones are told together.
#[derive(Debug, Clone, Default)]
pub struct Shutdown {
    /// The server was told to end, and serves as ever.
    pub initiated: CancellationToken,
    /// No new requests are taken.
    pub refusing: CancellationToken,
    /// No new connections; requests that run may end, for [`limits::DRAIN_MAX`].
    pub graceful: CancellationToken,
    /// Everything ends at once.
    pub immediate: CancellationToken,
}

/// What is known of the other end.
#[derive(Debug)]
pub struct ConnectionInfo {
    /// The other end's address.
    pub peer: SocketAddr,
    /// The certificate it showed, if any.
    pub certificate: Option<ClientCertificate>,
    /// What flow control remembers of it.
    pub last_request: LastRequest,
    closing: CancellationToken,
    pace: Pace,
    next: Mutex<Option<Next>>,
}

/// What goes on with a connection on which HTTP has ended.
struct Next(Pin<Box<dyn Future<Output = ()> + Send>>);

impl fmt::Debug for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Next")
    }
}

/// A certificate that a client showed and whose key it holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientCertificate {
    /// What it says.
    pub holder: Holder,
    /// Whether the client CA signed it, for clients, and it was valid at the handshake.
    pub verified: bool,
    /// Whether the front proxies' CA did, in the same way.
    pub front_proxy: bool,
    /// The last second at which its whole chain is valid, the CA included.
    not_after_unix_seconds: i64,
}

impl ClientCertificate {
    /// What it is worth at a time: connections outlast certificates.
    #[must_use]
    pub fn at(&self, now_unix_seconds: i64) -> PeerCertificate<'_> {
        let holds = now_unix_seconds <= self.not_after_unix_seconds;
        PeerCertificate {
            holder: &self.holder,
            is_client: self.verified && holds,
            is_front_proxy: self.front_proxy && holds,
        }
    }
}

impl ConnectionInfo {
    /// A connection from an address.
    #[must_use]
    pub fn new(peer: SocketAddr, certificate: Option<ClientCertificate>) -> Self {
        Self {
            peer,
            certificate,
            last_request: LastRequest::default(),
            closing: CancellationToken::new(),
            pace: Pace::default(),
            next: Mutex::default(),
        }
    }

    /// A client inside the process, which is trusted to be the holder of a certificate.
    pub(crate) fn in_process(holder: Holder) -> Self {
        let certificate = ClientCertificate {
            holder,
            verified: true,
            front_proxy: false,
            not_after_unix_seconds: i64::MAX,
        };
        Self::new((Ipv4Addr::LOCALHOST, 0).into(), Some(certificate))
    }

    /// Asks for the connection to end once its running requests are answered: `GOAWAY` in HTTP/2,
    /// `Connection: close` in HTTP/1.
    pub fn close(&self) {
        self.closing.cancel();
    }

    /// Says what goes on once the running request was answered with another protocol than HTTP.
    /// It keeps the connection's place, and ends with everything else when the server stops.
    pub fn continue_with(&self, next: impl Future<Output = ()> + Send + 'static) {
        *self.next.lock() = Some(Next(Box::pin(next)));
    }

    /// What [`Self::continue_with`] said; nothing for a connection that only speaks HTTP.
    async fn go_on(&self) {
        let next = self.next.lock().take();
        if let Some(Next(next)) = next {
            next.await;
        }
    }
}
