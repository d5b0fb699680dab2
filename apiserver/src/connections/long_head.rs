//! Tells an HTTP/1 client why its URL or its headers are too long.
//!
//! hyper rejects such a request by itself, with an empty body that kubectl prints as an empty error.
//! It has no hook for that response, so this stream replaces it as it is written.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::limits::HEAD_BYTES_MAX;

/// The longest path and query that the crate `http` can hold.
const URL_BYTES_MAX: usize = 65_534;

const URL_TOO_LONG: &str = "HTTP/1.1 414 URI Too Long\r\n";
const HEAD_TOO_LARGE: &str = "HTTP/1.1 431 Request Header Fields Too Large\r\n";
/// What follows hyper's status line. Responses of handlers have other headers first.
const HYPERS_HEADERS: &[u8] = b"connection: close\r\ncontent-length: 0\r\ndate: ";

/// A connection on which hyper's 414 and 431 get a Status.
pub(super) struct ExplainLongHead<IO> {
    stream: IO,
    /// The bytes read since the last write. After a short request, nothing is replaced.
    unanswered_bytes: usize,
    /// What is left to write of the replacement.
    replacement: Bytes,
}

impl<IO: AsyncWrite + Unpin> ExplainLongHead<IO> {
    pub(super) fn new(stream: IO) -> Self {
        Self { stream, unanswered_bytes: 0, replacement: Bytes::new() }
    }

    /// Whether these bytes are hyper's rejection. The next flush then writes the replacement.
    fn replaces(&mut self, written: &[u8]) -> bool {
        if std::mem::take(&mut self.unanswered_bytes) <= URL_BYTES_MAX {
            return false;
        }
        self.replacement = replacement(written).unwrap_or_default().into();
        !self.replacement.is_empty()
    }

    fn poll_replacement(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.replacement.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.replacement))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.replacement.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }
}

fn replacement(written: &[u8]) -> Option<String> {
    let is_hypers = |line: &str| {
        written.strip_prefix(line.as_bytes()).is_some_and(|rest| rest.starts_with(HYPERS_HEADERS))
    };
    let (line, code, what, limit) = if is_hypers(URL_TOO_LONG) {
        (URL_TOO_LONG, 414, "URL is", URL_BYTES_MAX)
    } else if is_hypers(HEAD_TOO_LARGE) {
        (HEAD_TOO_LARGE, 431, "URL and headers are", HEAD_BYTES_MAX)
    } else {
        return None;
    };
    let message = format!(
        "the request's {what} longer than the limit of {limit} bytes. The command of exec is part \
         of the URL, so pass a long script on standard input: kubectl exec -i POD -- sh < FILE"
    );
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": "RequestEntityTooLarge", "code": code,
    });
    let body = status.to_string();
    let headers = "connection: close\r\ncontent-type: application/json\r\n";
    Some(format!("{line}{headers}content-length: {}\r\n\r\n{body}", body.len()))
}

impl<IO: AsyncRead + Unpin> AsyncRead for ExplainLongHead<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.unanswered_bytes =
            self.unanswered_bytes.saturating_add(buffer.filled().len() - before);
        read
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for ExplainLongHead<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_replacement(context))?;
        if self.replaces(bytes) {
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_replacement(context))?;
        if let [only] = slices
            && self.replaces(only)
        {
            return Poll::Ready(Ok(only.len()));
        }
        self.unanswered_bytes = 0;
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_replacement(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_replacement(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
