//! The accept loop.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_util::task::TaskTracker;

use super::places::Places;
use super::serve::{Connection, serve};
use super::{Shutdown, Tls, Workers, limits, plain_http};
use crate::config::Bounds;

/// A bound socket and what it serves with.
pub struct Listener {
    socket: TcpListener,
    tls: Arc<ArcSwap<Tls>>,
    pub(super) places: Places,
    streams_max: u32,
    workers: Workers,
}

/// Changes what a [`Listener`] serves with.
#[derive(Clone)]
pub struct Reloader(Arc<ArcSwap<Tls>>);

impl Reloader {
    /// Serves connections that are accepted from now on with other certificates.
    pub fn replace(&self, tls: Tls) {
        self.0.store(Arc::new(tls));
    }
}

impl Listener {
    /// Binds an address.
    ///
    /// # Errors
    ///
    /// That of the operating system, such as a port that is taken.
    pub fn bind(address: SocketAddr, tls: Tls) -> io::Result<Self> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        // A server that starts again need not wait until its old connections are forgotten.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(Self {
            socket: socket.listen(limits::BACKLOG)?,
            tls: Arc::new(ArcSwap::from_pointee(tls)),
            places: Places::of(Bounds::default()),
            streams_max: Bounds::default().streams_max,
            workers: Workers::default(),
        })
    }

    /// Within these bounds instead of the usual ones.
    #[must_use]
    pub fn with_bounds(mut self, bounds: Bounds) -> Self {
        self.places = Places::of(bounds);
        self.streams_max = bounds.streams_max;
        self
    }

    /// Serves connections on these threads instead of the caller's.
    #[must_use]
    pub fn with_workers(self, workers: Workers) -> Self {
        Self { workers, ..self }
    }

    /// The bound address.
    ///
    /// # Errors
    ///
    /// That of the operating system.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// What changes the certificates while the server runs.
    #[must_use]
    pub fn reloader(&self) -> Reloader {
        Reloader(Arc::clone(&self.tls))
    }

    /// Accepts connections until told to stop; then lets them end, for a moment.
    pub async fn run(self, service: impl Connection, shutdown: Shutdown) {
        let connections = TaskTracker::new();
        while let Some(accepted) = shutdown.graceful.run_until_cancelled(self.accept()).await {
            let (stream, peer) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(limits::ACCEPT_PAUSE).await;
                    continue;
                }
            };
            // Whoever is one too many hears so at once: to leave him waiting would keep those
            // waiting who come after him, and for whom there may be a place.
            let Some(place) = self.places.take(peer.ip()) else {
                tracing::debug!(%peer, "too many connections");
                continue;
            };
            let streams_max = self.streams_max;
            let (tls, service, shutdown) =
                (self.tls.load_full(), service.clone(), shutdown.clone());
            let serving = async move {
                // From here on its own thread waits for it.
                let mut stream = match stream.into_std().and_then(TcpStream::from_std) {
                    Ok(stream) => stream,
                    Err(error) => return tracing::warn!(%error, "cannot serve a connection"),
                };
                let deadline = tokio::time::Instant::now() + limits::HANDSHAKE_MAX;
                let answered = plain_http::answered(&mut stream, deadline);
                if shutdown.graceful.run_until_cancelled(answered).await == Some(false) {
                    serve(stream, peer, deadline, &tls, service, &shutdown, streams_max).await;
                }
                drop(place);
            };
            connections.spawn_on(serving, &self.workers.least_busy());
        }
        drop(self.socket);
        connections.close();
        drain(&connections, &shutdown, service.drained()).await;
    }

    async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = self.socket.accept().await?;
        // Answers are small and written at once; waiting for more only delays them.
        stream.set_nodelay(true)?;
        Ok((stream, peer))
    }
}

/// Waits for connections to end, and ends those that do not a moment after what they asked for was
/// answered.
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
