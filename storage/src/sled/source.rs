//! Chooses the files from which sled recovers a store.
//!
//! At each start sled writes a snapshot (`snap.*`), which is an index of the log. It trusts the one
//! with the highest name, and erases the parts of the log that this does not use. But a store that
//! was copied over another one has the snapshots of both. So the log is read without a snapshot
//! wherever that is possible.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use super::directory::{Directory, snapshot_position};
use super::log::SEGMENT_BYTES;

const SEGMENT: u64 = SEGMENT_BYTES as u64;

/// One way to read a store's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Source {
    LogAlone,
    LogWithSnapshot(PathBuf),
    /// The new log of a swap that version 0.1.7 has not finished.
    Rewritten,
}

/// The likeliest source, and those to try if it fails.
pub(super) fn sources(
    directory: &Directory,
    log: Option<&File>,
) -> io::Result<(Source, Vec<Source>)> {
    let tail = log.map(Tail::read).transpose()?.unwrap_or_default();
    let (mut sources, mut needless) = (Vec::new(), Vec::new());
    for snapshot in directory.snapshots()?.into_iter().rev() {
        let Some(position) = snapshot_position(&snapshot).filter(|it| *it <= tail.end) else {
            continue;
        };
        if tail.gap.is_some_and(|gap| gap < position) {
            sources.push(Source::LogWithSnapshot(snapshot));
        } else {
            needless.push(Source::LogWithSnapshot(snapshot));
        }
    }
    sources.push(Source::LogAlone);
    // Its own snapshot lets sled skip damage in parts of the log that are no longer used.
    sources.extend(needless);
    sources.extend(directory.rewritten().exists().then_some(Source::Rewritten));
    Ok((sources.remove(0), sources))
}

/// The last segments of a log, which sled does not know to be durable.
#[derive(Default)]
struct Tail {
    /// The position of the first missing segment, where sled would cut the log off. That is right
    /// after a power failure. But a start also erases unused segments, and then only its snapshot
    /// leads past the gap.
    gap: Option<u64>,
    end: u64,
}

impl Tail {
    fn read(log: &File) -> io::Result<Self> {
        let (mut segments, mut durable) = (BTreeSet::new(), 0);
        for offset in (0..log.metadata()?.len()).step_by(SEGMENT_BYTES) {
            match SegmentHeader::read(log, offset) {
                Ok(Some(header)) => {
                    segments.insert(header.position);
                    durable = header.durable.max(durable);
                }
                Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
                _ => {}
            }
        }
        let end = segments.last().map_or(0, |last| last + SEGMENT);
        let mut expected = (durable - durable % SEGMENT..end).step_by(SEGMENT_BYTES);
        Ok(Self { gap: expected.find(|position| !segments.contains(position)), end })
    }
}

/// Positions count all bytes that the log has ever had. They are not offsets in the file, whose
/// segments are reused.
struct SegmentHeader {
    position: u64,
    /// How far the log was durable when this segment was begun.
    durable: u64,
}

impl SegmentHeader {
    /// Reads the format of sled 0.34. `None` for an erased or damaged segment.
    fn read(log: &File, offset: u64) -> io::Result<Option<Self>> {
        let (mut checksum, mut numbers) = ([0; 4], [[0; 8]; 2]);
        log.read_exact_at(&mut checksum, offset)?;
        log.read_exact_at(numbers.as_flattened_mut(), offset + 4)?;
        if crc32fast::hash(numbers.as_flattened()) != !u32::from_le_bytes(checksum) {
            return Ok(None);
        }
        let [position, durable] =
            numbers.map(|bytes| u64::try_from(i64::from_le_bytes(bytes) ^ i64::MAX).unwrap_or(0));
        Ok(Some(Self { position, durable }))
    }
}
