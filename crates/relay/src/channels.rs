//! Translates between the WebSocket subprotocol `v5.channel.k8s.io` and a backend's SPDY streams.
//! The first byte of each message is its channel.

use std::time::Duration;

use bytes::BytesMut;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::sync::{Notify, mpsc};

use crate::spdy::{self, Decoder, Event};
use crate::splice::write;
use crate::web_socket::{self, Receiver, Sender};
use crate::{CHUNK_BYTES, outcome};

/// How long a backend may take to accept the streams.
const ACCEPT_MAX: Duration = Duration::from_secs(30);
/// How long a command may go on reading the input of a client that has left.
const ABANDONED_MAX: Duration = Duration::from_secs(300);

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const ERROR: u8 = 3;
const RESIZE: u8 = 4;
/// Not a channel: the client closes the one in the second byte.
const CLOSE: u8 = 255;
/// The `streamtype` of each channel.
const STREAM_TYPES: [&str; 5] = ["stdin", "stdout", "stderr", "error", "resize"];

/// The streams that a remote command was asked to have.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Streams {
    /// Standard input.
    pub stdin: bool,
    /// Standard output.
    pub stdout: bool,
    /// Standard error, which a terminal does not keep apart.
    pub stderr: bool,
    /// A terminal, whose size the client sends.
    pub tty: bool,
}

impl Streams {
    fn channels(self) -> Vec<u8> {
        let has = [self.stdin, self.stdout, self.stderr && !self.tty, true, self.tty];
        (STDIN..=RESIZE).filter(|channel| has[usize::from(*channel)]).collect()
    }
}

/// A client's streams have odd, rising IDs.
fn stream_of(channel: u8) -> u32 {
    2 * u32::from(channel) + 1
}

pub(crate) async fn run(
    client: impl AsyncRead + AsyncWrite + Unpin,
    backend: impl AsyncRead + AsyncWrite,
    streams: Streams,
) {
    let (mut sender, mut receiver) = web_socket::open(client).await;
    let (mut from_backend, mut to_backend) = tokio::io::split(backend);
    let (channels, accepted, (pinged, pings)) =
        (streams.channels(), Notify::new(), mpsc::channel(1));
    let (status, has_left) = tokio::select! {
        left = input(&mut receiver, &mut to_backend, &channels, &accepted, pings) => (None, left),
        status = output(&mut from_backend, &mut sender, &channels, &accepted, pinged) => (status, false),
    };
    // A runtime drops the input that the command has not read yet when its connection ends. A
    // terminal has no end of input to wait for.
    let unread_input = async move {
        if has_left && streams.stdin && !streams.tty {
            let mut sink = tokio::io::sink();
            let discarding = tokio::io::copy(&mut from_backend, &mut sink);
            drop(tokio::time::timeout(ABANDONED_MAX, discarding).await);
        }
        drop((from_backend, to_backend));
    };
    let status = outcome::reported(&status.unwrap_or_default());
    tokio::join!(finish(sender, receiver, &status), unread_input);
}

/// Serves a client whose command has not started.
pub(crate) async fn fail(client: impl AsyncRead + AsyncWrite + Unpin, status: &Value) {
    let (sender, receiver) = web_socket::open(client).await;
    finish(sender, receiver, status).await;
}

async fn finish<S: AsyncRead + AsyncWrite + Unpin>(
    mut sender: Sender<S>,
    receiver: Receiver<S>,
    status: &Value,
) {
    let _sent = sender.send([&[ERROR], status.to_string().as_bytes()].concat()).await;
    sender.close(receiver).await;
}

/// Opens the streams, and passes on the client's messages until it leaves; `false` if they are not
/// accepted. Failed writes are ignored, because the backend's last output says why it has left.
async fn input(
    client: &mut Receiver<impl AsyncRead + AsyncWrite + Unpin>,
    mut backend: impl AsyncWrite + Unpin,
    channels: &[u8],
    accepted: &Notify,
    mut pings: mpsc::Receiver<u32>,
) -> bool {
    let streams = channels.iter().map(|&it| (stream_of(it), STREAM_TYPES[usize::from(it)]));
    let frames = spdy::open(streams);
    drop(write(&mut backend, &frames).await);
    // The backend drops the data of a stream that it has not accepted yet.
    if tokio::time::timeout(ACCEPT_MAX, accepted.notified()).await.is_err() {
        return false;
    }
    let mut open = channels.to_vec();
    open.retain(|channel| matches!(*channel, STDIN | RESIZE));
    loop {
        let message = tokio::select! {
            message = client.next() => message,
            Some(id) = pings.recv() => {
                drop(write(&mut backend, &spdy::ping(id)).await);
                continue;
            }
        };
        let Some(message) = message else { break };
        match &message[..] {
            [CLOSE, channel] if open.contains(channel) => {
                open.retain(|other| other != channel);
                drop(write(&mut backend, &spdy::end(stream_of(*channel))).await);
            }
            [channel, bytes @ ..] if open.contains(channel) => {
                for part in bytes.chunks(CHUNK_BYTES) {
                    drop(write(&mut backend, &spdy::data(stream_of(*channel), part)).await);
                }
            }
            _ => {}
        }
    }
    if open.contains(&STDIN) {
        drop(write(&mut backend, &spdy::end(stream_of(STDIN))).await);
    }
    true
}

/// Passes on the backend's output, and returns the command's Status. `None` if the client has left.
async fn output(
    mut backend: impl AsyncRead + Unpin,
    client: &mut Sender<impl AsyncRead + AsyncWrite + Unpin>,
    channels: &[u8],
    accepted: &Notify,
    pinged: mpsc::Sender<u32>,
) -> Option<Vec<u8>> {
    let (mut unaccepted, mut open) = (channels.to_vec(), channels.to_vec());
    open.retain(|channel| matches!(*channel, STDOUT | STDERR | ERROR));
    // Clients take this empty message as the sign that the connection stands.
    client.send(vec![*open.first()?]).await?;
    let (mut decoder, mut buffer, mut status) =
        (Decoder::default(), BytesMut::new(), Vec::<u8>::new());
    while !open.is_empty() {
        match decoder.decode(&mut buffer) {
            Ok(Some(Event::Reply(stream))) => {
                unaccepted.retain(|channel| stream_of(*channel) != stream);
                if unaccepted.is_empty() {
                    accepted.notify_one();
                }
            }
            Ok(Some(Event::Data(stream, bytes))) => {
                match open.iter().copied().find(|channel| stream_of(*channel) == stream) {
                    Some(ERROR) => status.extend(bytes.iter().take(CHUNK_BYTES - status.len())),
                    Some(channel) => client.send([&[channel], &bytes[..]].concat()).await?,
                    None => {}
                }
            }
            Ok(Some(Event::End(stream))) => open.retain(|channel| stream_of(*channel) != stream),
            // Output must not wait for input, so a ping is dropped while another is unanswered.
            Ok(Some(Event::Ping(id))) => _ = pinged.try_send(id),
            Ok(None) => {
                buffer.reserve(CHUNK_BYTES);
                if !backend.read_buf(&mut buffer).await.is_ok_and(|read| read > 0) {
                    break;
                }
            }
            Err(_) => break,
        }
    }
    Some(status)
}

#[cfg(test)]
mod tests {
    use futures_util::{SinkExt as _, StreamExt as _};
    use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
    use tokio_tungstenite::WebSocketStream;
    use tokio_tungstenite::tungstenite::Message;
    use tokio_tungstenite::tungstenite::protocol::Role;

    use super::*;
    use crate::spdy::tests::reply;

    type Client = WebSocketStream<DuplexStream>;

    async fn expect(backend: &mut DuplexStream, expected: &[u8]) {
        let mut read = vec![0; expected.len()];
        backend.read_exact(&mut read).await.unwrap();
        assert_eq!(read, expected);
    }

    async fn next(client: &mut Client) -> Vec<u8> {
        client.next().await.unwrap().unwrap().into_data().into()
    }

    async fn opened(streams: Streams, expected: &[(u32, &str)]) -> (Client, DuplexStream) {
        let ((client, near), (mut backend, far)) = (duplex(1024), duplex(1024));
        tokio::spawn(run(near, far, streams));
        expect(&mut backend, &spdy::open(expected.iter().copied())).await;
        for (stream, _) in expected {
            backend.write_all(&reply(*stream)).await.unwrap();
        }
        (WebSocketStream::from_raw_socket(client, Role::Client, None).await, backend)
    }

    #[tokio::test]
    async fn input_can_end_before_output_and_the_status_comes_last() {
        let streams = Streams { stdin: true, stdout: true, stderr: true, tty: true };
        let expected = [(1, "stdin"), (3, "stdout"), (7, "error"), (9, "resize")];
        let (mut client, mut backend) = opened(streams, &expected).await;
        for message in [&b"\0in"[..], b"\x01no", b"", b"\xff\0", b"\0late", b"\x04{}"] {
            client.send(Message::binary(message.to_vec())).await.unwrap();
        }
        let sent = [spdy::data(1, b"in"), spdy::end(1), spdy::data(9, b"{}")];
        expect(&mut backend, &sent.concat()).await;
        backend.write_all(&spdy::ping(2)).await.unwrap();
        expect(&mut backend, &spdy::ping(2)).await;
        let frames = [
            spdy::data(7, b"{"),
            spdy::data(7, br#""status":"Success"}"#),
            spdy::end(7),
            spdy::data(3, b"out"),
        ];
        backend.write_all(&[frames.concat(), spdy::end(3)].concat()).await.unwrap();
        for expected in [&b"\x01"[..], b"\x01out", b"\x03{\"status\":\"Success\"}"] {
            assert_eq!(next(&mut client).await, expected);
        }
        assert!(client.next().await.unwrap().unwrap().is_close());
    }

    #[tokio::test]
    async fn a_backend_that_leaves_without_a_status_is_a_failure() {
        let (mut client, backend) = opened(Streams::default(), &[(7, "error")]).await;
        drop(backend);
        assert_eq!(next(&mut client).await, [ERROR]);
        let status = api::json::parse(&next(&mut client).await[1..]).unwrap();
        assert_eq!(status["status"], "Failure");
    }

    #[tokio::test(start_paused = true)]
    async fn a_command_can_read_the_input_of_a_client_that_has_left() {
        let streams = Streams { stdin: true, stdout: true, ..Streams::default() };
        let expected = [(1, "stdin"), (3, "stdout"), (7, "error")];
        let (mut client, mut backend) = opened(streams, &expected).await;
        client.send(Message::binary(&b"\0in"[..])).await.unwrap();
        client.close(None).await.unwrap();
        let left = tokio::time::Instant::now();
        while client.next().await.is_some() {}
        expect(&mut backend, &[spdy::data(1, b"in"), spdy::end(1)].concat()).await;
        backend.write_all(&spdy::data(3, &[0; CHUNK_BYTES])).await.unwrap();
        assert_eq!(backend.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(left.elapsed().as_secs(), ABANDONED_MAX.as_secs());
    }

    #[tokio::test]
    async fn a_client_that_leaves_ends_the_backends_connection() {
        let (client, mut backend) = opened(Streams::default(), &[(7, "error")]).await;
        drop(client);
        assert_eq!(backend.read(&mut [0]).await.unwrap(), 0);
    }
}
