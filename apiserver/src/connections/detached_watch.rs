//! Sends the events of an HTTP/1.1 watch without using hyper. This saves memory: hyper's buffers
//! cannot be shrunk, and would make up a third of an idle watch's memory.
//!
//! hyper sends the response until the watch first has to wait for an event. Once that output is
//! flushed, the hyper connection is dropped, and this module writes the remaining chunks. After the
//! watch ends, a new hyper connection serves the next request on the same socket.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::{Body, BodyDataStream};
use bytes::{Buf as _, Bytes};
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf,
};

/// Hands a watch's event stream from the response body over to the connection's task, which then
/// sends the events without hyper. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct WatchHandover(Arc<Mutex<Option<OfferedWatch>>>);

struct OfferedWatch {
    events: BodyDataStream,
    /// Whether hyper has flushed the part of the response that precedes the remaining events.
    is_flushed: bool,
}

impl WatchHandover {
    /// Wraps a watch's body for hyper. The first time that no event is ready, the wrapper offers
    /// the remaining events to [`Self::take`], and stays pending forever.
    pub(super) fn hand_over_when_idle(&self, watch: Body) -> Body {
        let handover = self.clone();
        let mut events = Some(watch.into_data_stream());
        Body::from_stream(stream::poll_fn(move |context| {
            let polled =
                events.as_mut().map_or(Poll::Pending, |events| events.poll_next_unpin(context));
            if polled.is_pending()
                && let Some(events) = events.take()
            {
                *handover.0.lock() = Some(OfferedWatch { events, is_flushed: false });
            }
            polled
        }))
    }

    /// Takes the watch's remaining events, once the watch has gone idle and hyper has flushed its
    /// output.
    pub(super) fn take(&self) -> Option<BodyDataStream> {
        self.0.lock().take_if(|offer| offer.is_flushed).map(|offer| offer.events)
    }
}

/// A stream that can be taken away from hyper, and given back.
pub(super) struct DetachableStream<IO> {
    stream: IO,
    handover: WatchHandover,
    /// Pipelined requests that hyper had read before it was dropped.
    unread: Bytes,
}

impl<IO: AsyncBufRead + AsyncWrite + Unpin> DetachableStream<IO> {
    pub(super) fn new(stream: IO, handover: WatchHandover) -> Self {
        Self { stream, handover, unread: Bytes::new() }
    }

    /// Pushes bytes back onto the stream, so that the next read returns them first.
    pub(super) fn unread(&mut self, bytes: &[u8]) {
        self.unread = [bytes, &self.unread].concat().into();
    }

    /// Sends the rest of a chunked body. Fails if the body yields an error or the client
    /// disconnects.
    pub(super) async fn send(&mut self, mut events: BodyDataStream) -> io::Result<()> {
        loop {
            let chunk = tokio::select! {
                biased;
                // This arm detects a closed socket. The bytes of a pipelined request stay in the
                // buffer.
                Ok([]) | Err(_) = self.stream.fill_buf() => return Err(io::ErrorKind::UnexpectedEof.into()),
                chunk = events.next() => chunk.transpose().map_err(io::Error::other)?,
            };
            match chunk {
                Some(chunk) if chunk.is_empty() => {}
                Some(chunk) => self.write_chunk(&chunk).await?,
                None => break,
            }
        }
        // Drop `events` before the final chunk, so that metrics and the audit log record the end of
        // the watch before the client sees it.
        drop(events);
        self.write_chunk(&[]).await
    }

    /// Writes one chunk of the chunked transfer coding. An empty chunk ends the body.
    async fn write_chunk(&mut self, data: &[u8]) -> io::Result<()> {
        let size = format!("{:X}\r\n", data.len());
        let mut chunk = size.as_bytes().chain(data).chain(b"\r\n".as_slice());
        self.stream.write_all_buf(&mut chunk).await?;
        self.stream.flush().await
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for DetachableStream<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            return Pin::new(&mut self.stream).poll_read(context, buffer);
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for DetachableStream<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// Also marks a pending watch handover as flushed. That is safe, because hyper calls this only
    /// when its own buffer is empty.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_flush(context))?;
        if let Some(offer) = &mut *self.handover.0.lock() {
            offer.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
