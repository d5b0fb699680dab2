//! Chooses the waiting requests for the next group commit, so that a small change does not wait for
//! a pile of large ones.
//!
//! Waiting changes have no revision yet, and none of them is acknowledged, so they may be committed
//! in any order. There are two exceptions:
//!
//! - Changes of one key keep their order. Otherwise small updates could make a large one conflict
//!   again and again.
//! - Nothing overtakes a change whose caller has stopped waiting. That caller has released its
//!   locks, and their next holder's change must get a later revision.

use std::collections::BTreeSet;

use bytes::Bytes;
use tuning::Tunable;

use super::writer::WriterRequest;

/// The maximum number of changes in one group commit.
const GROUP_MAX: Tunable = Tunable::new(256);
/// The maximum size of the values in a group with large changes, unless it has only one change.
const GROUP_BYTES_MAX: Tunable = Tunable::new(512 << 10);
/// A change with a longer value is large.
const SMALL_BYTES_MAX: Tunable = Tunable::new(32 << 10);

/// Whether a change with this value lets small changes and a log rewrite go first.
pub(super) fn is_large(value: Option<&Bytes>) -> bool {
    value.is_some_and(|value| value.len() > SMALL_BYTES_MAX.get())
}

/// Whether `waiting` holds so many requests or bytes that the writer should not wait for more.
pub(super) fn fills_a_group(waiting: &[WriterRequest]) -> bool {
    waiting.len() >= GROUP_MAX.get()
        || waiting.iter().map(value_bytes).sum::<usize>() >= GROUP_BYTES_MAX.get()
}

/// Removes a group of small changes from `waiting`, passing over the large ones.
pub(super) fn take_small(waiting: &mut Vec<WriterRequest>) -> Vec<WriterRequest> {
    let mut skipped_keys = BTreeSet::new();
    let mut has_skipped_cancelled = false;
    let small = waiting.extract_if(.., |request| {
        let WriterRequest::Commit { change, reply, .. } = request else {
            return !has_skipped_cancelled;
        };
        let must_wait = is_large(change.value())
            || has_skipped_cancelled
            || skipped_keys.contains(change.key());
        if must_wait {
            skipped_keys.insert(change.key().clone());
            has_skipped_cancelled |= reply.sender.is_closed();
        }
        !must_wait
    });
    small.take(GROUP_MAX.get()).collect()
}

/// Removes the oldest request from `waiting`, and as many of the next ones as fit into its group.
pub(super) fn take_oldest(waiting: &mut Vec<WriterRequest>) -> Vec<WriterRequest> {
    let mut count = 0;
    let mut bytes = 0;
    for request in waiting.iter().take(GROUP_MAX.get()) {
        bytes += value_bytes(request);
        if count > 0 && bytes > GROUP_BYTES_MAX.get() {
            break;
        }
        count += 1;
    }
    waiting.drain(..count).collect()
}

fn value_bytes(request: &WriterRequest) -> usize {
    match request {
        WriterRequest::Commit { change, .. } => change.value().map_or(0, Bytes::len),
        WriterRequest::Compacted(_) | WriterRequest::CatchUp(_) => 0,
    }
}
