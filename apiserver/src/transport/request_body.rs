//! Bodies of requests, and what is left of them when the answer is there.
//!
//! Whoever is refused is refused before the body was read. HTTP/1 keeps a connection only if it was
//! read all the same: a little of it is, as kube-apiserver does, and if that was not all, the answer
//! says that the connection ends. Otherwise clients would send their next request into a connection
//! that ends for no reason that they know of.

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
    /// Until it is dropped.
    incoming: Option<Incoming>,
    /// The body of a request from inside the process, until it is read.
    whole: Option<Bytes>,
    begun: bool,
    rest: Rest,
}

impl Arriving {
    /// The body of a request that comes over no connection.
    pub(crate) fn whole(bytes: Bytes) -> Self {
        let rest = Rest { left: None, waits: false };
        Self { incoming: None, whole: Some(bytes), begun: false, rest }
    }
}

/// What is left of a body that nobody reads any more.
#[derive(Debug, Clone)]
pub(super) struct Rest {
    /// `None` if there is no body.
    left: Option<Arc<Mutex<Left>>>,
    /// Whether the client waits to be asked for the body.
    waits: bool,
}

#[derive(Debug, Default)]
enum Left {
    /// Nothing, or it is still being read.
    #[default]
    Nothing,
    /// All of it: nobody asked for it.
    All(Incoming),
    /// What somebody had enough of.
    Some,
}

/// The request with a body of which the rest is known.
pub(super) fn arriving(request: Request<Incoming>) -> (Request<Arriving>, Rest) {
    let waits = request.headers().contains_key(EXPECT);
    let left = (!request.body().is_end_stream()).then(Arc::default);
    let rest = Rest { left, waits };
    let held = rest.clone();
    let arriving =
        |incoming| Arriving { incoming: Some(incoming), whole: None, begun: false, rest: held };
    (request.map(arriving), rest)
}

impl Rest {
    /// Reads it, within limits. Whether the connection is of use afterwards.
    pub(super) async fn read(&self) -> bool {
        let Some(left) = &self.left else { return true };
        let mut unread = match std::mem::take(&mut *left.lock()) {
            Left::Nothing => return true,
            Left::Some => return false,
            Left::All(unread) => unread,
        };
        let mut left = limits::UNREAD_BYTES_MAX;
        if self.waits || unread.size_hint().lower() > left {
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
