//! Finds damage and gaps in sled 0.34's log file, to decide whether recovery needs a snapshot. The
//! scan alone cannot show that a store is intact, because sled also erases segments and removes
//! blob files that it no longer needs. `replay` goes further.
//!
//! The file consists of fixed-size segments, each holding a header and a sequence of checksummed
//! messages.
//!
//! A "position" is a logical offset into everything ever written to the log. It differs from the
//! offset in the file, because sled reuses the file's segments.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::directory::ignore_not_found;
use super::log::SEGMENT_BYTES;

const SEGMENT: u64 = SEGMENT_BYTES as u64;
pub(super) const SEGMENT_HEADER_BYTES: usize = 20;
/// The maximum number of unused bytes at the end of a completed segment. sled fills larger gaps
/// with padding.
const UNUSED_BYTES_MAX: u64 = 32;
/// sled's type tag for the padding that finishes a segment if the next message does not fit.
const PADDING_KIND: u8 = 2;
/// The highest of sled's type tags.
const KIND_MAX: u8 = 11;
/// sled's type tags for log messages whose body is in a blob file.
pub(super) const BLOB_KINDS: [u8; 3] = [7, 9, 11];

/// The result of scanning a log: which parts have valid checksums, and what damage was found.
#[derive(Default)]
pub(super) struct LogScan {
    /// The segments with a valid header, keyed by their position in the log.
    pub(super) segments: BTreeMap<u64, LogSegment>,
    /// The position of the first segment that sled does not know to be durable.
    tail: u64,
    has_damaged_header: bool,
    /// Whether the file ends with a part of a message.
    is_truncated: bool,
}

pub(super) struct LogSegment {
    /// Where the segment begins in the file.
    offset: u64,
    /// The length up to the first message that is missing or damaged.
    valid_bytes: u64,
    /// Whether sled had begun another message, either after the valid ones or in the next segment.
    is_continued: bool,
}

impl LogScan {
    /// Scans every segment of the log.
    pub(super) fn read(log: Option<&File>, blobs: &Path) -> io::Result<Self> {
        let mut scan = Self::default();
        let Some(log) = log else { return Ok(scan) };
        let log_bytes = log.metadata()?.len();
        let erased = vec![0; SEGMENT_BYTES];
        let mut buffer = vec![0; SEGMENT_BYTES];
        for offset in (0..log_bytes).step_by(SEGMENT_BYTES) {
            let bytes = &mut buffer[..SEGMENT.min(log_bytes - offset) as usize];
            log.read_exact_at(bytes, offset)?;
            match SegmentHeader::parse(bytes) {
                Some(header) => scan.add_segment(&header, offset, bytes, blobs),
                None => scan.has_damaged_header |= !erased.starts_with(bytes),
            }
        }
        Ok(scan)
    }

    fn add_segment(&mut self, header: &SegmentHeader, offset: u64, bytes: &[u8], blobs: &Path) {
        let mut valid_bytes = SEGMENT_HEADER_BYTES;
        let mut is_padded = false;
        for message in LogMessage::parse_all(&bytes[SEGMENT_HEADER_BYTES..], header.position) {
            // Stop at a corrupt blob file, because sled truncates the log there, as it does at a
            // corrupt message.
            if let Some(name) = message.blob_name()
                && ignore_not_found(read_blob(&blobs.join(name))).is_err()
            {
                break;
            }
            valid_bytes += message.bytes;
            is_padded = message.kind == PADDING_KIND;
        }

        // A segment that sled reuses still has its old bytes after the last message, but it also
        // has its full size.
        let rest = &bytes[valid_bytes..];
        let has_full_size = SEGMENT - bytes.len() as u64 <= UNUSED_BYTES_MAX;
        self.is_truncated = !has_full_size && !is_zeroed(rest);
        let is_torn = is_message_before_zeros(rest, header.position);

        self.tail = self.tail.max(segment_start(header.durable));
        let segment = LogSegment {
            offset,
            valid_bytes: valid_bytes as u64,
            is_continued: is_padded || is_torn,
        };
        self.segments.insert(header.position, segment);
    }

    /// Whether the file or the newest segment ends inside a message, or with the padding that sled
    /// writes only before another message. The two ends differ once sled reuses segments, or if a
    /// copy has zeros for its missing part.
    pub(super) fn ends_inside_a_message(&self) -> bool {
        self.is_truncated || self.segments.values().next_back().is_some_and(|it| it.is_continued)
    }

    /// Whether the file has data, but not one segment. sled would take it for an empty log.
    pub(super) fn has_only_unknown_data(&self) -> bool {
        self.segments.is_empty() && self.has_damaged_header
    }

    /// The position after the last segment.
    pub(super) fn end(&self) -> u64 {
        self.segments.last_key_value().map_or(0, |(position, _)| position + SEGMENT)
    }

    /// Whether any segment header, or a segment before the one containing `position`, is damaged.
    /// Without a snapshot, sled would skip the rest of the damaged segment, or cut the log off
    /// there.
    pub(super) fn has_damage_before(&self, position: u64) -> bool {
        let mut earlier = self.segments.range(..segment_start(position));
        self.has_damaged_header || earlier.any(|(_, segment)| !segment.is_finished())
    }

    /// Whether a segment is missing between `self.tail` and `position`. Without a snapshot, sled
    /// assumes that a power failure caused the gap, and truncates the log there. But gaps also
    /// appear when sled erases unused segments at startup. Recovery then needs the snapshot written
    /// at that startup.
    pub(super) fn has_gap_before(&self, position: u64) -> bool {
        let mut expected = (self.tail..position).step_by(SEGMENT_BYTES);
        expected.any(|start| !self.segments.contains_key(&start))
    }

    /// The position at which sled stops reading, given a snapshot up to `covered`. That is the
    /// first missing or corrupt message after the part that it knows to be durable.
    pub(super) fn recovered_end(&self, covered: u64) -> u64 {
        let mut end = self.tail.max(segment_start(covered));
        while self.segments.get(&end).is_some_and(LogSegment::is_finished) {
            end += SEGMENT;
        }
        end + self.segments.get(&end).map_or(0, |segment| segment.valid_bytes)
    }

    /// Whether `position` is the start of a segment, or lies between two of its messages.
    pub(super) fn is_boundary(&self, log: &File, position: u64) -> io::Result<bool> {
        let start = segment_start(position);
        if position == start {
            return Ok(true);
        }
        let Some(segment) = self.segments.get(&start) else { return Ok(false) };
        let bytes = segment.read_messages(log)?;
        let mut messages = LogMessage::parse_all(&bytes, start);
        let mut boundary = start + SEGMENT_HEADER_BYTES as u64;
        while boundary < position
            && let Some(message) = messages.next()
        {
            boundary += message.bytes as u64;
        }
        Ok(boundary == position)
    }
}

impl LogSegment {
    fn is_finished(&self) -> bool {
        SEGMENT - self.valid_bytes <= UNUSED_BYTES_MAX
    }

    /// Reads the bytes of the segment's valid messages.
    pub(super) fn read_messages(&self, log: &File) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.valid_bytes as usize - SEGMENT_HEADER_BYTES];
        log.read_exact_at(&mut bytes, self.offset + SEGMENT_HEADER_BYTES as u64)?;
        Ok(bytes)
    }
}

/// Whether a file begins as a log of sled does.
pub(super) fn begins_with_segment(path: &Path) -> bool {
    let mut header = [0; SEGMENT_HEADER_BYTES];
    File::open(path).and_then(|file| file.read_exact_at(&mut header, 0)).is_ok()
        && SegmentHeader::parse(&header).is_some()
}

/// Verifies the checksum of a blob file, and returns the body of the message that it stands for.
pub(super) fn read_blob(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path)?.split_first_chunk() {
        Some((checksum, checked @ [_kind, body @ ..]))
            if crc32fast::hash(checked) == u32::from_le_bytes(*checksum) =>
        {
            Ok(body.to_vec())
        }
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Whether `bytes` are the start of a message of this segment, followed only by zeros.
fn is_message_before_zeros(mut bytes: &[u8], segment_position: u64) -> bool {
    let Some(header) = MessageHeader::take(&mut bytes) else { return false };
    let after_body = usize::try_from(header.body_bytes).ok().and_then(|end| bytes.get(end..));
    (1..=KIND_MAX).contains(&header.kind)
        && header.segment_number == segment_position / SEGMENT
        && after_body.is_some_and(is_zeroed)
}

fn is_zeroed(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

fn segment_start(position: u64) -> u64 {
    position - position % SEGMENT
}

/// Whether `bytes` occur in the log. The newest segments are searched first. Messages are not
/// parsed, because sled can recover past a damaged one, and past a damaged header.
pub(super) fn contains(log: &File, bytes: &[u8]) -> io::Result<bool> {
    let newest_first: Vec<u64> = find_segments(log)?.into_values().rev().collect();
    let offsets = (0..log.metadata()?.len()).step_by(SEGMENT_BYTES);
    let without_header = offsets.filter(|offset| !newest_first.contains(offset));

    let mut buffer = vec![0; SEGMENT_BYTES];
    for offset in newest_first.iter().copied().chain(without_header) {
        let segment = read_up_to_end(log, offset, &mut buffer)?;
        if segment.windows(bytes.len()).any(|window| window == bytes) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The file offset of each segment, by its position in the log.
fn find_segments(log: &File) -> io::Result<BTreeMap<u64, u64>> {
    let mut segments = BTreeMap::new();
    let mut header = [0; SEGMENT_HEADER_BYTES];
    for offset in (0..log.metadata()?.len()).step_by(SEGMENT_BYTES) {
        let header = read_up_to_end(log, offset, &mut header)?;
        segments.extend(SegmentHeader::parse(header).map(|header| (header.position, offset)));
    }
    Ok(segments)
}

/// Fills `buffer` as far as the file reaches, and returns the filled part.
pub(super) fn read_up_to_end<'a>(
    file: &File,
    offset: u64,
    buffer: &'a mut [u8],
) -> io::Result<&'a [u8]> {
    let mut filled = 0;
    while filled < buffer.len()
        && let read @ 1.. = file.read_at(&mut buffer[filled..], offset + filled as u64)?
    {
        filled += read;
    }
    Ok(&buffer[..filled])
}

struct SegmentHeader {
    position: u64,
    /// The log position up to which data was durable when sled started this segment.
    durable: u64,
}

impl SegmentHeader {
    /// `None` for an erased or damaged header.
    fn parse(segment: &[u8]) -> Option<Self> {
        let (checksum, numbers) = segment.get(..SEGMENT_HEADER_BYTES)?.split_first_chunk()?;
        if crc32fast::hash(numbers) != !u32::from_le_bytes(*checksum) {
            return None;
        }
        let number = |bytes| u64::try_from(i64::from_le_bytes(bytes) ^ i64::MAX).unwrap_or(0);
        let position = number(*numbers.first_chunk()?);
        let durable = number(*numbers.last_chunk()?);
        Some(Self { position, durable })
    }
}

struct MessageHeader {
    checksum: u32,
    kind: u8,
    body_bytes: u64,
    segment_number: u64,
    page: u64,
}

impl MessageHeader {
    /// Consumes a header, without verifying it.
    fn take(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self {
            checksum: u32::from_le_bytes(bytes.split_off(..size_of::<u32>())?.try_into().ok()?),
            kind: *bytes.split_off_first()?,
            body_bytes: take_varint(bytes)?,
            segment_number: take_varint(bytes)?,
            page: take_varint(bytes)?,
        })
    }
}

pub(super) struct LogMessage<'a> {
    pub(super) kind: u8,
    /// The number of the page that the message replaces or changes.
    pub(super) page: u64,
    pub(super) body: &'a [u8],
    /// The message's length, including its header.
    pub(super) bytes: usize,
}

impl<'a> LogMessage<'a> {
    /// `None` if the message is damaged, or is left from an earlier use of its segment.
    fn parse(bytes: &'a [u8], segment_position: u64) -> Option<Self> {
        let mut rest = bytes;
        let header = MessageHeader::take(&mut rest)?;
        let header_bytes = bytes.len() - rest.len();
        let body = rest.get(..usize::try_from(header.body_bytes).ok()?)?;

        let mut hasher = crc32fast::Hasher::new();
        hasher.update(body);
        hasher.update(&bytes[size_of::<u32>()..header_bytes]);
        if hasher.finalize() != !header.checksum
            || header.segment_number != segment_position / SEGMENT
        {
            return None;
        }
        Some(Self { kind: header.kind, page: header.page, body, bytes: header_bytes + body.len() })
    }

    /// The consecutive messages at the start of `bytes`, up to the first that does not parse.
    pub(super) fn parse_all(
        mut bytes: &'a [u8],
        segment_position: u64,
    ) -> impl Iterator<Item = Self> {
        std::iter::from_fn(move || {
            let message = Self::parse(bytes, segment_position)?;
            bytes = &bytes[message.bytes..];
            Some(message)
        })
    }

    pub(super) fn blob_name(&self) -> Option<String> {
        let number = u64::from_le_bytes(*self.body.first_chunk()?);
        BLOB_KINDS.contains(&self.kind).then(|| number.to_string())
    }
}

/// Consumes one of sled's variable-length integers, whose first byte says how many bytes follow.
pub(super) fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut next = || bytes.split_off_first().copied().map(u64::from);
    match next()? {
        small @ ..=240 => Some(small),
        high @ 241..=248 => Some(240 + ((high - 241) << 8) + next()?),
        249 => Some(2288 + (next()? << 8) + next()?),
        marker => (0..marker - 247).map(|index| Some(next()? << (8 * index))).sum(),
    }
}
