//! Reads one direction of a stream in large chunks, and holds no buffer while nothing arrives.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::task::{Context, Poll};

use bytes::{BufMut as _, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::CHUNK_BYTES;

pub(crate) struct ChunkReader<R> {
    reader: R,
    /// The bytes that were read. Before the next read, the caller must consume all but an
    /// incomplete frame header or control frame.
    pub(crate) buffer: BytesMut,
    /// How the reader ended. It is reported after the bytes that came before.
    end: Option<Result<(), ErrorKind>>,
}

impl<R: AsyncRead + Unpin> ChunkReader<R> {
    pub(crate) fn new(reader: R) -> Self {
        Self { reader, buffer: BytesMut::new(), end: None }
    }

    /// Appends the available bytes to the buffer, and returns their number, or 0 at the end of the
    /// stream. Cancel-safe.
    pub(crate) async fn read(&mut self) -> io::Result<usize> {
        poll_fn(|context| self.poll_read(context)).await
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let before = self.buffer.len();
        self.buffer.reserve(CHUNK_BYTES - before);
        let mut room = (&mut self.buffer).limit(CHUNK_BYTES - before);
        // Read all that is available, because TLS yields one record at a time and forwarding each
        // chunk costs a system call.
        while self.end.is_none() && room.has_remaining_mut() {
            match pin!(self.reader.read_buf(&mut room)).poll(context) {
                Poll::Ready(Ok(0)) => self.end = Some(Ok(())),
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(error)) => self.end = Some(Err(error.kind())),
                Poll::Pending => break,
            }
        }
        if self.buffer.len() > before {
            return Poll::Ready(Ok(self.buffer.len() - before));
        }
        self.buffer = BytesMut::from(&self.buffer[..]);
        self.end.map_or(Poll::Pending, |end| Poll::Ready(end.map(|()| 0).map_err(io::Error::from)))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::io::{AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn an_idle_source_keeps_only_its_unread_bytes() {
        let (mut writer, reader) = duplex(2 * CHUNK_BYTES);
        writer.write_all(&vec![1; CHUNK_BYTES + 3]).await.unwrap();
        let mut source = ChunkReader::new(reader);
        assert_eq!(source.read().await.unwrap(), CHUNK_BYTES);
        source.buffer.clear();
        assert_eq!(source.read().await.unwrap(), 3);
        assert!(source.read().now_or_never().is_none());
        assert_eq!((&source.buffer[..], source.buffer.capacity()), (&[1; 3][..], 3));
    }

    #[tokio::test]
    async fn parts_are_joined_and_the_end_follows_them() {
        let mut source = ChunkReader::new((&b"one"[..]).chain(&b"two"[..]));
        assert_eq!((source.read().await.unwrap(), source.read().await.unwrap()), (6, 0));
        assert_eq!(source.buffer, "onetwo");
    }
}
