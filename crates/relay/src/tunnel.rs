//! The tunnel of port-forward: the client's WebSocket messages carry the bytes of SPDY.

use tokio::io::{AsyncRead, AsyncWrite};

use crate::source::ChunkReader;
use crate::splice::write;
use crate::web_socket;

pub(crate) async fn run(client: impl AsyncRead + AsyncWrite, backend: impl AsyncRead + AsyncWrite) {
    let (mut sender, mut receiver) = web_socket::open(client);
    let (from_backend, mut to_backend) = tokio::io::split(backend);
    let mut from_backend = ChunkReader::new(from_backend);
    let input = async {
        while let Some(parts) = receiver.next().await {
            let bytes = Vec::from_iter(parts.into_iter().map(|part| part.bytes)).concat();
            // Ignore write errors, because a backend that has closed may still have unread output.
            drop(write(&mut to_backend, &bytes).await);
        }
    };
    let output = async {
        while let Some(Ok(1..)) = sender.flush_until(from_backend.read()).await {
            sender.queue(&[&std::mem::take(&mut from_backend.buffer)]);
        }
    };
    tokio::select! {
        () = input => {}
        () = output => {}
    }
    drop((from_backend, to_backend));
    sender.close(receiver).await;
}

#[cfg(test)]
mod tests {
    use futures_util::{SinkExt as _, StreamExt as _};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::Message;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::*;
    use crate::CHUNK_BYTES;
    use crate::splice::LINGER;

    type Client = WebSocketStream<DuplexStream>;

    async fn tunnelled() -> (Client, DuplexStream) {
        let (client, near) = duplex(1024);
        let (backend, far) = duplex(1024);
        tokio::spawn(run(near, far));
        (WebSocketStream::from_raw_socket(client, Role::Client, None).await, backend)
    }

    /// The bytes of all messages, and the code with which the server closes.
    async fn rest(client: &mut Client) -> (Vec<u8>, u16) {
        let mut bytes = Vec::new();
        loop {
            match client.next().await.unwrap().unwrap() {
                Message::Close(frame) => return (bytes, frame.unwrap().code.into()),
                message => bytes.extend(message.into_data()),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_pauses_can_still_send_and_loses_no_output() {
        let (mut client, backend) = tunnelled().await;
        let (mut input, mut output) = tokio::io::split(backend);
        let sent = Vec::from_iter((0..=250).cycle().take(4 * CHUNK_BYTES));
        let copy = sent.clone();
        let writer = tokio::spawn(async move {
            output.write_all(&copy).await.unwrap();
            output.shutdown().await.unwrap();
        });
        tokio::time::sleep(LINGER * 1000).await;
        assert!(!writer.is_finished());
        client.send(Message::Ping("".into())).await.unwrap();
        client.send(Message::text("a")).await.unwrap();
        assert_eq!(input.read_u8().await.unwrap(), b'a');
        assert!(rest(&mut client).await == (sent, 1000));
    }

    #[tokio::test]
    async fn a_ping_and_a_close_are_answered() {
        let (mut client, mut backend) = tunnelled().await;
        client.send(Message::Ping("why".into())).await.unwrap();
        assert_eq!(client.next().await.unwrap().unwrap(), Message::Pong("why".into()));
        client.feed(Message::text("last")).await.unwrap();
        client.close(None).await.unwrap();
        assert_eq!(rest(&mut client).await, (vec![], 1000));
        assert_eq!(backend.read_to_end(&mut Vec::new()).await.unwrap(), 4);
    }

    #[tokio::test]
    async fn a_malformed_frame_ends_both_connections() {
        let (mut client, mut backend) = tunnelled().await;
        client.get_mut().write_all(b"\x82\x08unmasked").await.unwrap();
        assert_eq!(rest(&mut client).await, (vec![], 1002));
        assert_eq!(backend.read(&mut [0]).await.unwrap(), 0);
    }
}
