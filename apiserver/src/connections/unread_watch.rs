//! Frees the events of a watch whose client has stopped reading it, but still uses its HTTP/2
//! connection.
//!
//! The body of such a watch is not polled, so it cannot detect its own timeout. Closing the
//! connection would also break the client's other requests. So only the body is dropped, and the
//! stream is reset if the client resumes reading.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use hyper::body::Frame;
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use super::in_chunks;
use super::limits::ANSWER_STALL_MAX;

/// Marks the response of a watch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WatchBody;

struct DroppableWatchBody {
    shared: Arc<Mutex<WatchBodyState>>,
    _checks: AbortOnDropHandle<()>,
}

struct WatchBodyState {
    /// `None` once the body has been dropped because its client stopped reading.
    body: Option<Body>,
    waits_for: WatchWaitsFor,
}

enum WatchWaitsFor {
    Event,
    Client,
    ClientSinceLastCheck,
}

/// Wraps a watch's body so that it is dropped if the client reads nothing between two periodic
/// checks.
pub(super) fn drop_when_unread(body: Body) -> Body {
    // Split events into chunks, so that a slow client shows progress even if it needs several check
    // intervals to read one large event.
    let body = in_chunks(body, || ());
    let shared =
        Arc::new(Mutex::new(WatchBodyState { body: Some(body), waits_for: WatchWaitsFor::Client }));
    let checks = tokio::spawn(drop_body_once_stalled(Arc::downgrade(&shared)));
    Body::new(DroppableWatchBody { shared, _checks: AbortOnDropHandle::new(checks) })
}

async fn drop_body_once_stalled(shared: Weak<Mutex<WatchBodyState>>) {
    loop {
        tokio::time::sleep(ANSWER_STALL_MAX).await;
        let Some(shared) = shared.upgrade() else { return };
        // If the lock is held, the body is being polled right now, so it is not stalled.
        let Some(mut shared) = shared.try_lock() else { continue };
        match shared.waits_for {
            WatchWaitsFor::Event => {}
            WatchWaitsFor::Client => shared.waits_for = WatchWaitsFor::ClientSinceLastCheck,
            WatchWaitsFor::ClientSinceLastCheck => return drop(shared.body.take()),
        }
    }
}

impl hyper::body::Body for DroppableWatchBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let mut shared = self.shared.lock();
        let Some(body) = &mut shared.body else {
            // Return an error instead of ending the stream normally. Otherwise the client could
            // assume that it has received all initial events.
            let error = io::Error::from(io::ErrorKind::TimedOut);
            return Poll::Ready(Some(Err(axum::Error::new(error))));
        };
        let polled = Pin::new(body).poll_frame(context);
        shared.waits_for =
            if polled.is_pending() { WatchWaitsFor::Event } else { WatchWaitsFor::Client };
        polled
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, stream};
    use http_body_util::BodyExt as _;
    use tokio::sync::mpsc;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_idle_or_slow_watch_is_kept_and_an_unread_one_is_dropped() {
        let (events, mut queue) = mpsc::channel::<io::Result<&str>>(1);
        let queued = stream::poll_fn(move |context| queue.poll_recv(context));
        let mut body = drop_when_unread(Body::from_stream(queued));
        assert!(body.frame().now_or_never().is_none());
        sleep(10 * ANSWER_STALL_MAX).await;

        for _ in 0..10 {
            events.try_send(Ok("event")).unwrap();
            assert_eq!(body.frame().await.unwrap().unwrap().into_data().unwrap(), "event");
            sleep(ANSWER_STALL_MAX * 9 / 10).await;
        }
        assert!(!events.is_closed());

        sleep(2 * ANSWER_STALL_MAX).await;
        assert!(events.is_closed());
        assert!(body.frame().await.unwrap().is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_event_may_be_read_slowly() {
        const BYTES_PER_CHECK: u32 = 64 << 10;
        let mut body = drop_when_unread(Body::from(vec![b'a'; 1 << 20]));
        let mut read = 0;
        while let Some(frame) = body.frame().await {
            let bytes = u32::try_from(frame.unwrap().into_data().unwrap().len()).unwrap();
            sleep(ANSWER_STALL_MAX * bytes / BYTES_PER_CHECK).await;
            read += bytes;
        }
        assert_eq!(read, 1 << 20);
    }
}
