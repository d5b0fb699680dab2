//! A body that is handed on little by little, so that it can be told how far its client is.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};

/// How large a piece is at most. Connections keep all of a piece of which one byte is wanted.
const PIECE_BYTES: usize = 32 * 1024;

/// The same body in pieces. `taken` is called for each, and dropped with the last.
pub(crate) fn in_pieces(body: Body, taken: impl FnMut() + Send + Unpin + 'static) -> Body {
    Body::new(Pieces { body, left: Bytes::new(), taken })
}

struct Pieces<F> {
    body: Body,
    /// What is left of a piece that was too large.
    left: Bytes,
    taken: F,
}

impl<F: FnMut() + Unpin> hyper::body::Body for Pieces<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.left.is_empty() {
            match std::task::ready!(Pin::new(&mut self.body).poll_frame(context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.left = data,
                    Err(other) => return Poll::Ready(Some(Ok(other))),
                },
                end => return Poll::Ready(end),
            }
        }
        let piece_bytes = self.left.len().min(PIECE_BYTES);
        let piece = self.left.split_to(piece_bytes);
        (self.taken)();
        Poll::Ready(Some(Ok(Frame::data(piece))))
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
