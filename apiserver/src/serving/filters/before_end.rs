//! Runs a future when a response's body has been sent, but before the client sees its end.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::body::{Frame, SizeHint};

/// Holds back the end of `body` until `last_step` is done. If the client knows the `length`, the
/// last data is the end. Dropping the body drops `last_step`.
pub(super) fn run_before_end(
    body: Body,
    length: Option<u64>,
    last_step: impl Future<Output = ()> + Send + 'static,
) -> Body {
    let last_step = Some(Box::pin(last_step) as BoxFuture<'static, ()>);
    Body::new(BodyWithLastStep { body: Some(body), bytes_left: length, last_step, end: None })
}

struct BodyWithLastStep {
    /// `None` once it has ended, so that its guards are not held during the last step.
    body: Option<Body>,
    bytes_left: Option<u64>,
    last_step: Option<BoxFuture<'static, ()>>,
    /// The last data or the error, while it is held back.
    end: Option<Result<Frame<Bytes>, axum::Error>>,
}

impl BodyWithLastStep {
    /// Counts the frame's data, and returns whether the client expects more.
    fn continues_after(&mut self, frame: &Frame<Bytes>) -> bool {
        let Some(data) = frame.data_ref() else { return false };
        self.bytes_left = self.bytes_left.map(|left| left.saturating_sub(data.len() as u64));
        self.bytes_left != Some(0)
    }
}

impl hyper::body::Body for BodyWithLastStep {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if let Some(body) = &mut self.body {
            let next = ready!(Pin::new(body).poll_frame(context));
            if matches!(&next, Some(Ok(frame)) if self.continues_after(frame)) {
                return Poll::Ready(next);
            }
            self.body = None;
            self.end = next;
        }

        if let Some(last_step) = &mut self.last_step {
            ready!(last_step.as_mut().poll(context));
            self.last_step = None;
        }
        Poll::Ready(self.end.take())
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(Body::size_hint).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use futures_util::{FutureExt as _, stream};
    use http_body_util::BodyExt as _;
    use tokio::sync::oneshot;

    use super::*;

    /// Reads all that is ready: the data, `!` for an error, and `.` for the end.
    fn read_ready(body: &mut Body) -> String {
        let mut text = String::new();
        loop {
            match body.frame().now_or_never() {
                Some(Some(Ok(frame))) => text += str::from_utf8(frame.data_ref().unwrap()).unwrap(),
                Some(Some(Err(_))) => text += "!",
                Some(None) => return text + ".",
                None => return text,
            }
        }
    }

    #[test]
    fn whatever_ends_the_response_waits_for_the_last_step() {
        for (last, length, before, after) in [
            (Ok("b"), None, "ab", "."),
            (Ok("b"), Some(2), "a", "b."),
            (Err(io::Error::other("broken")), None, "a", "!."),
        ] {
            let (finish, finished) = oneshot::channel();
            let chunks = Body::from_stream(stream::iter([Ok("a"), last]));
            let mut body = run_before_end(chunks, length, finished.map(Result::unwrap));

            assert_eq!(read_ready(&mut body), before);
            finish.send(()).unwrap();
            assert_eq!(read_ready(&mut body), after);
        }
    }
}
