//! Delays the close of an HTTP/1 connection whose client may still be sending a rejected body.
//!
//! Closing a socket with unread data resets it. A client that sends its whole request before it
//! reads would then see a failed write, and never the response. See RFC 9112, section 9.6.

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt as _, copy, sink};
use tokio::time::{Instant, timeout_at};

use super::limits;

/// The most bytes to read and discard before closing. It exceeds the largest valid body, so that
/// the sender of an oversized body gets its 413.
const LINGERING_BYTES_MAX: u64 = 8 << 20;

/// The deadline for discarding incoming data after the last response. It is `None` if no request
/// body was left unread.
#[derive(Default)]
pub(super) struct LingeringClose(Mutex<Option<Instant>>);

impl LingeringClose {
    /// Starts the timeout for discarding an unread request body. It is called before the response
    /// is sent, so time spent draining the body before the response counts towards the timeout.
    pub(super) fn start_discard_timeout(&self) {
        *self.0.lock() = Some(Instant::now() + limits::UNREAD_MAX);
    }

    /// Discards what arrives until the client closes its side or a limit is reached.
    pub(super) async fn discard_rest(&self, stream: impl AsyncRead + Unpin) {
        let Some(deadline) = *self.0.lock() else { return };
        drop(timeout_at(deadline, copy(&mut stream.take(LINGERING_BYTES_MAX), &mut sink())).await);
    }
}
