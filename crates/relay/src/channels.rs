//! Translates between the WebSocket subprotocol `v5.channel.k8s.io` and a backend's SPDY streams.
//! The first byte of each message is its channel.

use std::time::Duration;

use api::json::Fields as _;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::sync::{Notify, mpsc};

use crate::messages::Part;
use crate::outcome;
use crate::source::ChunkReader;
use crate::spdy::{self, Decoder, Event};
use crate::splice::write;
use crate::web_socket::{self, Receiver, Sender};

/// How long a backend may take to accept the streams.
const ACCEPT_MAX: Duration = Duration::from_secs(30);
/// The pause before a client is told that the upgrade to the backend failed. Older releases of
/// client-go discard a message that arrives before they have set up their streams. kube-apiserver
/// gives them that time by calling the kubelet only after the handshake.
const REFUSAL_PAUSE: Duration = Duration::from_millis(200);
/// How long a command may keep reading its buffered stdin after the client has disconnected.
const ABANDONED_MAX: Duration = Duration::from_secs(300);
/// How much output is discarded after the client has disconnected. It is enough for a command to
/// echo all the input that the sockets in between can buffer.
const ABANDONED_BYTES_MAX: u64 = 32 << 20;
/// The idle time after which a backend is pinged, because container runtimes close idle
/// connections.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// The ID of the keep-alive pings. In SPDY, a client's ping IDs are odd and a server's are even.
const PING_ID: u32 = 1;
/// How much of a command's Status is kept.
const STATUS_BYTES_MAX: usize = 32 * 1024;

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const ERROR: u8 = 3;
const RESIZE: u8 = 4;
/// A marker instead of a channel: the client closes the channel that the second byte names.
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
    /// Standard error. With a terminal it is merged into standard output.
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

/// The SPDY stream ID of a channel. Streams that a client opens must have odd, increasing IDs.
fn stream_of(channel: u8) -> u32 {
    2 * u32::from(channel) + 1
}

/// Relays a remote command between a WebSocket client and a SPDY backend. Returns whether the
/// command ran to its end, with any exit code.
pub(crate) async fn run(
    client: impl AsyncRead + AsyncWrite,
    backend: impl AsyncRead + AsyncWrite,
    streams: Streams,
) -> bool {
    let (mut sender, mut receiver) = web_socket::open(client);
    let (mut from_backend, mut to_backend) = tokio::io::split(backend);
    let channels = streams.channels();
    let accepted = Notify::new();
    let (pinged, pings) = mpsc::channel(1);

    let (status, has_left_input) = tokio::select! {
        left = input(&mut receiver, &mut to_backend, &channels, &accepted, pings) => (None, left),
        status = output(&mut from_backend, &mut sender, &channels, &accepted, pinged) => (status, false),
    };

    // If the client has sent stdin and disconnected, keep the backend's connection open for a
    // while, because the container runtime drops unread stdin when that connection closes. This is
    // skipped for a terminal, which has no end of input to wait for.
    let unread_input = async move {
        if has_left_input && !streams.tty {
            let mut output = (&mut from_backend).take(ABANDONED_BYTES_MAX);
            let mut sink = tokio::io::sink();
            let discarding = tokio::io::copy(&mut output, &mut sink);
            drop(tokio::time::timeout(ABANDONED_MAX, discarding).await);
        }
        drop((from_backend, to_backend));
    };

    let status = outcome::reported(&status.unwrap_or_default());
    tokio::join!(finish(sender, receiver, &status), unread_input);
    status.text("status") == "Success" || status.text("reason") == "NonZeroExitCode"
}

/// Sends `status` to a client whose command could not be started, and closes the WebSocket.
pub(crate) async fn fail(client: impl AsyncRead + AsyncWrite, status: &Value) {
    tokio::time::sleep(REFUSAL_PAUSE).await;
    let (sender, receiver) = web_socket::open(client);
    finish(sender, receiver, status).await;
}

async fn finish<S: AsyncRead + AsyncWrite>(
    mut sender: Sender<S>,
    receiver: Receiver<S>,
    status: &Value,
) {
    if !receiver.has_ended() {
        sender.queue(&[&[ERROR], status.to_string().as_bytes()]);
    }
    sender.close(receiver).await;
}

/// Turns a client's messages into SPDY frames.
struct SpdyTranslator {
    /// The channels on which the client may still send.
    open: Vec<u8>,
    /// The channel of the current message.
    channel: Option<u8>,
    /// Whether the client has sent any standard input.
    has_input: bool,
}

impl SpdyTranslator {
    fn frames(&mut self, parts: Vec<Part>) -> Vec<u8> {
        let size = parts.iter().map(|part| spdy::HEAD_BYTES + part.bytes.len()).sum();
        let mut frames = Vec::with_capacity(size);
        for Part { is_first, bytes } in parts {
            let mut bytes = &bytes[..];
            if is_first {
                self.channel = bytes.split_off_first().copied();
            }
            match (self.channel, bytes) {
                (Some(CLOSE), [channel, ..]) => {
                    self.channel = None;
                    if let Some(at) = self.open.iter().position(|open| open == channel) {
                        frames.extend(spdy::end(stream_of(self.open.remove(at))));
                    }
                }
                (Some(channel), [_, ..]) if self.open.contains(&channel) => {
                    self.has_input |= channel == STDIN;
                    spdy::put_data(&mut frames, stream_of(channel), bytes);
                }
                _ => {}
            }
        }
        frames
    }
}

/// Opens the SPDY streams, and forwards the client's messages until it disconnects. Returns whether
/// the client sent any stdin. Failed writes are ignored, because the backend's remaining output
/// says why it has closed.
async fn input(
    client: &mut Receiver<impl AsyncRead>,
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
    let mut translator = SpdyTranslator { open, channel: None, has_input: false };
    loop {
        let frames = tokio::select! {
            parts = client.next() => match parts {
                Some(parts) => translator.frames(parts),
                None => break,
            },
            Some(id) = pings.recv() => spdy::ping(id),
        };
        drop(write(&mut backend, &frames).await);
    }

    if translator.open.contains(&STDIN) {
        drop(write(&mut backend, &spdy::end(stream_of(STDIN))).await);
    }
    translator.has_input
}

/// Passes on the backend's output, and returns the command's Status. `None` if the client has left.
async fn output(
    backend: impl AsyncRead + Unpin,
    client: &mut Sender<impl AsyncRead + AsyncWrite>,
    channels: &[u8],
    accepted: &Notify,
    pinged: mpsc::Sender<u32>,
) -> Option<Vec<u8>> {
    let mut unaccepted = channels.to_vec();
    let mut open = channels.to_vec();
    open.retain(|channel| matches!(*channel, STDOUT | STDERR | ERROR));

    // Clients take this empty message as the signal that the connection is established.
    client.queue(&[&[*open.first()?]]);

    let mut decoder = Decoder::default();
    let mut backend = ChunkReader::new(backend);
    let mut status = Vec::<u8>::new();
    while !open.is_empty() {
        match decoder.decode(&mut backend.buffer) {
            Ok(Some(Event::Reply(stream))) => {
                unaccepted.retain(|channel| stream_of(*channel) != stream);
                if unaccepted.is_empty() {
                    accepted.notify_one();
                }
            }
            Ok(Some(Event::Data(stream, bytes))) => {
                match open.iter().copied().find(|channel| stream_of(*channel) == stream) {
                    Some(ERROR) => {
                        status.extend(bytes.iter().take(STATUS_BYTES_MAX - status.len()));
                    }
                    Some(channel) => client.queue(&[&[channel], &bytes]),
                    None => {}
                }
            }
            Ok(Some(Event::End(stream))) => open.retain(|channel| stream_of(*channel) != stream),
            Ok(Some(Event::Ping(PING_ID))) => {}
            // Output must not wait for input, so a ping is dropped while another is unanswered.
            Ok(Some(Event::Ping(id))) => _ = pinged.try_send(id),
            Ok(None) => {
                // The idle timer starts only after the flush to the client. During a slow flush the
                // backend may have closed, and a ping would then reset the connection and lose its
                // last output.
                let next = async { tokio::time::timeout(PING_INTERVAL, backend.read()).await };
                match client.flush_until(next).await? {
                    Ok(Ok(1..)) => {}
                    Ok(_) => break,
                    Err(_silent) => _ = pinged.try_send(PING_ID),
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
    use crate::CHUNK_BYTES;
    use crate::spdy::tests::{data, reply};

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
        let (client, near) = duplex(1024);
        let (mut backend, far) = duplex(1024);
        tokio::spawn(run(near, far, streams));
        expect(&mut backend, &spdy::open(expected.iter().copied())).await;
        for (stream, _) in expected {
            backend.write_all(&reply(*stream)).await.unwrap();
        }
        (WebSocketStream::from_raw_socket(client, Role::Client, None).await, backend)
    }

    #[tokio::test(start_paused = true)]
    async fn input_can_end_before_output_and_the_status_comes_last() {
        let streams = Streams { stdin: true, stdout: true, stderr: true, tty: true };
        let expected = [(1, "stdin"), (3, "stdout"), (7, "error"), (9, "resize")];
        let (mut client, mut backend) = opened(streams, &expected).await;
        for message in [&b"\0in"[..], b"\x01no", b"", b"\xff\0", b"\0late", b"\x04{}"] {
            client.send(Message::binary(message.to_vec())).await.unwrap();
        }
        let sent = [data(1, b"in"), spdy::end(1), data(9, b"{}")];
        expect(&mut backend, &sent.concat()).await;
        backend.write_all(&spdy::ping(2)).await.unwrap();
        expect(&mut backend, &spdy::ping(2)).await;
        let frames =
            [data(7, b"{"), data(7, br#""status":"Success"}"#), spdy::end(7), data(3, b"out")];
        backend.write_all(&[frames.concat(), spdy::end(3)].concat()).await.unwrap();
        for expected in [&b"\x01"[..], b"\x01out", b"\x03{\"status\":\"Success\"}"] {
            assert_eq!(next(&mut client).await, expected);
        }
        assert!(client.next().await.unwrap().unwrap().is_close());
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_leaves_the_client_time_to_set_up_its_streams() {
        let (client, near) = duplex(1024);
        let start = tokio::time::Instant::now();
        tokio::spawn(async { fail(near, &serde_json::json!({ "code": 500 })).await });
        let mut client = WebSocketStream::from_raw_socket(client, Role::Client, None).await;
        assert_eq!(next(&mut client).await, b"\x03{\"code\":500}");
        assert_eq!(start.elapsed(), REFUSAL_PAUSE);
    }

    #[test]
    fn a_messages_channel_holds_for_all_its_parts() {
        let parts =
            [(true, "\0"), (false, "\x04a"), (true, "\x01"), (false, "\0b"), (true, "\x04c")];
        let parts = parts.map(|(is_first, text)| Part { is_first, bytes: text.into() });
        let mut translator =
            SpdyTranslator { open: vec![STDIN, RESIZE], channel: None, has_input: false };
        assert_eq!(translator.frames(parts.into()), [data(1, b"\x04a"), data(9, b"c")].concat());
        let close = [(true, CLOSE), (false, STDIN), (false, RESIZE)];
        let frames = close.map(|(is_first, byte)| {
            translator.frames(vec![Part { is_first, bytes: vec![byte].into() }])
        });
        assert_eq!(frames, [vec![], spdy::end(1), vec![]]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_backend_is_pinged_while_it_is_silent_and_not_while_its_output_waits() {
        let (_client, mut backend) =
            opened(Streams { stdout: true, ..Streams::default() }, &[(3, "stdout"), (7, "error")])
                .await;
        let start = tokio::time::Instant::now();
        for count in 1..4 {
            expect(&mut backend, &spdy::ping(PING_ID)).await;
            assert_eq!(start.elapsed(), PING_INTERVAL * count);
            backend.write_all(&spdy::ping(PING_ID)).await.unwrap();
        }
        backend.write_all(&data(3, &[0; 1500])).await.unwrap();
        assert!(tokio::time::timeout(PING_INTERVAL * 9, backend.read_u8()).await.is_err());
    }

    #[tokio::test]
    async fn a_command_has_run_to_its_end_whatever_its_exit_code() {
        for (status, expected) in [
            (r#"{"status":"Success"}"#, true),
            (
                r#"{"status":"Failure","reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode"}]}}"#,
                true,
            ),
            (r#"{"status":"Failure","reason":"InternalError"}"#, false),
        ] {
            let (client, near) = duplex(1024);
            let (mut backend, far) = duplex(1024);
            backend.write_all(&[data(7, status.as_bytes()), spdy::end(7)].concat()).await.unwrap();
            let client = WebSocketStream::from_raw_socket(client, Role::Client, None).await;
            let ended = tokio::join!(run(near, far, Streams::default()), client.count());
            assert_eq!(ended.0, expected, "{status}");
        }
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
        expect(&mut backend, &[data(1, b"in"), spdy::end(1)].concat()).await;
        backend.write_all(&data(3, &[0; CHUNK_BYTES])).await.unwrap();
        assert_eq!(backend.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(left.elapsed().as_secs(), ABANDONED_MAX.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn endless_output_is_cut_off_after_the_client_has_left() {
        let streams = Streams { stdin: true, stdout: true, ..Streams::default() };
        let expected = [(1, "stdin"), (3, "stdout"), (7, "error")];
        let (mut client, mut backend) = opened(streams, &expected).await;
        client.send(Message::binary(&b"\0in"[..])).await.unwrap();
        client.close(None).await.unwrap();
        expect(&mut backend, &[data(1, b"in"), spdy::end(1)].concat()).await;
        let frame = data(3, &[0; CHUNK_BYTES]);
        let mut taken = 0;
        while backend.write_all(&frame).await.is_ok() {
            taken += frame.len() as u64;
            assert!(taken < 2 * ABANDONED_BYTES_MAX);
        }
        assert!(taken > ABANDONED_BYTES_MAX / 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_leaves_no_input_ends_the_backends_connection() {
        let streams = Streams { stdin: true, ..Streams::default() };
        let (client, mut backend) = opened(streams, &[(1, "stdin"), (7, "error")]).await;
        drop(client);
        let left = tokio::time::Instant::now();
        backend.read_to_end(&mut Vec::new()).await.unwrap();
        assert_eq!(left.elapsed(), Duration::ZERO);
    }
}
