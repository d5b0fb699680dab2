//! Sends gRPC requests over an HTTP/2 connection.
//!
//! It uses h2 directly, so that a call's headers and message leave in one write. hyper passes them
//! through two more tasks and needs up to four writes, each of which wakes etcd.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::FutureExt as _;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Reason, RecvStream};
use http_body::{Body, Frame};
use tokio::task::AbortHandle;
use tokio::task::coop::unconstrained;
use tonic::Status;

use super::member::Socket;
use crate::backend::BoxFuture;

/// HTTP/2 flow control windows: for one call, and for the whole connection.
const STREAM_WINDOW_BYTES: u32 = 2 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 5 << 20;
const HEADER_BYTES_MAX: u32 = 16 << 10;
/// The limit on concurrent HTTP/2 streams until etcd has announced its own limit.
const FIRST_STREAMS_MAX: usize = 100;

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Attached to a gRPC `Status` as its error source, to mark a call that etcd has not received and
/// never will.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct NotReceived(String);

fn not_received(cause: &h2::Error) -> Error {
    let mut status = Status::unavailable(cause.to_string());
    status.set_source(Arc::new(NotReceived(cause.to_string())));
    Box::new(status)
}

/// Converts an HTTP/2 error, and marks it as `NotReceived` if etcd never processed the call. That
/// is the case for a refused stream, and for a graceful GOAWAY: the frame names the last stream
/// that etcd accepted, and h2 reports it only to later streams.
fn response_error(error: h2::Error) -> Error {
    let is_after_last = error.is_go_away() && error.reason() == Some(Reason::NO_ERROR);
    let is_refused = error.is_reset() && error.reason() == Some(Reason::REFUSED_STREAM);
    if error.is_remote() && (is_after_last || is_refused) {
        not_received(&error)
    } else {
        error.into()
    }
}

/// An HTTP/2 connection, which closes when this is dropped.
#[derive(Debug)]
pub(super) struct GrpcTransport {
    requests: SendRequest<Bytes>,
    driver: AbortHandle,
}

impl GrpcTransport {
    pub(super) async fn open(socket: Box<dyn Socket>) -> io::Result<Self> {
        let handshake = Builder::new()
            .initial_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_header_list_size(HEADER_BYTES_MAX)
            .initial_max_send_streams(FIRST_STREAMS_MAX)
            .enable_push(false)
            .handshake(socket);
        let (requests, driver) = handshake.await.map_err(io::Error::other)?;
        Ok(Self { requests, driver: tokio::spawn(driver).abort_handle() })
    }

    pub(super) fn sender(&self) -> GrpcSender {
        GrpcSender(self.requests.clone())
    }
}

impl Drop for GrpcTransport {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// Sends gRPC calls that have one request message. If the body does not end after that message, the
/// stream stays open, as a watch needs.
pub(super) struct GrpcSender(SendRequest<Bytes>);

impl GrpcSender {
    fn send(&mut self, request: http::Request<tonic::body::Body>) -> Result<ResponseFuture, Error> {
        let (head, mut body) = request.into_parts();
        // Opt out of tokio's cooperative yielding, which would make a complete body look
        // unfinished.
        let mut ready_frame = || {
            unconstrained(poll_fn(|context| Pin::new(&mut body).poll_frame(context))).now_or_never()
        };
        let message = ready_frame().flatten().transpose()?.and_then(|frame| frame.into_data().ok());
        let message = message.ok_or("a call has no message")?;
        let is_complete = matches!(ready_frame(), Some(None));
        let opened = self.0.send_request(http::Request::from_parts(head, ()), false);
        let (response, mut stream) = opened.map_err(|error| not_received(&error))?;
        // Ignore a failed send: if etcd has already ended the call, the response says why.
        drop(stream.send_data(message, is_complete));
        Ok(response)
    }
}

impl tower::Service<http::Request<tonic::body::Body>> for GrpcSender {
    type Response = http::Response<ResponseBody>;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Self::Response, Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.0.poll_ready(context).map_err(Error::from)
    }

    fn call(&mut self, request: http::Request<tonic::body::Body>) -> Self::Future {
        let sent = self.send(request);
        Box::pin(async move { Ok(sent?.await.map_err(response_error)?.map(ResponseBody)) })
    }
}

/// The body of a response.
pub(super) struct ResponseBody(RecvStream);

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let frame = match ready!(self.0.poll_data(context)) {
            Some(data) => data.and_then(|data| {
                self.0.flow_control().release_capacity(data.len())?;
                Ok(Some(Frame::data(data)))
            }),
            None => {
                ready!(self.0.poll_trailers(context)).map(|trailers| trailers.map(Frame::trailers))
            }
        };
        match frame {
            // Treat a stream reset with NO_ERROR as the end of the body. tonic then reports the
            // missing gRPC status.
            Err(reset) if reset.reason() == Some(Reason::NO_ERROR) => Poll::Ready(None),
            frame => Poll::Ready(frame.transpose()),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const SETTINGS: u8 = 4;
    const GOAWAY: u8 = 7;

    fn frame(kind: u8, stream: u8, words: &[u32]) -> Vec<u8> {
        let length = u8::try_from(4 * words.len()).unwrap();
        let header = [0, 0, length, kind, 0, 0, 0, 0, stream];
        header.into_iter().chain(words.iter().flat_map(|word| word.to_be_bytes())).collect()
    }

    /// The error of a call on stream 1, if the server sends `last_frame` and closes the connection.
    async fn error_after(last_frame: &[u8]) -> Error {
        let (near, mut far) = tokio::io::duplex(4096);
        let (mut requests, connection) = h2::client::handshake(near).await.unwrap();
        let request = http::Request::post("http://etcd/").body(()).unwrap();
        let (response, _body) = requests.send_request(request, true).unwrap();
        tokio::spawn(connection);

        let mut preface = [0; 24];
        far.read_exact(&mut preface).await.unwrap();
        let mut header = [0; 9];
        while header[3] != HEADERS {
            far.read_exact(&mut header).await.unwrap();
            far.read_exact(&mut vec![0; header[2].into()]).await.unwrap();
        }

        far.write_all(&[&frame(SETTINGS, 0, &[])[..], last_frame].concat()).await.unwrap();
        far.shutdown().await.unwrap();
        response_error(response.await.unwrap_err())
    }

    #[tokio::test]
    async fn a_call_counts_as_not_received_only_if_etcd_says_that_it_did_not_accept_it() {
        for (last_frame, expected) in [
            (frame(RST_STREAM, 1, &[Reason::REFUSED_STREAM.into()]), true),
            (frame(GOAWAY, 0, &[0, Reason::NO_ERROR.into()]), true),
            (frame(GOAWAY, 0, &[1, Reason::NO_ERROR.into()]), false),
            (frame(RST_STREAM, 1, &[Reason::INTERNAL_ERROR.into()]), false),
            (frame(RST_STREAM, 1, &[Reason::CANCEL.into()]), false),
            (Vec::new(), false),
        ] {
            let error = error_after(&last_frame).await;
            let is_marked = error.source().is_some_and(|source| source.is::<NotReceived>());
            assert_eq!(is_marked, expected, "{last_frame:?}: {error}");
        }
    }
}
