//! The server's end of a WebSocket whose handshake is done. It holds no buffer while it is idle.

use std::pin::pin;

use bytes::{BufMut as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::sync::watch;
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Control, Data, OpCode};

use crate::CHUNK_BYTES;
use crate::messages::{Heard, Messages, Part};
use crate::source::ChunkReader;
use crate::splice::LINGER;

/// Extra buffer space for frame headers, in addition to one chunk.
const HEADS_BYTES: usize = 1024;

pub(crate) struct Sender<S> {
    client: WriteHalf<S>,
    /// Whole frames, of which the first may be partly sent.
    unsent: BytesMut,
    pings: watch::Receiver<Vec<u8>>,
}

pub(crate) struct Receiver<S> {
    client: ChunkReader<ReadHalf<S>>,
    messages: Messages,
    /// Input must not wait for output, so only the latest ping is kept.
    pings: watch::Sender<Vec<u8>>,
    /// The code to close with, once the client has closed, left or broken the protocol.
    end: Option<CloseCode>,
}

pub(crate) fn open<S: AsyncRead + AsyncWrite>(client: S) -> (Sender<S>, Receiver<S>) {
    let (reader, writer) = tokio::io::split(client);
    let (pinged, pings) = watch::channel(vec![]);
    let client = ChunkReader::new(reader);
    let messages = Messages::default();
    (
        Sender { client: writer, unsent: BytesMut::new(), pings },
        Receiver { client, messages, pings: pinged, end: None },
    )
}

impl<S: AsyncRead + AsyncWrite> Sender<S> {
    /// Adds one message, which is made of these parts.
    pub(crate) fn queue(&mut self, parts: &[&[u8]]) {
        self.queue_frame(OpCode::Data(Data::Binary), parts);
    }

    fn queue_frame(&mut self, opcode: OpCode, parts: &[&[u8]]) {
        if self.unsent.is_empty() {
            self.unsent.reserve(CHUNK_BYTES + HEADS_BYTES);
        }
        let length = parts.iter().map(|part| part.len() as u64).sum();
        let head = FrameHeader { opcode, ..FrameHeader::default() };
        // Writing to memory cannot fail.
        drop(head.format(length, &mut (&mut self.unsent).writer()));
        for part in parts {
            self.unsent.extend_from_slice(part);
        }
    }

    /// Sends what is queued. `None` if the client has left. Cancel-safe.
    async fn flush(&mut self) -> Option<()> {
        self.client.write_all_buf(&mut self.unsent).await.ok()?;
        self.unsent = BytesMut::new();
        self.client.flush().await.ok()
    }

    /// Sends what is queued, and then answers pings until `next` completes. Returns `None` if the
    /// client has disconnected.
    pub(crate) async fn flush_until<T>(&mut self, next: impl Future<Output = T>) -> Option<T> {
        let mut next = pin!(next);
        loop {
            self.flush().await?;
            tokio::select! {
                output = &mut next => return Some(output),
                Ok(()) = self.pings.changed() => {
                    let payload = self.pings.borrow_and_update().clone();
                    self.queue_frame(OpCode::Control(Control::Pong), &[&payload]);
                }
            }
        }
    }

    /// Sends what is queued, closes the WebSocket, and waits at most `LINGER` for the client to
    /// close it too.
    pub(crate) async fn close(mut self, mut receiver: Receiver<S>) {
        // Discard input while flushing, because some clients read only after sending all input.
        tokio::select! {
            _ = self.flush() => {}
            () = receiver.discard() => {}
        }
        let code = u16::from(receiver.end.unwrap_or(CloseCode::Normal));
        self.queue_frame(OpCode::Control(Control::Close), &[&code.to_be_bytes()]);
        let closing = async {
            tokio::join!(self.flush(), receiver.discard());
            drop(self.client.shutdown().await);
        };
        let _in_time = tokio::time::timeout(LINGER, closing).await;
    }
}

impl<S: AsyncRead> Receiver<S> {
    /// Reads the next chunk, and returns the message parts in it, or `None` once the client's input
    /// has ended. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Vec<Part>> {
        if self.has_ended() || !self.client.read().await.is_ok_and(|read| read > 0) {
            self.end.get_or_insert(CloseCode::Normal);
            return None;
        }
        let mut parts = Vec::new();
        while !self.has_ended() {
            match self.messages.decode(&mut self.client.buffer) {
                Ok(Some(Heard::Part(part))) => parts.push(part),
                Ok(Some(Heard::Ping(payload))) => drop(self.pings.send_replace(payload)),
                Ok(Some(Heard::Close)) => self.end = Some(CloseCode::Normal),
                Ok(None) => break,
                Err(_) => self.end = Some(CloseCode::Protocol),
            }
        }
        Some(parts)
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    async fn discard(&mut self) {
        while self.next().await.is_some() {}
    }
}
