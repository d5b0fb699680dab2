//! The value of one version. An overwritten one is rarely read and resembles its successor, so it can be kept as a
//! difference. In a rollout of pods that saves most of the history's memory.

use bytes::Bytes;
use lz4_flex::block::{compress_with_dict, decompress_with_dict};
use tuning::Tunable;

/// A smaller value is not worth the work.
const PACKED_BYTES_MIN: Tunable = Tunable::new(1 << 10);
/// A larger value would hold the index's lock too long.
const PACKED_BYTES_MAX: usize = 32 << 10;

#[derive(Debug, Clone)]
pub(super) enum Content {
    Whole(Bytes),
    /// Compressed with the value of the key's next version as the dictionary.
    Packed {
        difference: Box<[u8]>,
        len: usize,
    },
}

impl Content {
    /// The length of the value. Limits count this, so packing changes no response.
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Whole(value) => value.len(),
            Self::Packed { len, .. } => *len,
        }
    }

    /// Packs the value, if that at least halves it.
    pub(super) fn pack(&mut self, next: &[u8]) {
        let Self::Whole(value) = self else { return };
        if value.len() < PACKED_BYTES_MIN.get() || value.len().max(next.len()) > PACKED_BYTES_MAX {
            return;
        }
        let difference = compress_with_dict(value, next);
        if difference.len() <= value.len() / 2 {
            // Copied, because the allocator may keep a shrunk buffer at its former size.
            *self = Self::Packed { difference: difference.as_slice().into(), len: value.len() };
        }
    }

    /// The value. `next` must return what [`Self::pack`] was given.
    pub(super) fn value(&self, next: impl FnOnce() -> Option<Bytes>) -> Bytes {
        match self {
            Self::Whole(value) => value.clone(),
            Self::Packed { difference, len } => {
                let value =
                    next().and_then(|next| decompress_with_dict(difference, *len, &next).ok());
                #[expect(clippy::expect_used, reason = "versions are dropped oldest first")]
                value.expect("a packed version has its successor").into()
            }
        }
    }
}
