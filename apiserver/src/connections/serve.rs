//! Serves one connection, from the TLS handshake until it closes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http::{Request, Response};
use relay::socket::ReadAhead;
use system::shutdown::Shutdown;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite};
use tokio::sync::watch;
use tokio::time::Instant;

use super::client_chain::ClientChain;
use super::respond::ConnectionResponder;
use super::write_timeout::{WriteTimeout, WriteTimeoutWaiver};
use super::{ConnectionInfo, IncomingBody, ServerTls, limits, protocols};

/// The request handler of a connection.
pub(crate) trait RequestHandler: Clone + Send + Sync + 'static {
    /// Serves one request.
    fn serve(
        &self,
        request: Request<IncomingBody>,
        connection: Arc<ConnectionInfo>,
    ) -> impl Future<Output = Response<Body>> + Send;

    /// Called when a TLS handshake fails.
    fn handshake_failed(&self) {}

    /// Waits for in-flight requests during shutdown. It may give up before all have completed.
    fn drained(&self) -> impl Future<Output = ()> + Send {
        std::future::ready(())
    }
}

/// Serves a connection until it ends.
///
/// A future always takes the memory of its largest state, so large sub-futures are boxed to keep
/// idle connections small.
pub(super) async fn serve<IO>(
    stream: IO,
    peer: SocketAddr,
    handshake_deadline: Instant,
    mut tls: watch::Receiver<ServerTls>,
    service: impl RequestHandler,
    shutdown: &Shutdown,
    streams_max: u32,
) where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let waiver = WriteTimeoutWaiver::default();
    let handshake = async {
        let stream = ReadAhead::new(WriteTimeout::new(stream, waiver.clone()));
        let accepting = tls.borrow().clone().accept(stream);
        let stream = Box::new(accepting.await?);
        let current = tls.borrow_and_update().clone();
        let sent = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let chain = ClientChain::verify(current, sent).await.map(Box::new);
        std::io::Result::Ok((stream, chain))
    };
    let handshake = Box::pin(tokio::time::timeout_at(handshake_deadline, handshake));
    let (mut stream, chain) = match shutdown.graceful.run_until_cancelled(handshake).await {
        Some(Ok(Ok(both))) => both,
        Some(Ok(Err(error))) => {
            service.handshake_failed();
            return tracing::debug!(%peer, %error, "TLS handshake failed");
        }
        Some(Err(_)) => {
            service.handshake_failed();
            return tracing::debug!(%peer, "TLS handshake took too long");
        }
        None => return,
    };

    let certificate = chain.as_ref().map(|chain| chain.certificate.clone());
    let connection = Arc::new(ConnectionInfo {
        write_timeout_waiver: waiver,
        ..ConnectionInfo::new(peer, certificate)
    });
    let responder = Arc::new(ConnectionResponder::new(service, Arc::clone(&connection)));

    let serving = async {
        // Wait for the first bytes here. Inside hyper, an HTTP/2 client that sends nothing would
        // delay shutdown.
        if !matches!(shutdown.graceful.run_until_cancelled(stream.fill_buf()).await, Some(Ok(_))) {
            return;
        }
        if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
            Box::pin(protocols::serve_http_2(stream, &responder, &shutdown.graceful, streams_max))
                .await;
        } else {
            protocols::serve_http_1(stream, &responder, &shutdown.graceful).await;
        }
        connection.run_upgraded().await;
    };

    let stop = when_woken(async {
        tokio::select! {
            () = shutdown.immediate.cancelled() => {}
            () = first_request_timeout(&responder.has_request) => {}
            () = connection.stall_timeout.expired() => {}
        }
    });
    tokio::select! {
        biased;
        // This branch is polled first, so that no request is authenticated against outdated CAs.
        () = when_woken(until_certificate_revoked(chain, tls, &connection)) => {
            tracing::info!(%peer, "closing a connection whose client certificate is no longer valid");
        }
        () = serving => {}
        () = stop => {}
    }
}

/// Completes when the certificate becomes invalid during a request, so that a watch does not
/// outlive its identity. An idle connection stays open, and its next request gets 401.
async fn until_certificate_revoked(
    chain: Option<Box<ClientChain>>,
    mut tls: watch::Receiver<ServerTls>,
    connection: &ConnectionInfo,
) {
    let Some(mut chain) = chain else { return std::future::pending().await };
    loop {
        Box::pin(chain.until_distrusted(&mut tls)).await;
        if connection.is_certificate_in_use() {
            return;
        }
    }
}

/// Wraps a future so that it is polled only after its own waker has fired. A connection's task
/// wakes for every request. Polling the future each time would take locks that all connections
/// share.
pub(crate) fn when_woken<F: Future>(future: F) -> impl Future<Output = F::Output> {
    // Without the box, `FuturesUnordered` would allocate room for the future twice.
    let mut only = FuturesUnordered::from_iter([Box::pin(future)]);
    async move {
        match only.next().await {
            Some(output) => output,
            None => std::future::pending().await,
        }
    }
}

/// Completes if no request arrives within [`limits::HEAD_MAX`]. hyper cannot enforce this: on
/// HTTP/1 it uses the same header timeout for the first request as for later ones, and on HTTP/2 it
/// has no timeout for the preface or the first request.
async fn first_request_timeout(has_request: &AtomicBool) {
    tokio::time::sleep(limits::HEAD_MAX).await;
    if has_request.load(Ordering::Relaxed) {
        std::future::pending::<()>().await;
    }
}
