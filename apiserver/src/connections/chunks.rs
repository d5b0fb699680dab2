//! Splits a response body into chunks, so that the client's progress can be observed.

use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use tuning::Tunable;

/// The maximum chunk size. A connection buffers a whole chunk even if it can send only one byte.
const CHUNK_BYTES: Tunable = Tunable::new(32 * 1024).at_least(256);

/// After this many bytes, the task that sends a body yields to the runtime. Otherwise a client
/// that reads fast would keep the thread busy with encryption until the whole body is sent.
pub(crate) const BYTES_IN_A_ROW_MAX: Tunable = Tunable::new(256 * 1024);

/// Splits `body` into chunks. `on_chunk` is called for each chunk, and is dropped with the body.
pub(crate) fn in_chunks(body: Body, on_chunk: impl FnMut() + Send + Unpin + 'static) -> Body {
    Body::new(ChunkedBody { body, left: Bytes::new(), bytes_since_yield: 0, on_chunk })
}

struct ChunkedBody<F> {
    body: Body,
    /// The remainder of a frame that was larger than a chunk.
    left: Bytes,
    bytes_since_yield: usize,
    on_chunk: F,
}

impl<F: FnMut() + Unpin> hyper::body::Body for ChunkedBody<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.bytes_since_yield >= BYTES_IN_A_ROW_MAX.get() {
            self.bytes_since_yield = 0;
            // Use `yield_now` instead of waking the task directly, so that the runtime polls for
            // I/O before it runs this task again.
            std::task::ready!(pin!(tokio::task::yield_now()).poll(context));
        }

        if self.left.is_empty() {
            match std::task::ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.left = data,
                    Err(other) => return Poll::Ready(Some(Ok(other))),
                },
                end => return Poll::Ready(end),
            }
        }

        let chunk_bytes = self.left.len().min(CHUNK_BYTES.get());
        let chunk = self.left.split_to(chunk_bytes);
        self.bytes_since_yield += chunk_bytes;
        (self.on_chunk)();
        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.left.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let left = u64::try_from(self.left.len()).unwrap_or(u64::MAX);
        match self.body.size_hint().exact() {
            Some(rest) => SizeHint::with_exact(rest.saturating_add(left)),
            None => SizeHint::new(),
        }
    }
}
