//! Serves HTTP/1 or HTTP/2 on a connection, using hyper. Connection errors are not logged, because
//! they concern only the client.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;

use axum::body::BodyDataStream;
use futures_util::FutureExt as _;
use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite};
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use super::corked::cork;
use super::detached_watch::DetachableStream;
use super::rejected_head::ExplainRejectedHead;
use super::respond::{ConnectionResponder, hyper_service};
use super::{ConnectionInfo, RequestHandler, limits, when_woken};

/// The largest flow control window of HTTP/2.
const WINDOW_MAX: u32 = (1 << 31) - 1;

/// How many stream resets a client may cause with protocol errors before its connection is closed.
const STREAM_ERRORS_MAX: usize = 1024;

/// Serves requests until the connection ends or is upgraded.
pub(super) async fn serve_http_1<IO>(
    stream: IO,
    responder: &Arc<ConnectionResponder<impl RequestHandler>>,
    stop: &CancellationToken,
) where
    IO: AsyncBufRead + AsyncWrite + Unpin + Send + 'static,
{
    let mut stream = DetachableStream::new(stream, responder.handover.clone());
    loop {
        let Some((detached, events)) =
            Box::pin(serve_until_idle_watch(stream, responder, stop)).await
        else {
            return;
        };
        stream = detached;
        if stream.send(events).await.is_err() {
            return;
        }
    }
}

/// Lets hyper serve HTTP/1 requests until a watch goes idle, and then returns the stream and the
/// watch's remaining events. Returns `None` if the connection ends or is upgraded first.
async fn serve_until_idle_watch<IO>(
    stream: DetachableStream<IO>,
    responder: &Arc<ConnectionResponder<impl RequestHandler>>,
    stop: &CancellationToken,
) -> Option<(DetachableStream<IO>, BodyDataStream)>
where
    IO: AsyncBufRead + AsyncWrite + Unpin + Send + 'static,
{
    let stream = TokioIo::new(ExplainRejectedHead::new(stream));
    let mut serving = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits::IDLE_MAX)
        .max_buf_size(limits::HEAD_BYTES_MAX)
        .max_headers(limits::HEADERS_MAX)
        .serve_connection(stream, hyper_service(Arc::clone(responder)))
        .with_upgrades();

    let mut closing = pin!(until_closing(&responder.connection, stop).fuse());
    let events = poll_fn(|context| {
        // Check for a close request before polling the connection, so that a response that is about
        // to be sent gets `Connection: close`.
        if closing.poll_unpin(context).is_ready() {
            Pin::new(&mut serving).graceful_shutdown();
        }
        if let Poll::Ready(ended) = serving.poll_unpin(context) {
            return Poll::Ready(ended.map(|()| None));
        }
        responder.handover.take().map_or(Poll::Pending, |events| Poll::Ready(Ok(Some(events))))
    })
    .await
    .ok()?;

    let parts = serving.into_parts()?;
    let mut stream = parts.io.into_inner().into_inner();
    let Some(events) = events else {
        responder.lingering.discard_rest(stream).await;
        return None;
    };
    stream.unread(&parts.read_buf);
    Some((stream, events))
}

/// Serves requests until the connection ends.
pub(super) async fn serve_http_2<IO>(
    stream: Box<TlsStream<IO>>,
    responder: &Arc<ConnectionResponder<impl RequestHandler>>,
    stop: &CancellationToken,
    streams_max: u32,
) where
    IO: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (stream, cork) = cork(stream);
    let service = hyper_service(Arc::clone(responder));
    let mut serving =
        pin!(http_2_builder(streams_max).serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        biased;
        () = until_closing(&responder.connection, stop) => serving.as_mut().graceful_shutdown(),
        () = cork.drive(serving.as_mut()) => return,
    }
    cork.drive(serving).await;
}

fn http_2_builder(streams_max: u32) -> http2::Builder<TokioExecutor> {
    let stream_window = limits::RECEIVE_BYTES_MAX.min(WINDOW_MAX / streams_max.max(1)).max(1);
    let connection_window = stream_window.saturating_mul(streams_max).min(WINDOW_MAX);
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .max_concurrent_streams(streams_max)
        .initial_stream_window_size(stream_window)
        .initial_connection_window_size(connection_window)
        .max_pending_accept_reset_streams(limits::RESET_STREAMS_MAX.max(streams_max as usize))
        .max_local_error_reset_streams(STREAM_ERRORS_MAX)
        .max_send_buf_size(limits::SEND_BYTES_MAX)
        .max_header_list_size(u32::try_from(limits::HEAD_BYTES_MAX).unwrap_or(u32::MAX))
        .keep_alive_interval(limits::PING_INTERVAL)
        .keep_alive_timeout(limits::PING_TIMEOUT);
    builder
}

/// Completes when the connection should stop accepting requests.
async fn until_closing(connection: &ConnectionInfo, stop: &CancellationToken) {
    when_woken(stop.run_until_cancelled(connection.closing.cancelled())).await;
}
