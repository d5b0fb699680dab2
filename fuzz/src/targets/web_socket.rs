//! WebSocket frames from a client. The first byte sets the size of the chunks in which the
//! remaining bytes are passed to the decoder.
//!
//! What must hold: the result does not depend on how the bytes are split, and the decoder leaves
//! fewer than 139 bytes unread, which is the size of the longest header plus the largest payload of
//! a control frame.

use relay::messages::{Heard, Messages, Part};

use crate::bounded;

/// Decodes the frames in chunks of `step` bytes. Returns the decoder's output, with one part for
/// each byte of a message, and whether the frames were well formed.
fn decoded(frames: &[u8], step: usize) -> (Vec<Heard>, bool) {
    let mut decoder = Messages::default();
    let mut input = bytes::BytesMut::new();
    let mut all = vec![];
    for part in frames.chunks(step) {
        input.extend_from_slice(part);
        loop {
            match decoder.decode(&mut input) {
                Ok(Some(Heard::Part(Part { is_first, bytes }))) => {
                    assert!(!bytes.is_empty());
                    let byte =
                        |at| Part { is_first: is_first && at == 0, bytes: bytes.slice(at..=at) };
                    all.extend((0..bytes.len()).map(byte).map(Heard::Part));
                }
                Ok(Some(heard)) => all.push(heard),
                Ok(None) => break,
                Err(_) => return (all, false),
            }
        }
        assert!(input.len() < 139);
    }
    (all, true)
}

pub(super) fn run(data: &[u8]) {
    let Some((step, frames)) = data.split_first() else { return };
    bounded(|| assert_eq!(decoded(frames, usize::from(*step) + 1), decoded(frames, data.len())));
}
