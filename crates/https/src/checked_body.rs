//! An HTTP body that returns an error if it was cut off.
//!
//! hyper reports an HTTP/2 reset or `GOAWAY` with the code `NO_ERROR` as the regular end of a body,
//! and uses that code itself when a ping times out. For HTTP/1 it reports an error.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use http::Version;
use hyper::body::{Body, Frame, SizeHint};

/// Why a body cannot be read to its end.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// hyper has noticed the failure.
    #[error(transparent)]
    Broken(hyper::Error),
    /// The stream was closed without `END_STREAM`.
    #[error("unexpected EOF")]
    CutOff,
}

/// Detects a truncated HTTP/2 body. Use it for every body that may arrive over HTTP/2.
#[derive(Debug)]
pub struct CheckedBody<B> {
    body: B,
    is_http2: bool,
}

impl<B> CheckedBody<B> {
    /// Wraps the body of a message that arrived over HTTP `version`.
    pub fn new(body: B, version: Version) -> Self {
        Self { body, is_http2: version == Version::HTTP_2 }
    }
}

impl<B: Body<Error = hyper::Error> + Unpin> Body for CheckedBody<B> {
    type Data = B::Data;
    type Error = BodyError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, BodyError>>> {
        Poll::Ready(match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            None if self.is_http2 && !self.body.is_end_stream() => Some(Err(BodyError::CutOff)),
            frame => frame.map(|frame| frame.map_err(BodyError::Broken)),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
