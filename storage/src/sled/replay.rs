//! Judges without sled whether a log is intact. This is the last resort if there is no room for a
//! trial on a copy, because it also rejects damage that sled would get past.
//!
//! Checksums are not enough: a segment that was lost looks like one that sled has erased. So this
//! follows sled's recovery, and checks that the newest versions of all pages form complete B-trees.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::path::Path;

use super::directory::ignore_not_found;
use super::layout::chunk_revision;
use super::log::REVISION_KEY;
use super::scan::{LogMessage, LogScan, read_blob, take_varint};
use crate::backend::Revision;

/// sled's type tags for log messages. If the body is in a blob file, the tag is larger by one.
const BATCH_KIND: u8 = 3;
const FREE_KIND: u8 = 4;
const COUNTER_KIND: u8 = 5;
const META_KIND: u8 = 6;
const NODE_KIND: u8 = 8;
const CHANGE_KIND: u8 = 10;

/// Whether sled would recover every page, and every write up to the revision `tip`. It then erases
/// only what is obsolete or was never acknowledged. `covered` is the position of the snapshot that
/// sled will use, or 0.
pub(super) fn is_intact(
    scan: &LogScan,
    log: &File,
    blobs: &Path,
    covered: u64,
    tip: Revision,
) -> io::Result<bool> {
    let end = scan.recovered_end(covered);
    if covered > end || scan.has_damage_before(end) {
        return Ok(false);
    }
    // A snapshot that ends within a message belongs to another log. sled would trust it, and erase
    // the segments that it does not refer to.
    if !scan.is_boundary(log, covered)? {
        return Ok(false);
    }

    let replay = Replay::read(scan, log, blobs, end)?;
    Ok(replay.revision.max(Revision::FIRST) >= tip && replay.has_every_page())
}

/// The newest version of one of sled's pages.
enum Page {
    /// A node of a B-tree. The nodes of each level form a chain.
    Node { is_first: bool, next: Option<u64> },
    /// A free page, or one with sled's own metadata.
    Other,
    /// A part of it cannot be read.
    Lost,
}

#[derive(Default)]
struct Replay {
    pages: BTreeMap<u64, Page>,
    revision: Revision,
}

impl Replay {
    /// Applies the log's messages up to the position `end`.
    fn read(scan: &LogScan, log: &File, blobs: &Path, end: u64) -> io::Result<Self> {
        let mut replay = Self::default();
        for (position, segment) in scan.segments.range(..end) {
            let bytes = segment.read_messages(log)?;
            for message in LogMessage::parse_all(&bytes, *position) {
                // sled truncates the log before a batch that is not complete.
                if last_position_of_batch(&message).is_some_and(|last| last >= end) {
                    return Ok(replay);
                }
                match message.blob_name() {
                    None => replay.apply(message.page, message.kind, message.body),
                    // A missing blob file is harmless if a later message replaces the page, because
                    // that message then overwrites `Page::Lost`.
                    Some(name) => match ignore_not_found(read_blob(&blobs.join(name)))? {
                        Some(body) => replay.apply(message.page, message.kind - 1, &body),
                        None => drop(replay.pages.insert(message.page, Page::Lost)),
                    },
                }
            }
        }
        Ok(replay)
    }

    fn apply(&mut self, page: u64, kind: u8, mut body: &[u8]) {
        match kind {
            FREE_KIND | COUNTER_KIND | META_KIND => {
                self.pages.insert(page, Page::Other);
            }
            NODE_KIND => {
                self.pages.insert(page, take_node_header(&mut body).unwrap_or(Page::Lost));
                self.revision = self.revision.max(revision_of_leaf(body).unwrap_or_default());
            }
            CHANGE_KIND => {
                self.pages.entry(page).or_insert(Page::Lost);
                self.revision = self.revision.max(revision_of_insert(body).unwrap_or_default());
            }
            _ => {}
        }
    }

    /// Whether no page is lost. sled numbers its pages without gaps, so a gap reveals a lost page.
    /// The chains of nodes are checked too: if only the newest version of a node is lost, an older
    /// version takes its place, and does not lead to the node that was split off since.
    fn has_every_page(&self) -> bool {
        let mut linked = BTreeSet::<u64>::new();
        let mut expected = BTreeSet::<u64>::new();
        for (number, page) in &self.pages {
            match page {
                Page::Node { is_first, next } => {
                    linked.extend(*next);
                    expected.extend((!is_first).then_some(*number));
                }
                Page::Other => {}
                Page::Lost => return false,
            }
        }
        linked == expected && self.pages.keys().copied().eq(0..self.pages.len() as u64)
    }
}

fn last_position_of_batch(message: &LogMessage<'_>) -> Option<u64> {
    let position = u64::from_le_bytes(*message.body.first_chunk()?);
    (message.kind == BATCH_KIND).then_some(position)
}

/// Consumes a node's header: the next node, the state of a merge, the length of its keys' common
/// prefix, and their lower and upper bounds.
fn take_node_header(body: &mut &[u8]) -> Option<Page> {
    let next = take_varint(body)?;
    let _merging_child = take_varint(body)?;
    body.split_off(..2)?;
    let lower_bound = take_last_byte_string(body, 1)?;
    let _upper_bound = take_last_byte_string(body, 1)?;
    Some(Page::Node { is_first: lower_bound.is_empty(), next: (next != 0).then_some(next) })
}

fn revision_of_leaf(mut data: &[u8]) -> Option<Revision> {
    let is_leaf = take_varint(&mut data)? == 0;
    let entries = take_varint(&mut data)?;
    if is_leaf { revision_of_last_entry(data, entries) } else { None }
}

fn revision_of_insert(mut change: &[u8]) -> Option<Revision> {
    let is_insert = take_varint(&mut change)? == 0;
    if is_insert { revision_of_last_entry(change, 1) } else { None }
}

/// `bytes` has the keys of the entries, and then their values. sled strips no prefix from the keys
/// of a tree's last leaf, which has the newest revision.
fn revision_of_last_entry(mut bytes: &[u8], entries: u64) -> Option<Revision> {
    let key = take_last_byte_string(&mut bytes, entries)?;
    if key != REVISION_KEY.as_bytes() {
        return chunk_revision(key);
    }
    let floor = take_last_byte_string(&mut bytes, entries)?;
    Some(Revision(u64::from_be_bytes(floor.try_into().ok()?)))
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
