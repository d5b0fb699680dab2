//! The value of one version of a key. An overwritten version is rarely read and resembles its
//! successor, so it can be stored as a diff against the successor. In a rollout of pods
//! that saves most of the history's memory.
//!
//! A version stored as a diff still counts towards size limits with its full size.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use lz4_flex::block::{compress_with_dict, decompress_with_dict};
use parking_lot::Mutex;
use tuning::Tunable;

/// Values below this size are not stored as diffs, because the saving is not worth the work.
const DIFF_VALUE_BYTES_MIN: Tunable = Tunable::new(1 << 10);
/// Values above this size are not stored as diffs, because computing the diff would hold the
/// index's lock too long.
const DIFF_VALUE_BYTES_MAX: usize = 32 << 10;
/// The longest chain of consecutive versions stored as diffs. It bounds the work of rebuilding a
/// value.
const DIFF_CHAIN_MAX: u8 = 8;

/// The value of one version. Clones share it, even if it is later replaced by a diff.
#[derive(Debug, Clone)]
pub(super) struct VersionValue(Arc<AssertUnwindSafe<Mutex<ValueForm>>>);

#[derive(Debug)]
enum ValueForm {
    Whole {
        value: Bytes,
        /// The length of the chain of diffs that ends at this version. It includes compacted
        /// versions, because a watch cache may still refer to them.
        diffs_before: u8,
    },
    /// A diff: the value compressed with the key's `next` version as the dictionary.
    Diff { difference: Box<[u8]>, len: usize, next: VersionValue },
}

impl VersionValue {
    pub(super) fn new(value: Bytes) -> Self {
        Self(Arc::new(AssertUnwindSafe(Mutex::new(ValueForm::Whole { value, diffs_before: 0 }))))
    }

    /// The length of the full value, even if it is stored as a diff. Size limits use this length,
    /// so clients cannot tell whether diffs are used.
    pub(super) fn len(&self) -> usize {
        match &*self.0.lock() {
            ValueForm::Whole { value, .. } => value.len(),
            ValueForm::Diff { len, .. } => *len,
        }
    }

    /// The length of the diff, or `None` if the value is stored in full.
    #[cfg(test)]
    pub(super) fn diff_len(&self) -> Option<usize> {
        match &*self.0.lock() {
            ValueForm::Whole { .. } => None,
            ValueForm::Diff { difference, .. } => Some(difference.len()),
        }
    }

    /// Replaces the value with a diff against `next`, if that at least halves its size.
    pub(super) fn replace_with_diff(&self, next: &Self) {
        let len = self.len();
        if len < DIFF_VALUE_BYTES_MIN.get() || len.max(next.len()) > DIFF_VALUE_BYTES_MAX {
            return;
        }
        let ValueForm::Whole { diffs_before, .. } = *self.0.lock() else { return };
        if diffs_before == DIFF_CHAIN_MAX {
            return;
        }
        let dictionary = next.value();
        let difference = compress_with_dict(&self.value(), &dictionary);
        if difference.len() <= len / 2 {
            // Copy into an allocation of the exact size, because the allocator may keep a shrunk
            // buffer at its former size.
            let difference = difference.as_slice().into();
            *self.0.lock() = ValueForm::Diff { difference, len, next: next.clone() };
            *next.0.lock() = ValueForm::Whole { value: dictionary, diffs_before: diffs_before + 1 };
        }
    }

    /// Returns the full value, rebuilding it from diffs if needed. Versions are always locked from
    /// older to newer, which rules out a deadlock.
    pub(super) fn value(&self) -> Bytes {
        match &*self.0.lock() {
            ValueForm::Whole { value, .. } => value.clone(),
            ValueForm::Diff { difference, len, next } => {
                let value = decompress_with_dict(difference, *len, &next.value());
                #[expect(
                    clippy::expect_used,
                    reason = "`replace_with_diff` has used the same dictionary"
                )]
                value.expect("a packed version can be unpacked").into()
            }
        }
    }
}
