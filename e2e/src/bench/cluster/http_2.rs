//! Enough of an HTTP/2 client to read one response, with the flow control of Go's client.
//!
//! Go sends window updates after every 4 KiB, and the server must read them. The `h2` crate sends
//! them only after megabytes, so `http::Multiplexed` would make watches look cheaper than they are.

use std::io::{self, Cursor, Read, Write as _};

use crate::case::Call;
use crate::error::Error;
use crate::http::{Connection, Introduction, Timeouts};
use crate::target::Target;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// `:status: 200` in HPACK's static table.
const STATUS_OK: u8 = 0x88;
/// The setting for a stream window of 4 MiB.
const STREAM_WINDOW: [u8; 6] = [0, 4, 0, 0x40, 0, 0];
const CONNECTION_WINDOW: u32 = 1 << 30;
/// The windows are refilled once this much was read.
const REFILL_BYTES: u32 = 4 << 10;

/// The response body of a watch, on a connection of its own.
pub(super) struct Body {
    connection: Connection,
    payload: Cursor<Vec<u8>>,
    unrefilled: u32,
}

impl Body {
    /// Sends the request, and fails unless the status is 200.
    pub(super) fn open(target: &Target, call: &Call, timeouts: Timeouts) -> Result<Self, Error> {
        let authority = target.address.authority();
        let pseudo = [
            (":method", "GET"),
            (":scheme", "https"),
            (":authority", &authority),
            (":path", &call.path),
        ];
        let headers = target.message(call)?.headers;

        let mut block = Vec::new();
        for (name, value) in
            pseudo.into_iter().chain(headers.iter().map(|(name, value)| (&**name, &**value)))
        {
            block.push(0);
            for text in [&name.to_lowercase(), value] {
                let length = u8::try_from(text.len()).ok().filter(|length| *length < 127);
                block.push(length.ok_or_else(|| Error::Http(format!("{name} is too long")))?);
                block.extend(text.bytes());
            }
        }

        let request = [
            PREFACE,
            &frame(SETTINGS, 0, 0, &STREAM_WINDOW),
            &frame(WINDOW_UPDATE, 0, 0, &CONNECTION_WINDOW.to_be_bytes()),
            &frame(HEADERS, END_STREAM | END_HEADERS, 1, &block),
        ];
        let client = Introduction { protocols: vec!["h2"], identity: None };
        let mut connection = target.address.connect_as(timeouts, &client)?;
        connection.write_all(&request.concat()).map_err(Error::io("sending"))?;

        let mut body = Self { connection, payload: Cursor::default(), unrefilled: 0 };
        body.next_frame(HEADERS).map_err(Error::io("reading"))?;
        match std::mem::take(body.payload.get_mut()).first() {
            Some(&STATUS_OK) => Ok(body),
            _ => Err(Error::Http(format!("the status is not 200 for {}", call.path))),
        }
    }

    /// Reads the payload of the next frame of a type, and returns its length.
    fn next_frame(&mut self, wanted: u8) -> io::Result<u32> {
        self.payload.set_position(0);
        loop {
            let mut head = [0; 9];
            self.connection.read_exact(&mut head)?;
            let [high, middle, low, kind, flags, ..] = head;
            let length = u32::from_be_bytes([0, high, middle, low]);
            let payload = self.payload.get_mut();
            payload.resize(length as usize, 0);
            self.connection.read_exact(payload)?;
            match (kind, flags) {
                (RST_STREAM | GOAWAY, _) | (DATA, END_STREAM) => {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                (SETTINGS, 0) => self.connection.write_all(&frame(SETTINGS, ACK, 0, &[]))?,
                (PING, 0) => self.connection.write_all(&frame(PING, ACK, 0, payload))?,
                _ if kind == wanted => return Ok(length),
                _ => {}
            }
        }
    }
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.payload.position() == self.payload.get_ref().len() as u64 {
            self.unrefilled += self.next_frame(DATA)?;
            if self.unrefilled >= REFILL_BYTES {
                let bytes = std::mem::take(&mut self.unrefilled).to_be_bytes();
                let updates = [0, 1].map(|stream| frame(WINDOW_UPDATE, 0, stream, &bytes));
                self.connection.write_all(&updates.concat())?;
            }
        }
        self.payload.read(buffer)
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u64).to_be_bytes();
    [&length[5..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}
