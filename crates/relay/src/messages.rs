//! Reads a WebSocket client's messages in parts, as they arrive. tungstenite only parses the frame
//! headers. Its own reader would buffer a whole message, and some clients send an entire file as
//! one message.

use std::io::Cursor;

use bytes::{Buf as _, Bytes, BytesMut};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Control, Data, OpCode};

use crate::error::Malformed;

/// The longest payload of a control frame.
const CONTROL_BYTES_MAX: u64 = 125;

/// What a client has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heard {
    /// Some bytes of a message.
    Part(Part),
    /// A ping with this payload.
    Ping(Vec<u8>),
    /// A close frame.
    Close,
}

/// A non-empty piece of a text or binary message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// Whether this is the first piece of its message.
    pub is_first: bool,
    /// The bytes, without their mask.
    pub bytes: Bytes,
}

/// Reads frames from bytes as they arrive.
#[derive(Debug, Default)]
pub struct Messages {
    /// The number of unread bytes in the current data frame.
    left: u64,
    /// The frame's masking key, rotated to line up with the next unread byte.
    mask: [u8; 4],
    /// Whether the next data frame must continue a message.
    is_unfinished: bool,
    /// Whether no byte of the current message has been read.
    is_first: bool,
}

impl Messages {
    /// Takes the next item from `input`. `None` means that more input is needed, and fewer than 139
    /// bytes (the largest control frame) are left in `input`.
    ///
    /// # Errors
    ///
    /// [`Malformed`]
    pub fn decode(&mut self, input: &mut BytesMut) -> Result<Option<Heard>, Malformed> {
        while self.left == 0 {
            let mut cursor = Cursor::new(&input[..]);
            let parsed = FrameHeader::parse(&mut cursor).map_err(|_| Malformed)?;
            let Some((head, length)) = parsed else { return Ok(None) };
            let head_bytes = cursor.position() as usize;
            // The reserved bits must be clear, because no extension is negotiated. A client must
            // mask every frame.
            let mask = head.mask.filter(|_| !(head.rsv1 || head.rsv2 || head.rsv3));
            let mask = mask.ok_or(Malformed)?;

            match head.opcode {
                OpCode::Data(kind) if (kind == Data::Continue) == self.is_unfinished => {
                    input.advance(head_bytes);
                    self.is_first |= !self.is_unfinished;
                    self.left = length;
                    self.mask = mask;
                    self.is_unfinished = !head.is_final;
                }
                OpCode::Control(kind) if head.is_final && length <= CONTROL_BYTES_MAX => {
                    let end = head_bytes + length as usize;
                    let Some(payload) = input.get(head_bytes..end) else { return Ok(None) };
                    let mut payload = payload.to_vec();
                    input.advance(end);
                    unmask(&mut payload, mask);
                    match kind {
                        Control::Ping => return Ok(Some(Heard::Ping(payload))),
                        Control::Close => return Ok(Some(Heard::Close)),
                        Control::Pong | Control::Reserved(_) => {}
                    }
                }
                OpCode::Data(_) | OpCode::Control(_) => return Err(Malformed),
            }
        }

        if input.is_empty() {
            return Ok(None);
        }
        let mut bytes = input.split_to(self.left.min(input.len() as u64) as usize);
        unmask(&mut bytes, self.mask);
        self.mask.rotate_left(bytes.len() % 4);
        self.left -= bytes.len() as u64;
        let is_first = std::mem::take(&mut self.is_first);
        Ok(Some(Heard::Part(Part { is_first, bytes: bytes.freeze() })))
    }
}

fn unmask(bytes: &mut [u8], mask: [u8; 4]) {
    let wide = u128::from_ne_bytes(std::array::from_fn(|at| mask[at % 4]));
    let (words, rest) = bytes.as_chunks_mut();
    for word in words {
        *word = (u128::from_ne_bytes(*word) ^ wide).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(wide.to_ne_bytes()) {
        *byte ^= mask;
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use tokio_tungstenite::tungstenite::protocol::frame::Frame;

    use super::*;

    fn masked(mut frame: Frame, mask: [u8; 4]) -> Vec<u8> {
        frame.header_mut().mask = Some(mask);
        let mut bytes = Vec::new();
        frame.format(&mut bytes).unwrap();
        bytes
    }

    /// The whole messages, and the payloads of the pings.
    fn decoded(bytes: &[u8], step: usize) -> Result<[Vec<Vec<u8>>; 2], Malformed> {
        let mut decoder = Messages::default();
        let mut input = BytesMut::new();
        let mut messages = Vec::<Vec<u8>>::new();
        let mut pings = Vec::new();
        for part in bytes.chunks(step) {
            input.extend_from_slice(part);
            while let Some(heard) = decoder.decode(&mut input)? {
                match heard {
                    Heard::Part(Part { is_first: true, bytes }) => messages.push(bytes.into()),
                    Heard::Part(part) => messages.last_mut().unwrap().extend(part.bytes),
                    Heard::Ping(payload) => pings.push(payload),
                    Heard::Close => panic!("no test closes"),
                }
            }
            assert!(input.len() < 139);
        }
        Ok([messages, pings])
    }

    proptest! {
        #[test]
        fn fragments_between_pings_are_read_however_they_are_cut(
            messages in vec(vec(prop_oneof![Just(vec![]), vec(any::<u8>(), 0..200)], 1..4), 0..5),
            ping in vec(any::<u8>(), 0..=125),
            mask in any::<[u8; 4]>(),
            step in 1..300_usize,
        ) {
            let mut bytes = Vec::new();
            let mut pings = Vec::new();
            for fragments in &messages {
                for (at, fragment) in fragments.iter().enumerate() {
                    let kind = OpCode::Data(if at == 0 { Data::Binary } else { Data::Continue });
                    let frame = Frame::message(fragment.clone(), kind, at + 1 == fragments.len());
                    for frame in [frame, Frame::ping(ping.clone()), Frame::pong(ping.clone())] {
                        bytes.extend(masked(frame, mask));
                    }
                    pings.push(ping.clone());
                }
            }
            let whole = messages.iter().map(|it| it.concat()).filter(|it| !it.is_empty());
            prop_assert_eq!(decoded(&bytes, step), Ok([whole.collect(), pings]));
        }
    }

    #[test]
    fn a_message_of_any_size_is_passed_on_before_its_end() {
        let frame = [&[0x82, 0xff, 0x7f][..], &[0xff; 7], &[0; 4], b"begin"].concat();
        assert_eq!(decoded(&frame, 99), Ok([vec![b"begin".to_vec()], vec![]]));
    }

    #[test]
    fn frames_that_the_protocol_forbids_are_malformed() {
        for (why, frame) in [
            ("no mask", &[0x82, 0][..]),
            ("compressed", &[0xc2, 0x80, 0, 0, 0, 0]),
            ("unknown opcode", &[0x83, 0x80, 0, 0, 0, 0]),
            ("nothing to continue", &[0x80, 0x80, 0, 0, 0, 0]),
            ("nested message", &[0x02, 0x80, 0, 0, 0, 0, 0x82, 0x80, 0, 0, 0, 0]),
            ("fragmented ping", &[0x09, 0x80, 0, 0, 0, 0]),
            ("long ping", &[0x89, 0xfe, 0, 126, 0, 0, 0, 0]),
        ] {
            assert_eq!(decoded(frame, 1), Err(Malformed), "{why}");
        }
    }
}
