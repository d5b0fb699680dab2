//! Tells an HTTP/1 client that its URL or its headers are too long, or that its URL has a character
//! that must be escaped.
//!
//! hyper rejects such a request by itself, with an empty body that kubectl prints as an empty
//! error. It has no hook for that response, so this stream replaces it as it is written.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::limits::HEAD_BYTES_MAX;

/// The longest path and query that the crate `http` can hold.
const URL_BYTES_MAX: usize = 65_534;

/// The characters that the `http` crate rejects in a query. Go accepts them unescaped.
const MUST_BE_ESCAPED: &[u8] = b"\"<>";

const BAD_REQUEST: &str = "HTTP/1.1 400 Bad Request\r\n";
const URL_TOO_LONG: &str = "HTTP/1.1 414 URI Too Long\r\n";
const HEAD_TOO_LARGE: &str = "HTTP/1.1 431 Request Header Fields Too Large\r\n";
/// The headers that begin hyper's own error responses, and so identify them. Responses from our
/// handlers begin with other headers.
const HYPERS_HEADERS: &[u8] = b"connection: close\r\ncontent-length: 0\r\ndate: ";

/// A stream wrapper that replaces hyper's empty 414, 431 and some 400 responses by responses with a
/// Kubernetes Status body.
pub(super) struct ExplainRejectedHead<IO> {
    stream: IO,
    /// The number of bytes read since the last write.
    unanswered_bytes: usize,
    /// The first character of the request's URL that should have been escaped, if any.
    unescaped: Option<u8>,
    /// The bytes of the replacement response that have not been written yet.
    replacement: Bytes,
}

impl<IO: AsyncWrite + Unpin> ExplainRejectedHead<IO> {
    pub(super) fn new(stream: IO) -> Self {
        Self { stream, unanswered_bytes: 0, unescaped: None, replacement: Bytes::new() }
    }

    pub(super) fn into_inner(self) -> IO {
        self.stream
    }

    /// If `written` is hyper's own response to an overlong head or an unescaped character, queues a
    /// replacement for the next flush and returns true.
    fn intercept_rejection(&mut self, written: &[u8]) -> bool {
        let is_long = std::mem::take(&mut self.unanswered_bytes) > URL_BYTES_MAX;
        let unescaped = self.unescaped.take();
        // Replace the response only if the request was too long or had an unescaped character.
        // Otherwise, bytes that look like hyper's error could be part of a proxied response.
        if !is_long && unescaped.is_none() {
            return false;
        }
        self.replacement = replacement_response(written, unescaped).unwrap_or_default().into();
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

/// Returns the first character in the URL that should have been escaped. Returns `None` if there is
/// none, or if `bytes` do not begin with a request line.
fn unescaped_in_url(bytes: &[u8]) -> Option<u8> {
    let method_bytes = bytes.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
    let url = bytes[method_bytes..].strip_prefix(b" /")?;
    let mut url = url.iter().copied().take_while(|byte| !byte.is_ascii_whitespace());
    let mut is_query = false;
    url.find(|byte| {
        is_query |= *byte == b'?';
        // In a path, a quotation mark is accepted and a backtick is not.
        if is_query { MUST_BE_ESCAPED.contains(byte) } else { b"<>`".contains(byte) }
    })
}

fn replacement_response(written: &[u8], unescaped: Option<u8>) -> Option<String> {
    let is_hypers = |line: &str| {
        written.strip_prefix(line.as_bytes()).is_some_and(|rest| rest.starts_with(HYPERS_HEADERS))
    };
    let too_long = |what: &str, limit: usize| {
        format!(
            "the request's {what} longer than the limit of {limit} bytes. The command of exec is \
             part of the URL, so pass a long script on standard input: kubectl exec -i POD -- sh < FILE"
        )
    };

    let (line, code, reason, message) = if is_hypers(URL_TOO_LONG) {
        (URL_TOO_LONG, 414, "RequestEntityTooLarge", too_long("URL is", URL_BYTES_MAX))
    } else if is_hypers(HEAD_TOO_LARGE) {
        let message = too_long("URL and headers are", HEAD_BYTES_MAX);
        (HEAD_TOO_LARGE, 431, "RequestEntityTooLarge", message)
    } else if is_hypers(BAD_REQUEST) {
        let byte = unescaped?;
        let character = char::from(byte);
        let message = format!("the URL has the character {character}: write it as %{byte:02X}");
        (BAD_REQUEST, 400, "BadRequest", message)
    } else {
        return None;
    };

    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": reason, "code": code,
    });
    let body = status.to_string();
    let headers = "connection: close\r\ncontent-type: application/json\r\n";
    Some(format!("{line}{headers}content-length: {}\r\n\r\n{body}", body.len()))
}

impl<IO: AsyncRead + Unpin> AsyncRead for ExplainRejectedHead<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        let bytes = &buffer.filled()[before..];
        if self.unanswered_bytes == 0 {
            self.unescaped = unescaped_in_url(bytes);
        }
        self.unanswered_bytes = self.unanswered_bytes.saturating_add(bytes.len());
        read
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for ExplainRejectedHead<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_replacement(context))?;
        if self.intercept_rejection(bytes) {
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
            && self.intercept_rejection(only)
        {
            return Poll::Ready(Ok(only.len()));
        }
        self.unanswered_bytes = 0;
        self.unescaped = None;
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
