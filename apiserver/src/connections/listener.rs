//! The accept loop.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use relay::socket::keep_alive;
use settings::config::Bounds;
use system::shutdown::Shutdown;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use super::limiter::ConnectionLimiter;
use super::serve::{RequestHandler, serve};
use super::{ConnectionThreads, ServerTls, limits, plain_http};

/// How long a connection is idle before TCP keep-alive probes begin, as in kube-apiserver.
const KEEP_ALIVE_IDLE: Duration = Duration::from_secs(180);

/// A bound socket with its TLS configuration and limits.
pub(crate) struct TlsListener {
    socket: TcpListener,
    tls: watch::Sender<ServerTls>,
    pub(super) limiter: ConnectionLimiter,
    streams_max: u32,
    workers: ConnectionThreads,
}

/// Replaces the TLS configuration of a running [`TlsListener`].
#[derive(Clone)]
pub(crate) struct TlsReloader(watch::Sender<ServerTls>);

impl TlsReloader {
    /// Uses `tls` for new connections. If the CAs changed, the certificates of open connections are
    /// verified again.
    pub(crate) fn replace(&self, tls: ServerTls) {
        self.0.send_if_modified(|current| !std::mem::replace(current, tls).has_same_cas(current));
    }
}

impl TlsListener {
    /// Binds an address.
    ///
    /// # Errors
    ///
    /// The OS error, such as a port in use.
    pub(crate) fn bind(address: SocketAddr, tls: ServerTls) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        // Lets a restarted server bind while its old connections are in TIME_WAIT.
        socket.set_reuseaddr(true)?;
        keep_alive(&socket, KEEP_ALIVE_IDLE)?;
        socket.bind(address)?;
        Ok(Self {
            socket: socket.listen(limits::BACKLOG)?,
            tls: watch::Sender::new(tls),
            limiter: ConnectionLimiter::from_bounds(Bounds::default()),
            streams_max: Bounds::default().streams_max,
            workers: ConnectionThreads::default(),
        })
    }

    /// Replaces the default connection limits.
    #[must_use]
    pub(crate) fn with_bounds(mut self, bounds: Bounds) -> Self {
        self.limiter = ConnectionLimiter::from_bounds(bounds);
        self.streams_max = bounds.streams_max;
        self
    }

    /// Serves connections on these threads instead of the caller's.
    #[must_use]
    pub(crate) fn with_workers(self, workers: ConnectionThreads) -> Self {
        Self { workers, ..self }
    }

    /// The bound address.
    ///
    /// # Errors
    ///
    /// The OS error.
    pub(crate) fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// A handle for reloading certificates while the server runs.
    #[must_use]
    pub(crate) fn reloader(&self) -> TlsReloader {
        TlsReloader(self.tls.clone())
    }

    /// Accepts connections until shutdown, then drains them.
    pub(crate) async fn run(self, service: impl RequestHandler, shutdown: Shutdown) {
        let connections = TaskTracker::new();
        while let Some(accepted) = shutdown.graceful.run_until_cancelled(self.accept()).await {
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) if has_client_left(&error) => continue,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(limits::ACCEPT_PAUSE).await;
                    continue;
                }
            };

            // Close excess connections at once: waiting for a permit would block later clients that
            // are within their limit.
            let Some(permit) = self.limiter.take(peer.ip()) else {
                tracing::debug!(%peer, "too many connections");
                continue;
            };

            let streams_max = self.streams_max;
            let tls = self.tls.subscribe();
            let service = service.clone();
            let shutdown = shutdown.clone();
            let serving = async move {
                // Register the socket with the worker's runtime.
                let mut stream = match stream.into_std().and_then(TcpStream::from_std) {
                    Ok(stream) => stream,
                    Err(error) => return tracing::warn!(%error, "cannot serve a connection"),
                };
                let deadline = tokio::time::Instant::now() + limits::HANDSHAKE_MAX;
                let rejected = plain_http::reject(&mut stream, deadline);
                if shutdown.graceful.run_until_cancelled(rejected).await == Some(false) {
                    serve(stream, peer, deadline, tls, service, &shutdown, streams_max).await;
                }
                drop(permit);
            };
            connections.spawn_on(serving, &self.workers.choose(connections.len()));
        }

        drop(self.socket);
        connections.close();
        drain(&connections, &shutdown, service.drained()).await;
    }

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = self.socket.accept().await?;
        // Most responses are small and written in one piece, so Nagle's algorithm would only delay
        // them. On macOS this fails if the client has reset the connection, which the first read
        // then shows.
        drop(stream.set_nodelay(true));
        Ok((stream, peer))
    }
}

/// Whether an accept failed only because its client reset the connection, so that the next accept
/// need not wait.
fn has_client_left(error: &io::Error) -> bool {
    match error.kind() {
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset => true,
        // macOS can also accept such a connection without an address, which mio then rejects.
        io::ErrorKind::InvalidInput => error.raw_os_error().is_none(),
        _ => false,
    }
}

/// Waits for connections to close, and aborts those still open [`limits::DRAIN_MAX`] after
/// `drained` completes. An immediate shutdown aborts them at once.
async fn drain(connections: &TaskTracker, shutdown: &Shutdown, drained: impl Future<Output = ()>) {
    let late = async {
        drained.await;
        tokio::time::sleep(limits::DRAIN_MAX).await;
    };
    let ended = async {
        tokio::select! {
            biased;
            () = connections.wait() => true,
            () = late => false,
        }
    };
    if shutdown.immediate.run_until_cancelled(ended).await != Some(true) {
        tracing::info!(connections = connections.len(), "ending connections that are still busy");
        shutdown.immediate.cancel();
        connections.wait().await;
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn only_errors_of_the_server_pause_accepts() {
        assert!(has_client_left(&Errno::CONNABORTED.into()));
        assert!(has_client_left(&io::ErrorKind::InvalidInput.into()));
        for errno in [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::INVAL] {
            assert!(!has_client_left(&errno.into()), "{errno}");
        }
    }
}
