//! Follows where sled has last written in its log. That is not the end of the file, because sled
//! reuses segments and fills them with zeros.

use std::fs::File;
use std::io;

use super::log::SEGMENT_BYTES;
use super::scan::{
    LogMessage, MessageStart, SEGMENT_HEADER_BYTES, UNUSED_BYTES_MAX, find_segments, read_up_to_end,
};

const MESSAGE_HEADER_BYTES_MAX: usize = 32;

/// The last message of the newest segment. Offsets are in the file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct LogEnd {
    segment_position: u64,
    segment_offset: u64,
    message_offset: u64,
    checksum: [u8; MessageStart::CHECKSUM_BYTES],
    next_offset: u64,
}

impl LogEnd {
    /// `None` if the newest segment has no message.
    pub(super) fn find(log: &File) -> io::Result<Option<Self>> {
        let Some((position, offset)) = find_segments(log)?.pop_last() else { return Ok(None) };
        let start = Self {
            segment_position: position,
            segment_offset: offset,
            message_offset: offset,
            checksum: [0; MessageStart::CHECKSUM_BYTES],
            next_offset: offset + SEGMENT_HEADER_BYTES as u64,
        };
        start.next_in_segment(log)?.map(|first| first.last_in_segment(log)).transpose()
    }

    /// Like [`Self::find`], but usually reads only the messages that were written since `self`.
    pub(super) fn advance(self, log: &File) -> io::Result<Option<Self>> {
        let last = self.last_in_segment(log)?;
        let is_finished = last.room_in_segment() <= UNUSED_BYTES_MAX;
        if is_finished || last == self { Self::find(log) } else { Ok(Some(last)) }
    }

    /// Whether the message is still there. sled does not free its segment during the next write:
    /// that takes several later segments that are durable. A write that large is a batch, which
    /// becomes durable only as a whole.
    pub(super) fn is_in(&self, log: &File) -> io::Result<bool> {
        let mut checksum = [0; MessageStart::CHECKSUM_BYTES];
        Ok(read_up_to_end(log, self.message_offset, &mut checksum)? == self.checksum)
    }

    fn last_in_segment(mut self, log: &File) -> io::Result<Self> {
        while let Some(next) = self.next_in_segment(log)? {
            self = next;
        }
        Ok(self)
    }

    fn next_in_segment(&self, log: &File) -> io::Result<Option<Self>> {
        let mut start = [0; MessageStart::BYTES_MAX];
        let mut start = read_up_to_end(log, self.next_offset, &mut start)?;
        let start = MessageStart::take(&mut start);
        let Some(start) = start.filter(|it| it.body_bytes <= self.room_in_segment()) else {
            return Ok(None);
        };

        let mut bytes = vec![0; MESSAGE_HEADER_BYTES_MAX + start.body_bytes as usize];
        let bytes = read_up_to_end(log, self.next_offset, &mut bytes)?;
        Ok(LogMessage::parse(bytes, self.segment_position).map(|message| Self {
            message_offset: self.next_offset,
            checksum: start.checksum,
            next_offset: self.next_offset + message.bytes as u64,
            ..*self
        }))
    }

    fn room_in_segment(&self) -> u64 {
        (self.segment_offset + SEGMENT_BYTES as u64).saturating_sub(self.next_offset)
    }
}

/// The position after the last message that follows the start of the newest segment without a gap.
pub(super) fn find_position(log: &File) -> io::Result<u64> {
    Ok(match LogEnd::find(log)? {
        Some(end) => end.segment_position + end.next_offset - end.segment_offset,
        None => find_segments(log)?.into_keys().last().unwrap_or(0),
    })
}
