//! Follows where sled has last written in its log. That is not the end of the file, because sled
//! reuses segments and fills them with zeros.

use std::fs::File;
use std::io;

use super::log::SEGMENT_BYTES;
use super::scan::{
    LogMessage, SEGMENT_HEADER_BYTES, SegmentHeader, UNUSED_BYTES_MAX, find_segments,
    read_up_to_end, take_varint,
};

/// A message begins with its checksum, its kind and its length, which take at most this much.
const MESSAGE_START_BYTES: usize = 14;
const MESSAGE_HEADER_BYTES_MAX: usize = 32;
const CHECKSUM_BYTES: usize = 4;

/// The last message of the newest segment. Offsets are in the file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct LogEnd {
    segment_position: u64,
    segment_offset: u64,
    message_offset: u64,
    checksum: [u8; CHECKSUM_BYTES],
    next_offset: u64,
}

/// What has become of the message of a [`LogEnd`].
pub(super) enum MessageState {
    Unchanged,
    /// Its segment was cut off or holds a later part of a log. sled does both to a free segment.
    SegmentGone,
    /// sled never does this.
    Overwritten,
}

impl LogEnd {
    /// `None` if the newest segment has no message.
    pub(super) fn find(log: &File) -> io::Result<Option<Self>> {
        let Some((position, offset)) = find_segments(log)?.pop_last() else { return Ok(None) };
        let start = Self {
            segment_position: position,
            segment_offset: offset,
            message_offset: offset,
            checksum: [0; CHECKSUM_BYTES],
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

    pub(super) fn state_in(&self, log: &File) -> io::Result<MessageState> {
        let mut checksum = [0; CHECKSUM_BYTES];
        if read_up_to_end(log, self.message_offset, &mut checksum)? == self.checksum {
            return Ok(MessageState::Unchanged);
        }
        let mut header = [0; SEGMENT_HEADER_BYTES];
        let header = read_up_to_end(log, self.segment_offset, &mut header)?;
        let is_reused =
            SegmentHeader::parse(header).is_some_and(|it| it.position > self.segment_position);
        if header.is_empty() || is_reused {
            Ok(MessageState::SegmentGone)
        } else {
            Ok(MessageState::Overwritten)
        }
    }

    fn last_in_segment(mut self, log: &File) -> io::Result<Self> {
        while let Some(next) = self.next_in_segment(log)? {
            self = next;
        }
        Ok(self)
    }

    fn next_in_segment(&self, log: &File) -> io::Result<Option<Self>> {
        let mut start = [0; MESSAGE_START_BYTES];
        let start = read_up_to_end(log, self.next_offset, &mut start)?;
        let Some((checksum, [_kind, length @ ..])) = start.split_first_chunk() else {
            return Ok(None);
        };
        let body_bytes = take_varint(&mut &*length).filter(|it| *it <= self.room_in_segment());
        let Some(body_bytes) = body_bytes else { return Ok(None) };

        let mut bytes = vec![0; MESSAGE_HEADER_BYTES_MAX + body_bytes as usize];
        let bytes = read_up_to_end(log, self.next_offset, &mut bytes)?;
        Ok(LogMessage::parse(bytes, self.segment_position).map(|message| Self {
            message_offset: self.next_offset,
            checksum: *checksum,
            next_offset: self.next_offset + message.bytes as u64,
            ..*self
        }))
    }

    fn room_in_segment(&self) -> u64 {
        (self.segment_offset + SEGMENT_BYTES as u64).saturating_sub(self.next_offset)
    }
}
