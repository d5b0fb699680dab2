//! SPDY frames from a kubelet. The first byte sets the size of the chunks in which the remaining
//! bytes are passed to the decoder.
//!
//! What must hold: the result does not depend on how the bytes are split, and the decoder leaves
//! fewer than 12 bytes unread, which is the size of a frame header plus an ID.

use relay::spdy::{Decoder, Event};

use crate::bounded;

/// Decodes the frames in chunks of `step` bytes. Returns the events, with one data event for each
/// byte of data, and whether the frames were well formed.
fn decoded(frames: &[u8], step: usize) -> (Vec<Event>, bool) {
    let mut decoder = Decoder::default();
    let mut input = bytes::BytesMut::new();
    let mut events = vec![];
    for part in frames.chunks(step) {
        input.extend_from_slice(part);
        loop {
            match decoder.decode(&mut input) {
                Ok(Some(Event::Data(stream, data))) => {
                    events
                        .extend((0..data.len()).map(|at| Event::Data(stream, data.slice(at..=at))));
                }
                Ok(Some(event)) => events.push(event),
                Ok(None) => break,
                Err(_) => return (events, false),
            }
        }
        assert!(input.len() < 12);
    }
    (events, true)
}

pub(super) fn run(data: &[u8]) {
    let Some((step, frames)) = data.split_first() else { return };
    bounded(|| assert_eq!(decoded(frames, usize::from(*step) + 1), decoded(frames, data.len())));
}
