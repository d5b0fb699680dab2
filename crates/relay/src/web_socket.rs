//! The server's end of a WebSocket whose handshake is done.

use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};

use crate::CHUNK_BYTES;
use crate::splice::LINGER;

/// kube-apiserver's limit. Some clients send a whole file as one message.
const MESSAGE_BYTES_MAX: usize = 32 << 20;

pub(crate) struct Sender<S>(SplitSink<WebSocketStream<S>, Message>);

pub(crate) struct Receiver<S>(SplitStream<WebSocketStream<S>>);

pub(crate) async fn open<S: AsyncRead + AsyncWrite + Unpin>(client: S) -> (Sender<S>, Receiver<S>) {
    let config = WebSocketConfig::default()
        .read_buffer_size(CHUNK_BYTES)
        .write_buffer_size(0)
        // Bounds the pongs for a client that does not read.
        .max_write_buffer_size(16 * CHUNK_BYTES)
        .max_frame_size(Some(MESSAGE_BYTES_MAX))
        .max_message_size(Some(MESSAGE_BYTES_MAX));
    let socket = WebSocketStream::from_raw_socket(client, Role::Server, Some(config)).await;
    let (sink, stream) = socket.split();
    (Sender(sink), Receiver(stream))
}

impl<S: AsyncRead + AsyncWrite + Unpin> Sender<S> {
    /// `None` if the client has left.
    pub(crate) async fn send(&mut self, bytes: Vec<u8>) -> Option<()> {
        self.0.send(Message::Binary(bytes.into())).await.ok()
    }

    /// Closes the WebSocket, and waits for the client to do the same.
    pub(crate) async fn close(mut self, mut receiver: Receiver<S>) {
        let frame = CloseFrame { code: CloseCode::Normal, reason: "".into() };
        let closing = async {
            drop(self.0.send(Message::Close(Some(frame))).await);
            while receiver.next().await.is_some() {}
            // Sends the reply to a client that closed first.
            drop(self.0.close().await);
        };
        let _in_time = tokio::time::timeout(LINGER, closing).await;
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Receiver<S> {
    /// The next message; `None` at the end. Pings are answered meanwhile. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<Bytes> {
        loop {
            match self.0.next().await?.ok()? {
                message @ (Message::Binary(_) | Message::Text(_)) => {
                    return Some(message.into_data());
                }
                Message::Close(_) => return None,
                Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => {}
            }
        }
    }
}
