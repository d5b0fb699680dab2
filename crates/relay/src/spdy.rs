//! The frames of SPDY/3.1 that the client of a remote command needs.
//!
//! Kubernetes does not use SPDY flow control, and the headers of a reply carry no information. So
//! headers are written uncompressed and never read. A frame's data is passed on as it arrives.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::error::Malformed;

pub(crate) const HEAD_BYTES: usize = 8;
const CONTROL: u32 = 1 << 31;
const VERSION: u32 = 3;
const FIN: u8 = 1;

const SYN_STREAM: u32 = 1;
const SYN_REPLY: u32 = 2;
const RST_STREAM: u32 = 3;
const PING: u32 = 6;
const HEADERS: u32 = 8;

/// What a backend has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The backend accepted the stream with this ID.
    Reply(u32),
    /// Some bytes of a stream.
    Data(u32, Bytes),
    /// The backend closed or reset the stream with this ID.
    End(u32),
    /// A ping with this ID.
    Ping(u32),
}

/// Reads frames from bytes as they arrive.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The number of unread payload bytes in the current frame.
    left: usize,
    /// The stream that the payload belongs to. If `None`, the payload is skipped.
    stream: Option<u32>,
    /// The stream that ends with the current frame.
    ends: Option<u32>,
}

impl Decoder {
    /// Takes the next event from `input`. `None` means that more input is needed, and fewer than 12
    /// bytes are left in `input`.
    ///
    /// # Errors
    ///
    /// For a control frame of another version, or one that is too short for its type.
    pub fn decode(&mut self, input: &mut BytesMut) -> Result<Option<Event>, Malformed> {
        loop {
            if self.left > 0 {
                if input.is_empty() {
                    return Ok(None);
                }
                let part = input.split_to(self.left.min(input.len()));
                self.left -= part.len();
                match self.stream {
                    Some(stream) => return Ok(Some(Event::Data(stream, part.freeze()))),
                    None => continue,
                }
            }

            if let Some(stream) = self.ends.take() {
                return Ok(Some(Event::End(stream)));
            }

            let Some((first, second)) = nth_u32(input, 0).zip(nth_u32(input, 1)) else {
                return Ok(None);
            };
            let is_last = second.to_be_bytes()[0] & FIN != 0;
            let length = (second & 0x00ff_ffff) as usize;
            let kind = first & 0xffff;
            let mut event = None;
            if first & CONTROL == 0 {
                self.stream = Some(first);
                self.ends = is_last.then_some(first);
            } else if (first & !CONTROL) >> 16 != VERSION {
                return Err(Malformed);
            } else if matches!(kind, SYN_REPLY | RST_STREAM | PING | HEADERS) {
                if length < 4 {
                    return Err(Malformed);
                }
                let Some(id) = nth_u32(input, 2) else { return Ok(None) };
                let ends = kind == RST_STREAM || (is_last && kind != PING);
                self.stream = None;
                self.ends = ends.then_some(id & !CONTROL);
                event = match kind {
                    SYN_REPLY => Some(Event::Reply(id & !CONTROL)),
                    PING => Some(Event::Ping(id)),
                    _ => None,
                };
            } else {
                self.stream = None;
            }

            input.advance(HEAD_BYTES);
            self.left = length;
            if event.is_some() {
                return Ok(event);
            }
        }
    }
}

fn nth_u32(input: &[u8], index: usize) -> Option<u32> {
    input.get(4 * index..)?.first_chunk().copied().map(u32::from_be_bytes)
}

/// The payload must be shorter than 16 MiB.
fn put_frame(frames: &mut Vec<u8>, first: u32, flags: u8, payload: &[u8]) {
    frames.put_u32(first);
    frames.put_u8(flags);
    frames.put_uint(payload.len() as u64, 3);
    frames.put_slice(payload);
}

fn frame(first: u32, flags: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    put_frame(&mut frame, first, flags, payload);
    frame
}

fn control(kind: u32, payload: &[u8]) -> Vec<u8> {
    frame(CONTROL | (VERSION << 16) | kind, 0, payload)
}

pub(crate) fn put_data(frames: &mut Vec<u8>, stream: u32, bytes: &[u8]) {
    put_frame(frames, stream, 0, bytes);
}

pub(crate) fn end(stream: u32) -> Vec<u8> {
    frame(stream, FIN, &[])
}

pub(crate) fn ping(id: u32) -> Vec<u8> {
    control(PING, &id.to_be_bytes())
}

/// Builds the `SYN_STREAM` frames for all streams of a connection, from their IDs and `streamtype`.
pub(crate) fn open<'a>(streams: impl Iterator<Item = (u32, &'a str)>) -> Vec<u8> {
    let mut frames = Vec::new();
    for (stream, kind) in streams {
        let mut headers = Vec::new();
        headers.put_u32(1);
        for text in ["streamtype", kind] {
            headers.put_uint(text.len() as u64, 4);
            headers.put_slice(text.as_bytes());
        }

        let mut payload = Vec::new();
        payload.put_u32(stream);
        // No associated stream, priority or slot.
        payload.put_bytes(0, 6);

        // The headers of all frames form one zlib stream, whose header is in the first frame. Each
        // frame adds an uncompressed ("stored") block, and then an empty block as a sync flush.
        if frames.is_empty() {
            payload.put_slice(&[0x78, 0x01]);
        }
        for block in [&headers[..], &[]] {
            payload.put_u8(0);
            payload.put_uint_le(block.len() as u64, 2);
            payload.put_uint_le(!(block.len() as u64) & 0xffff, 2);
            payload.put_slice(block);
        }

        frames.extend(control(SYN_STREAM, &payload));
    }
    frames
}

#[cfg(test)]
pub(crate) mod tests {
    use flate2::{Decompress, FlushDecompress};
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    pub(crate) fn data(stream: u32, bytes: &[u8]) -> Vec<u8> {
        frame(stream, 0, bytes)
    }

    pub(crate) fn reply(stream: u32) -> Vec<u8> {
        control(SYN_REPLY, &[&stream.to_be_bytes()[..], b"headers"].concat())
    }

    /// The events with their data byte by byte, and whether the input was well formed.
    fn decoded(bytes: &[u8], step: usize) -> (Vec<Event>, bool) {
        let mut decoder = Decoder::default();
        let mut input = BytesMut::new();
        let mut events = vec![];
        for part in bytes.chunks(step) {
            input.extend_from_slice(part);
            loop {
                match decoder.decode(&mut input) {
                    Ok(Some(Event::Data(stream, bytes))) => events.extend(single(stream, &bytes)),
                    Ok(Some(event)) => events.push(event),
                    Ok(None) => break,
                    Err(Malformed) => return (events, false),
                }
            }
            assert!(input.len() < 12);
        }
        (events, true)
    }

    fn single(stream: u32, bytes: &[u8]) -> Vec<Event> {
        bytes.iter().map(|byte| Event::Data(stream, vec![*byte].into())).collect()
    }

    fn any_frame() -> impl Strategy<Value = (Vec<u8>, Vec<Event>)> {
        (0..6, 1..9_u32, vec(any::<u8>(), 0..40)).prop_map(|(kind, id, bytes)| match kind {
            0 => (data(id, &bytes), single(id, &bytes)),
            1 => (end(id), vec![Event::End(id)]),
            2 => (reply(id), vec![Event::Reply(id)]),
            3 => (ping(id), vec![Event::Ping(id)]),
            4 => (control(RST_STREAM, &[id.to_be_bytes(), [0; 4]].concat()), vec![Event::End(id)]),
            _ => (control(9, &bytes), vec![]),
        })
    }

    proptest! {
        #[test]
        fn frames_are_read_however_they_are_cut(frames in vec(any_frame(), 0..9), step in 1..60_usize) {
            let (bytes, events): (Vec<_>, Vec<_>) = frames.into_iter().unzip();
            prop_assert_eq!(decoded(&bytes.concat(), step), (events.concat(), true));
        }

        #[test]
        fn any_bytes_are_read_alike_however_they_are_cut(
            bytes in vec(prop::sample::select(vec![0_u8, 0, 0, 1, 2, 3, 6, 8, 0x80]), 0..99),
            step in 1..20_usize,
        ) {
            prop_assert_eq!(decoded(&bytes, step), decoded(&bytes, 99));
        }
    }

    #[test]
    fn other_versions_and_short_frames_are_malformed() {
        assert!(!decoded(&[0x80, 2, 0, 6, 0, 0, 0, 4, 0, 0, 0, 1], 99).1);
        assert!(!decoded(&control(PING, &[1]), 99).1);
    }

    #[test]
    fn each_frame_that_opens_a_stream_inflates_to_its_headers() {
        let frames = open([(1, "error"), (3, "stdin")].into_iter());
        let mut zlib = Decompress::new(true);
        let mut rest = &frames[..];
        for (stream, kind) in [(1, "error"), (3, "stdin")] {
            assert_eq!((nth_u32(rest, 0), nth_u32(rest, 2)), (Some(0x8003_0001), Some(stream)));
            let frame;
            (frame, rest) = rest.split_at(HEAD_BYTES + nth_u32(rest, 1).unwrap() as usize);
            let mut headers = Vec::with_capacity(99);
            zlib.decompress_vec(&frame[18..], &mut headers, FlushDecompress::Sync).unwrap();
            assert_eq!(
                headers,
                format!("\0\0\0\x01\0\0\0\x0astreamtype\0\0\0\x05{kind}").as_bytes()
            );
        }
    }
}
