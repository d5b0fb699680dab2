//! The value of one version of a key. An overwritten version is rarely read and resembles its
//! successor, so it can be stored as a diff against the successor. That saves most of the history's
//! memory.
//!
//! A version stored as a diff still counts towards size limits with its full size.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;

use super::diff::ValueDiff;

/// The longest chain of consecutive versions stored as diffs. It bounds the work of rebuilding a
/// value.
const DIFF_CHAIN_MAX: u8 = 8;
/// The prefix of every encrypted or compressed value.
const OPAQUE_PREFIX: &[u8] = b"k8s:enc:";

/// The value of one version. Clones share it, even if it is later replaced by a diff.
#[derive(Debug, Clone)]
pub(super) struct VersionValue(Arc<AssertUnwindSafe<RwLock<ValueForm>>>);

#[derive(Debug)]
enum ValueForm {
    Whole {
        value: Bytes,
        /// The length of the chain of diffs that ends at this version. It includes compacted
        /// versions, because a watch cache may still refer to them.
        diffs_before: u8,
    },
    /// A diff against the key's `next` version.
    Diff { diff: ValueDiff, len: usize, next: VersionValue },
}

impl VersionValue {
    pub(super) fn new(value: Bytes) -> Self {
        Self(Arc::new(AssertUnwindSafe(RwLock::new(ValueForm::Whole { value, diffs_before: 0 }))))
    }

    /// The length of the full value, even if it is stored as a diff. Size limits use this length,
    /// so clients cannot tell whether diffs are used.
    pub(super) fn len(&self) -> usize {
        match &*self.0.read() {
            ValueForm::Whole { value, .. } => value.len(),
            ValueForm::Diff { len, .. } => *len,
        }
    }

    /// Whether the value is encrypted or compressed. Such a value does not resemble its successor,
    /// so it is never stored as a diff.
    pub(super) fn is_opaque(&self) -> bool {
        matches!(&*self.0.read(), ValueForm::Whole { value, .. } if value.starts_with(OPAQUE_PREFIX))
    }

    /// The size of the diff, or `None` if the value is stored in full.
    #[cfg(test)]
    pub(super) fn diff_len(&self) -> Option<usize> {
        match &*self.0.read() {
            ValueForm::Whole { .. } => None,
            ValueForm::Diff { diff, .. } => Some(diff.bytes()),
        }
    }

    /// Tries to replace the value with a diff against `next`, which must at least halve its size.
    /// No lock is held while the diff is computed.
    pub(super) fn replace_with_diff(&self, next: &Self) {
        if self.is_opaque() {
            return;
        }
        let len = self.len();
        let diff = ValueDiff::new(&self.value(), &next.value());
        if diff.bytes() > len / 2 {
            return;
        }
        let mut form = self.0.write();
        // If another thread has already turned `next` into a diff, this version stays whole,
        // because the joined chains could be too long.
        if let ValueForm::Whole { diffs_before: chain, .. } = *form
            && chain < DIFF_CHAIN_MAX
            && let ValueForm::Whole { diffs_before, .. } = &mut *next.0.write()
        {
            *diffs_before = chain + 1;
            *form = ValueForm::Diff { diff, len, next: next.clone() };
        }
    }

    /// Returns the full value, rebuilding it from diffs if needed. Versions are always locked from
    /// older to newer, which rules out a deadlock.
    pub(super) fn value(&self) -> Bytes {
        match &*self.0.read() {
            ValueForm::Whole { value, .. } => value.clone(),
            ValueForm::Diff { diff, next, .. } => diff.apply(&next.value()).into(),
        }
    }
}
