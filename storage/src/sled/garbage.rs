//! The records that wait to be removed from the disk.

use std::collections::VecDeque;

use tuning::Tunable;

use super::journal::Stored;

/// The maximum number of chunks removed in one batch, which bounds the delay of waiting changes.
const BATCH_CHUNKS_MAX: Tunable = Tunable::new(512);

/// The maximum bytes removed in one batch. sled rewrites neighbouring data before it frees space,
/// and a full disk has little room for that.
const BATCH_BYTES_MAX: Tunable = Tunable::new(1 << 20);

/// Records in the order in which they may be removed.
#[derive(Default)]
pub(super) struct Garbage {
    records: VecDeque<Stored>,
    bytes: u64,
}

impl From<Vec<Stored>> for Garbage {
    fn from(records: Vec<Stored>) -> Self {
        let bytes = records.iter().map(|record| u64::from(record.bytes)).sum();
        Self { records: records.into(), bytes }
    }
}

impl Garbage {
    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn push(&mut self, record: Stored) {
        self.bytes += u64::from(record.bytes);
        self.records.push_back(record);
    }

    /// Takes the first records, as many as are removed with one sync.
    pub(super) fn take_batch(&mut self) -> Vec<Stored> {
        let (mut chunks, mut bytes, mut batch) = (0, 0, Vec::new());
        while chunks < BATCH_CHUNKS_MAX.get()
            && (bytes as usize) < BATCH_BYTES_MAX.get()
            && let Some(record) = self.records.pop_front()
        {
            chunks += record.chunks as usize;
            bytes += record.bytes;
            batch.push(record);
        }
        self.bytes -= u64::from(bytes);
        batch
    }
}
