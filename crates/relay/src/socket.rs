//! TCP keepalive and read buffering for streaming sockets, to both clients and backends.

use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use crate::CHUNK_BYTES;

/// The pause between two keep-alive probes, as in Go.
const PROBE_INTERVAL: Duration = Duration::from_secs(15);

/// Enables TCP keepalive probes after `idle`, so that a peer which has vanished is noticed. A
/// listener passes the setting on to its connections.
///
/// # Errors
///
/// The OS error.
pub fn keep_alive(socket: &impl AsFd, idle: Duration) -> io::Result<()> {
    let probes = TcpKeepalive::new().with_time(idle).with_interval(PROBE_INTERVAL);
    SockRef::from(socket).set_tcp_keepalive(&probes)
}

/// A read buffer between a socket and rustls, which reads only 4 KiB at a time. Under heavy traffic
/// it reads large chunks from the socket. The buffer is freed whenever it is empty.
#[derive(Debug)]
pub struct ReadAhead<IO> {
    socket: IO,
    ahead: BytesMut,
    /// Whether the last read got all that it asked for.
    is_busy: bool,
}

impl<IO> ReadAhead<IO> {
    /// Wraps a socket.
    pub fn new(socket: IO) -> Self {
        Self { socket, ahead: BytesMut::new(), is_busy: false }
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for ReadAhead<IO> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.ahead.is_empty() {
            if !self.is_busy {
                ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
                self.is_busy = buffer.remaining() == 0;
                return Poll::Ready(Ok(()));
            }
            let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
            let read = ready!(pin!(self.socket.read_buf(&mut chunk)).poll(context))?;
            self.ahead = chunk;
            self.is_busy = read >= buffer.remaining();
        }
        let taken = self.ahead.len().min(buffer.remaining());
        buffer.put_slice(&self.ahead[..taken]);
        self.ahead.advance(taken);
        if self.ahead.is_empty() {
            self.ahead = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for ReadAhead<IO> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn small_reads_of_a_busy_socket_are_served_from_the_buffer() {
        let sent = Vec::from_iter((0..=250).cycle().take(CHUNK_BYTES + 99));
        let mut socket = ReadAhead::new(&sent[..]);
        let mut read = vec![0; 20];
        for (part, unread) in read.chunks_mut(10).zip([CHUNK_BYTES + 89, 89]) {
            socket.read_exact(part).await.unwrap();
            assert_eq!(socket.socket.len(), unread);
        }
        socket.read_to_end(&mut read).await.unwrap();
        assert!(read == sent);
        assert_eq!(socket.ahead.capacity(), 0);
    }

    #[tokio::test]
    async fn connections_inherit_their_listeners_keep_alive() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        keep_alive(&listener, Duration::from_secs(77)).unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let accepted = listener.accept().await.unwrap().0;
        assert!(SockRef::from(&accepted).keepalive().unwrap());
        #[cfg(target_os = "linux")]
        assert_eq!(SockRef::from(&accepted).tcp_keepalive_time().unwrap().as_secs(), 77);
    }
}
