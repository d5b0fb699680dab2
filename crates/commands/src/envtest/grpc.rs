//! Answers every gRPC call on a connection with the same error.
//!
//! This writes HTTP/2 frames itself, because some calls of etcd's client have a whole URL as their
//! `:authority`. h2 resets such a stream, and the user sees only `PROTOCOL_ERROR`.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The limit of HTTP/2 for a frame's payload, unless a setting raises it.
const PAYLOAD_BYTES_MAX: u32 = 16 << 10;
/// etcd's clients do not retry after this status.
const UNIMPLEMENTED: &str = "12";

// Types of frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;

// Flags of frames.
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// Whether the client speaks HTTP/2. Like etcd, this treats all HTTP/2 without TLS as gRPC.
pub(super) async fn is_grpc(stream: &TcpStream) -> bool {
    let mut method = [0; 4];
    stream.peek(&mut method).await.is_ok() && PREFACE.starts_with(&method)
}

/// Fails each call with `message`. Returns an error when the connection ends.
pub(super) async fn refuse_calls(mut stream: TcpStream, message: &str) -> io::Result<()> {
    let response = header_block(&[
        (":status", "200"),
        ("content-type", "application/grpc"),
        ("grpc-status", UNIMPLEMENTED),
        ("grpc-message", message),
    ]);
    stream.read_exact(&mut [0; PREFACE.len()]).await?;
    stream.write_all(&frame(SETTINGS, 0, 0, &[])).await?;

    loop {
        let [high, middle, low, kind] = stream.read_u32().await?.to_be_bytes();
        let flags = stream.read_u8().await?;
        let id = stream.read_u32().await?;
        let length = u32::from_be_bytes([0, high, middle, low]);
        if length > PAYLOAD_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut payload = vec![0; length as usize];
        stream.read_exact(&mut payload).await?;

        let reply = match kind {
            HEADERS => frame(HEADERS, END_HEADERS | END_STREAM, id, &response),
            DATA if length > 0 => frame(WINDOW_UPDATE, 0, 0, &length.to_be_bytes()),
            SETTINGS if flags & ACK == 0 => frame(SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => frame(PING, ACK, 0, &payload),
            _ => continue,
        };
        stream.write_all(&reply).await?;
    }
}

fn frame(kind: u8, flags: u8, stream_id: u32, payload: &[u8]) -> Vec<u8> {
    let [.., high, middle, low] = payload.len().to_be_bytes();
    [&[high, middle, low, kind, flags][..], &stream_id.to_be_bytes()[..], payload].concat()
}

/// Encodes headers as HPACK literals, which need no table. Names and values must be at most 254
/// bytes long.
fn header_block(headers: &[(&str, &str)]) -> Vec<u8> {
    let text = |text: &str| match text.len() as u8 {
        short @ ..127 => [&[short][..], text.as_bytes()].concat(),
        long => [&[127, long - 127][..], text.as_bytes()].concat(),
    };
    headers.iter().flat_map(|(name, value)| [vec![0], text(name), text(value)].concat()).collect()
}
