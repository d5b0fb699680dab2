//! Wraps request bodies, and drains whatever the handler has not read when the response is ready.
//!
//! A request can be rejected before its body is read, but an HTTP/1 connection is reusable only
//! after the whole body. So a limited amount is drained, as kube-apiserver does, and if more
//! remains, the response has `Connection: close`. Otherwise clients would send their next request
//! on a connection that closes unexpectedly.
//!
//! On HTTP/2, dropping a body resets its stream. h2 remembers only 50 reset streams. It treats a
//! late DATA frame on a forgotten stream as a protocol error, and closes the connection after 1,024
//! errors. We keep that limit, because it protects against reset floods. To avoid the reset, a
//! background task reads and discards the body, and the response is sent immediately. The limit on
//! open streams also limits the number of these tasks.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::header::EXPECT;
use http::{Request, Version};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::limits;

/// How much of an HTTP/2 body is discarded, and for how long, before its stream is reset.
const DISCARDED_BYTES_MAX: u64 = 16 << 20;
const DISCARDING_MAX: Duration = Duration::from_secs(30);

/// The body of a request.
#[derive(Debug)]
pub(crate) struct IncomingBody {
    /// The body from the connection; taken on drop, or at the end of an HTTP/1 body.
    incoming: Option<Incoming>,
    /// The body of an in-process request, until it is read.
    whole: Option<Bytes>,
    was_polled: bool,
    rest: UnreadBody,
}

impl IncomingBody {
    /// The body of an in-process request.
    pub(crate) fn whole(bytes: Bytes) -> Self {
        let rest = UnreadBody { left: None, expects_continue: false, is_http_2: false };
        Self { incoming: None, whole: Some(bytes), was_polled: false, rest }
    }
}

/// The part of a body that the handler did not read.
#[derive(Debug, Clone)]
pub(super) struct UnreadBody {
    /// The unread part of the body, or `None` if the request has no body or is in-process.
    left: Option<Arc<Mutex<BodyRemainder>>>,
    /// Whether the request has an `Expect` header (`100-continue`).
    expects_continue: bool,
    is_http_2: bool,
}

#[derive(Debug, Default)]
enum BodyRemainder {
    /// The body was read to its end, or is still being read.
    #[default]
    Nothing,
    /// The body was never polled.
    All(Incoming),
    /// The body was read in part.
    Some,
    /// A task discards the rest of an HTTP/2 body.
    Discarding(JoinHandle<bool>),
}

/// Wraps a request's body, and returns a handle to its unread part.
pub(super) fn wrap_body(request: Request<Incoming>) -> (Request<IncomingBody>, UnreadBody) {
    let expects_continue = request.headers().contains_key(EXPECT);
    let left = if request.body().is_end_stream() { None } else { Some(Arc::default()) };
    let rest =
        UnreadBody { left, expects_continue, is_http_2: request.version() == Version::HTTP_2 };
    let held = rest.clone();
    let wrap_body = |incoming| IncomingBody {
        incoming: Some(incoming),
        whole: None,
        was_polled: false,
        rest: held,
    };
    (request.map(wrap_body), rest)
}

impl UnreadBody {
    /// Whether part of the body may be unread. That includes a body that is still being proxied.
    pub(super) fn may_have_unread_data(&self) -> bool {
        let Some(left) = &self.left else { return false };
        Arc::strong_count(left) > 1 || !matches!(*left.lock(), BodyRemainder::Nothing)
    }

    /// Stops discarding the body, which resets its HTTP/2 stream.
    pub(super) fn stop_discarding(&self) {
        let Some(left) = &self.left else { return };
        if let BodyRemainder::Discarding(task) = &*left.lock() {
            task.abort();
        }
    }

    /// Reads and discards the rest of a dropped body, up to a size and time limit. Returns whether
    /// its end was reached. A body that is still in use is left alone, and the result is `true`.
    /// An HTTP/1 body that was read in part is not drained, nor is a body whose client still waits
    /// for `100 Continue`. For these the result is `false`.
    pub(super) async fn read(&self) -> bool {
        let Some(left) = &self.left else { return true };
        let left = std::mem::take(&mut *left.lock());
        match left {
            BodyRemainder::Nothing => true,
            BodyRemainder::Some => false,
            BodyRemainder::All(_) if self.expects_continue => false,
            BodyRemainder::All(unread) => {
                drain(unread, limits::UNREAD_BYTES_MAX, limits::UNREAD_MAX).await
            }
            BodyRemainder::Discarding(task) => task.await.unwrap_or(false),
        }
    }
}

/// Reads and discards a body. Returns whether its end was reached within the size and time limits.
async fn drain(mut unread: Incoming, mut bytes_left: u64, longest: Duration) -> bool {
    if unread.size_hint().lower() > bytes_left {
        return false;
    }
    let reading = async {
        while let Some(frame) = timeout(limits::UNREAD_MAX, unread.frame()).await.ok()? {
            let bytes = frame.ok()?.data_ref().map_or(0, Bytes::len);
            bytes_left = bytes_left.checked_sub(bytes as u64)?;
        }
        Some(())
    };
    timeout(longest, reading).await == Ok(Some(()))
}

impl Body for IncomingBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        self.was_polled = true;
        let Some(incoming) = &mut self.incoming else {
            return Poll::Ready(self.whole.take().map(Frame::data).map(Ok));
        };

        let polled = Pin::new(incoming).poll_frame(context);
        // hyper's `is_end_stream` stays false for a chunked body, so the end is recorded here. On
        // HTTP/2, only `is_end_stream` tells a whole body from one that the client has reset.
        if matches!(polled, Poll::Ready(None)) && !self.rest.is_http_2 {
            self.incoming = None;
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.incoming.as_ref().map_or(self.whole.is_none(), Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        let whole = || SizeHint::with_exact(self.whole.as_ref().map_or(0, Bytes::len) as u64);
        self.incoming.as_ref().map_or_else(whole, Body::size_hint)
    }
}

impl Drop for IncomingBody {
    fn drop(&mut self) {
        let Some(left) = &self.rest.left else { return };
        let unread = self.incoming.take().filter(|incoming| !incoming.is_end_stream());
        let is_on_its_way = self.was_polled || !self.rest.expects_continue;
        *left.lock() = match unread {
            None => BodyRemainder::Nothing,
            Some(rest) if self.rest.is_http_2 && is_on_its_way => {
                let discarding = drain(rest, DISCARDED_BYTES_MAX, DISCARDING_MAX);
                Handle::try_current().map_or(BodyRemainder::Some, |runtime| {
                    BodyRemainder::Discarding(runtime.spawn(discarding))
                })
            }
            Some(_) if self.was_polled => BodyRemainder::Some,
            Some(all) => BodyRemainder::All(all),
        };
    }
}
