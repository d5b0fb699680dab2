//! A read-only corruption check for sled 0.34's log file. sled itself cannot open a log without
//! modifying it.
//!
//! The file consists of fixed-size segments, each holding a header and a sequence of checksummed
//! messages. The "tip" is the last acknowledged revision, which this server keeps in a separate
//! file.
//!
//! A "position" is a logical offset into everything ever written to the log. It differs from the
//! offset in the file, because sled reuses the file's segments.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::directory::ignore_not_found;
use super::layout::chunk_revision;
use super::log::{REVISION_KEY, SEGMENT_BYTES};
use crate::backend::Revision;

const SEGMENT: u64 = SEGMENT_BYTES as u64;
const SEGMENT_HEADER_BYTES: usize = 20;
/// The maximum number of unused bytes at the end of a completed segment. sled fills larger gaps
/// with padding.
const UNUSED_BYTES_MAX: u64 = 32;
/// sled's type tag for the log message that starts a batch. The message's body is the log position
/// of the batch's last byte.
const BATCH_KIND: u8 = 3;
/// sled's type tags for a log message that holds a whole tree node, and for one that holds a change
/// to a node.
const NODE_KIND: u8 = 8;
const CHANGE_KIND: u8 = 10;
/// sled's type tags for log messages whose body is in a blob file. Each is the tag of the inline
/// message plus one.
const BLOB_KINDS: [u8; 3] = [7, NODE_KIND + 1, CHANGE_KIND + 1];

/// The result of scanning a log: which parts have valid checksums, and what damage was found.
#[derive(Default)]
pub(super) struct LogScan {
    /// The segments with a valid header, keyed by their position in the log.
    segments: BTreeMap<u64, LogSegment>,
    batches: Vec<Range<u64>>,
    /// The position of the first segment that sled does not know to be durable.
    tail: u64,
    /// The log position up to which sled must recover so that no acknowledged write is lost. It is
    /// the end of the first message whose revision is at least the last acknowledged revision.
    tip_reached_at: Option<u64>,
    has_damaged_header: bool,
    /// Whether a message refers to a blob file that does not exist. That need not be damage,
    /// because sled removes the blob file of a node that it has replaced.
    pub(super) has_missing_blob: bool,
}

struct LogSegment {
    /// The length up to the first message that is missing or damaged.
    valid_bytes: u64,
}

impl LogScan {
    /// Scans every segment of the log. `tip` is the newest revision that is known to be
    /// acknowledged.
    pub(super) fn read(log: Option<&File>, blobs: &Path, tip: Revision) -> io::Result<Self> {
        let mut scan =
            Self { tip_reached_at: (tip == Revision::FIRST).then_some(0), ..Self::default() };
        let Some(log) = log else { return Ok(scan) };
        let log_bytes = log.metadata()?.len();
        let erased = vec![0; SEGMENT_BYTES];
        let mut buffer = vec![0; SEGMENT_BYTES];
        for offset in (0..log_bytes).step_by(SEGMENT_BYTES) {
            let bytes = &mut buffer[..SEGMENT.min(log_bytes - offset) as usize];
            log.read_exact_at(bytes, offset)?;
            match SegmentHeader::parse(bytes) {
                Some(header) => scan.add_segment(&header, bytes, blobs, tip),
                None => scan.has_damaged_header |= !erased.starts_with(bytes),
            }
        }
        Ok(scan)
    }

    fn add_segment(&mut self, header: &SegmentHeader, bytes: &[u8], blobs: &Path, tip: Revision) {
        let mut valid_bytes = SEGMENT_HEADER_BYTES;
        while let Some(message) = LogMessage::parse(&bytes[valid_bytes..], header.position) {
            let start = header.position + valid_bytes as u64;
            let end = start + message.bytes as u64;
            // Stop at a corrupt blob file, because sled truncates the log there, as it does at a
            // corrupt message.
            let Ok(revision) = self.read_revision(&message, blobs) else { break };
            self.batches.extend(message.batch_end().map(|batch_end| start..batch_end));
            // Compare with `>=`, because the record at revision `tip` may no longer exist. After a
            // power failure `tip` can be stale, and a log rewrite may have dropped that record.
            if revision >= Some(tip) {
                self.tip_reached_at = Some(end.min(self.tip_reached_at.unwrap_or(end)));
            }
            valid_bytes += message.bytes;
        }
        self.tail = self.tail.max(segment_start(header.durable));
        self.segments.insert(header.position, LogSegment { valid_bytes: valid_bytes as u64 });
    }

    /// Returns the store revision that a log message contains, reading its blob file if it has one.
    fn read_revision(
        &mut self,
        message: &LogMessage<'_>,
        blobs: &Path,
    ) -> io::Result<Option<Revision>> {
        let Some(name) = message.blob_name() else { return Ok(message.revision()) };
        let Some(body) = ignore_not_found(read_blob(&blobs.join(name)))? else {
            self.has_missing_blob = true;
            return Ok(None);
        };
        Ok(LogMessage { kind: message.kind - 1, body: &body, bytes: message.bytes }.revision())
    }

    /// The position after the last segment.
    pub(super) fn end(&self) -> u64 {
        self.segments.last_key_value().map_or(0, |(position, _)| position + SEGMENT)
    }

    /// Whether a segment before the segment containing `position` is damaged. Without a snapshot,
    /// sled would skip the rest of that segment, or cut the log off there.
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

    /// Whether sled can recover every acknowledged write without running into corruption, given a
    /// snapshot that covers the log up to the position `covered`. If so, sled can only truncate
    /// writes that were never acknowledged.
    pub(super) fn is_intact(&self, covered: u64) -> bool {
        let end = self.recovered_end(covered);
        let reaches_tip = self.tip_reached_at.is_some_and(|position| position <= end);
        reaches_tip && covered <= end && !self.has_damage_before(end)
    }

    /// Returns the position at which sled's recovery will truncate the log. That is the first
    /// missing or corrupt message after the part known to be durable. If that message is in a
    /// batch, it is the start of the batch.
    fn recovered_end(&self, covered: u64) -> u64 {
        let mut end = self.tail.max(segment_start(covered));
        while self.segments.get(&end).is_some_and(LogSegment::is_finished) {
            end += SEGMENT;
        }
        end += self.segments.get(&end).map_or(0, |segment| segment.valid_bytes);
        self.batches.iter().find(|batch| batch.contains(&end)).map_or(end, |batch| batch.start)
    }
}

impl LogSegment {
    fn is_finished(&self) -> bool {
        SEGMENT - self.valid_bytes <= UNUSED_BYTES_MAX
    }
}

/// Reads a blob file and verifies its checksum. Returns the body, without the checksum and type
/// tag.
fn read_blob(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path)?.split_first_chunk() {
        Some((checksum, checked @ [_kind, body @ ..]))
            if crc32fast::hash(checked) == u32::from_le_bytes(*checksum) =>
        {
            Ok(body.to_vec())
        }
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

fn segment_start(position: u64) -> u64 {
    position - position % SEGMENT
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

struct LogMessage<'a> {
    kind: u8,
    body: &'a [u8],
    /// The message's length, including its header.
    bytes: usize,
}

impl<'a> LogMessage<'a> {
    /// `None` if the message is damaged, or is left from an earlier use of its segment.
    fn parse(bytes: &'a [u8], segment_position: u64) -> Option<Self> {
        let (checksum, checked) = bytes.split_first_chunk()?;
        let (kind, mut rest) = checked.split_first()?;
        let length = usize::try_from(take_varint(&mut rest)?).ok()?;
        let segment_number = take_varint(&mut rest)?;
        let _page = take_varint(&mut rest)?;
        let header = &checked[..checked.len() - rest.len()];
        let body = rest.get(..length)?;
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(body);
        hasher.update(header);
        if hasher.finalize() != !u32::from_le_bytes(*checksum)
            || segment_number != segment_position / SEGMENT
        {
            return None;
        }
        Some(Self { kind: *kind, body, bytes: checksum.len() + header.len() + length })
    }

    fn blob_name(&self) -> Option<String> {
        let number = u64::from_le_bytes(*self.body.first_chunk()?);
        BLOB_KINDS.contains(&self.kind).then(|| number.to_string())
    }

    /// The position after the batch that this message begins.
    fn batch_end(&self) -> Option<u64> {
        match self.kind {
            BATCH_KIND => u64::from_le_bytes(*self.body.first_chunk()?).checked_add(1),
            _ => None,
        }
    }

    /// Extracts the store revision from the last key-value pair in this message. Returns `None`
    /// unless that pair is a record chunk or the `REVISION_KEY` entry. sled's key prefix
    /// compression can be ignored, because it does not apply to the last B-tree leaf, which holds
    /// the newest revision.
    fn revision(&self) -> Option<Revision> {
        let mut rest = self.body;
        if self.kind == NODE_KIND {
            // Skip the node's header: two page IDs, a flag, the key prefix length, and the lower
            // and upper key bounds.
            take_varint(&mut rest)?;
            take_varint(&mut rest)?;
            rest = rest.get(2..)?;
            take_last_byte_string(&mut rest, 2)?;
        }
        // Next comes a type tag. For a node, 0 means a leaf. For a change, 0 means an insert.
        let entries = match (self.kind, take_varint(&mut rest)?) {
            (NODE_KIND, 0) => take_varint(&mut rest)?,
            (CHANGE_KIND, 0) => 1,
            _ => return None,
        };
        let key = take_last_byte_string(&mut rest, entries)?;
        if key != REVISION_KEY.as_bytes() {
            return chunk_revision(key);
        }
        let floor = take_last_byte_string(&mut rest, entries)?;
        Some(Revision(u64::from_be_bytes(floor.try_into().ok()?)))
    }
}

/// Consumes `count` length-prefixed byte strings, and returns the last one.
fn take_last_byte_string<'a>(bytes: &mut &'a [u8], count: u64) -> Option<&'a [u8]> {
    let mut last = None;
    for _ in 0..count {
        let length = usize::try_from(take_varint(bytes)?).ok()?;
        last = Some(bytes.split_off(..length)?);
    }
    last
}

/// Consumes one of sled's variable-length integers, whose first byte says how many bytes follow.
fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut next = || bytes.split_off_first().copied().map(u64::from);
    match next()? {
        small @ ..=240 => Some(small),
        high @ 241..=248 => Some(240 + ((high - 241) << 8) + next()?),
        249 => Some(2288 + (next()? << 8) + next()?),
        marker => (0..marker - 247).map(|index| Some(next()? << (8 * index))).sum(),
    }
}
