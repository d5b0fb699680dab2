//! Batches the frames of an HTTP/2 connection into fewer socket writes, like `TCP_CORK`.
//!
//! h2 flushes after each DATA frame, which by default is at most 16 KiB. This module encrypts each
//! frame immediately, but sends the data only when the connection is idle or rustls' buffer is
//! full.

use std::future::poll_fn;
use std::io::{self, IoSlice, Write as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::server::TlsStream;

/// A TLS stream that ignores flushes. Its [`CorkFlusher`] sends the buffered data later.
pub(super) struct CorkedStream<IO>(Arc<Mutex<Box<TlsStream<IO>>>>);

/// Flushes the data that a [`CorkedStream`] has buffered. Both belong to one task, so their lock is
/// never contended.
pub(super) struct CorkFlusher<IO>(Arc<Mutex<Box<TlsStream<IO>>>>);

pub(super) fn cork<IO>(stream: Box<TlsStream<IO>>) -> (CorkedStream<IO>, CorkFlusher<IO>) {
    let stream = Arc::new(Mutex::new(stream));
    (CorkedStream(Arc::clone(&stream)), CorkFlusher(stream))
}

impl<IO: AsyncRead + AsyncWrite + Unpin> CorkFlusher<IO> {
    /// Polls a connection and sends what it wrote, until it ends or the socket fails. Cancel-safe.
    pub(super) async fn drive(&self, mut connection: Pin<&mut impl Future>) {
        poll_fn(|context| {
            let ended = connection.as_mut().poll(context).map(drop);
            match Pin::new(&mut *self.0.lock()).poll_flush(context) {
                Poll::Ready(Err(_)) => Poll::Ready(()),
                _ => ended,
            }
        })
        .await;
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncRead for CorkedStream<IO> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.lock()).poll_read(context, buffer)
    }
}

impl<IO: AsyncRead + AsyncWrite + Unpin> AsyncWrite for CorkedStream<IO> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let stream = &mut *self.0.lock();
        match stream.get_mut().1.writer().write_vectored(slices)? {
            0 => ready!(Pin::new(&mut *stream).poll_flush(context))?,
            written => return Poll::Ready(Ok(written)),
        }
        Poll::Ready(stream.get_mut().1.writer().write_vectored(slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.lock()).poll_shutdown(context)
    }
}
