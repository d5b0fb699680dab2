//! Request bodies, and draining the part that is unread when the response is ready.
//!
//! A request can be rejected before its body is read, but an HTTP/1 connection is reusable only
//! after the whole body. So a limited amount is drained, as kube-apiserver does, and if more
//! remains, the response has `Connection: close`. Otherwise clients would send their next request
//! on a connection that closes unexpectedly.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::Request;
use http::header::EXPECT;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::limits;

/// The body of a request.
#[derive(Debug)]
pub struct Arriving {
    /// The body from the connection; taken on drop.
    incoming: Option<Incoming>,
    /// The body of an in-process request, until it is read.
    whole: Option<Bytes>,
    begun: bool,
    rest: UnreadBody,
}

impl Arriving {
    /// The body of an in-process request.
    pub(crate) fn whole(bytes: Bytes) -> Self {
        let rest = UnreadBody { left: None, expects_continue: false };
        Self { incoming: None, whole: Some(bytes), begun: false, rest }
    }
}

/// The part of a body that the handler did not read.
#[derive(Debug, Clone)]
pub(super) struct UnreadBody {
    /// `None` if there is no body.
    left: Option<Arc<Mutex<Left>>>,
    /// Whether the request has an `Expect` header (`100-continue`).
    expects_continue: bool,
}

#[derive(Debug, Default)]
enum Left {
    /// Nothing, or it is still being read.
    #[default]
    Nothing,
    /// The body was never polled.
    All(Incoming),
    /// The body was read in part.
    Some,
}

/// Wraps a request's body, and returns a handle to its unread part.
pub(super) fn arriving(request: Request<Incoming>) -> (Request<Arriving>, UnreadBody) {
    let expects_continue = request.headers().contains_key(EXPECT);
    let left = (!request.body().is_end_stream()).then(Arc::default);
    let rest = UnreadBody { left, expects_continue };
    let held = rest.clone();
    let arriving =
        |incoming| Arriving { incoming: Some(incoming), whole: None, begun: false, rest: held };
    (request.map(arriving), rest)
}

impl UnreadBody {
    /// Drains the body, within limits. Returns whether the connection can be reused.
    pub(super) async fn read(&self) -> bool {
        let Some(left) = &self.left else { return true };
        let mut unread = match std::mem::take(&mut *left.lock()) {
            Left::Nothing => return true,
            Left::Some => return false,
            Left::All(unread) => unread,
        };
        let mut left = limits::UNREAD_BYTES_MAX;
        if self.expects_continue || unread.size_hint().lower() > left {
            return false;
        }
        let reading = async {
            while let Some(frame) = unread.frame().await {
                let Ok(frame) = frame else { return false };
                let bytes = frame.data_ref().map_or(0, |data| data.len() as u64);
                let Some(fewer) = left.checked_sub(bytes) else { return false };
                left = fewer;
            }
            true
        };
        timeout(limits::UNREAD_MAX, reading).await.unwrap_or(false)
    }
}

impl Body for Arriving {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        self.begun = true;
        match &mut self.incoming {
            Some(incoming) => Pin::new(incoming).poll_frame(context),
            None => Poll::Ready(self.whole.take().map(Frame::data).map(Ok)),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.as_ref().map_or(self.whole.is_none(), Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let whole = || SizeHint::with_exact(self.whole.as_ref().map_or(0, Bytes::len) as u64);
        self.incoming.as_ref().map_or_else(whole, Body::size_hint)
    }
}

impl Drop for Arriving {
    fn drop(&mut self) {
        let Some(left) = &self.rest.left else { return };
        let unread = self.incoming.take().filter(|incoming| !incoming.is_end_stream());
        *left.lock() = match unread {
            None => Left::Nothing,
            Some(_) if self.begun => Left::Some,
            Some(all) => Left::All(all),
        };
    }
}
