//! A WebSocket on which only the server sends data.

use std::ops::ControlFlow;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt as _, Stream, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message, Utf8Bytes};

use codec::MediaType;

/// The maximum size of a client's message. Client messages are discarded.
const CLIENT_MESSAGE_BYTES_MAX: usize = 64 * 1024;
/// The size of the read buffer. Clients mostly send pings.
const READ_BYTES: usize = 4 * 1024;
/// A watch's send timeout, after which the client is considered gone.
pub(super) const SEND_MAX: Duration = Duration::from_secs(60);
/// The timeout for the closing handshake.
const CLOSE_MAX: Duration = Duration::from_millis(500);

/// The type of the WebSocket messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::serving::handlers) enum MessageType {
    /// Text messages, for JSON events and base64-encoded logs.
    Text,
    /// Binary messages, for protobuf events and raw logs.
    Binary,
}

impl MessageType {
    /// The message type for a media type.
    pub(in crate::serving::handlers) fn of(media_type: MediaType) -> Self {
        match media_type {
            MediaType::Json | MediaType::Yaml => Self::Text,
            MediaType::Protobuf => Self::Binary,
        }
    }

    fn message(self, bytes: Bytes) -> Option<Message> {
        match self {
            Self::Text => Utf8Bytes::try_from(bytes).ok().map(Message::Text),
            Self::Binary => Some(Message::Binary(bytes)),
        }
    }
}

/// Sends each event as one message, until the events end or the client disconnects.
pub(super) async fn send<IO>(
    io: IO,
    events: impl Stream<Item = Bytes>,
    message_type: MessageType,
    send_max: Duration,
) where
    IO: AsyncRead + AsyncWrite + Unpin,
{
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BYTES)
        .write_buffer_size(0)
        .max_frame_size(Some(CLIENT_MESSAGE_BYTES_MAX))
        .max_message_size(Some(CLIENT_MESSAGE_BYTES_MAX));
    let mut socket = WebSocketStream::from_raw_socket(io, Role::Server, Some(config)).await;

    let mut events = pin!(events);
    let code = loop {
        let next = tokio::select! {
            received = socket.next() => after_client_message(received.as_ref()),
            event = events.next() => match event.and_then(|event| message_type.message(event)) {
                Some(message) => match timeout(send_max, socket.send(message)).await {
                    Ok(Ok(())) => ControlFlow::Continue(()),
                    // The client is gone, so no close frame is sent.
                    Ok(Err(_)) | Err(_) => return,
                },
                None => ControlFlow::Break(CloseCode::Normal),
            },
        };
        if let ControlFlow::Break(code) = next {
            break code;
        }
    };

    let _given_up = timeout(CLOSE_MAX, close(&mut socket, code)).await;
}

/// Decides whether to continue after a client's message. The library responds to pings.
fn after_client_message(received: Option<&Result<Message, Error>>) -> ControlFlow<CloseCode> {
    match received {
        Some(Ok(Message::Close(_))) | None => ControlFlow::Break(CloseCode::Normal),
        Some(Ok(_)) => ControlFlow::Continue(()),
        Some(Err(Error::Capacity(_))) => ControlFlow::Break(CloseCode::Size),
        Some(Err(Error::Protocol(_))) => ControlFlow::Break(CloseCode::Protocol),
        Some(Err(_)) => ControlFlow::Break(CloseCode::Normal),
    }
}

/// Sends a close frame, waits for the client's, and shuts down the connection.
async fn close<IO>(socket: &mut WebSocketStream<IO>, code: CloseCode)
where
    IO: AsyncRead + AsyncWrite + Unpin,
{
    let frame = CloseFrame { code, reason: Utf8Bytes::default() };
    // Ignore the error, which occurs if the client closed first. The reads below then flush the
    // library's own close frame.
    let _said = socket.close(Some(frame)).await;
    while let Some(Ok(_)) = socket.next().await {}
    let _gone = socket.get_mut().shutdown().await;
}

#[cfg(test)]
mod tests;
