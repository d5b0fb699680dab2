//! Values sharded by thread, to avoid cache line contention: a request makes about 30 updates.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The number of shards. Additional threads share them.
const SHARD_COUNT: usize = 4;
/// How many `AtomicU64` values fit in one [`CachePadded`].
const ATOMICS_PER_BLOCK: usize = 16;

/// Padding against false sharing. It spans two cache lines, because CPUs fetch them in pairs.
#[derive(Debug, Default)]
#[repr(align(128))]
struct CachePadded<T>(T);

/// A value split into [`SHARD_COUNT`] shards. Each thread always updates the same shard.
#[derive(Debug, Default)]
pub(super) struct PerThread<T>([CachePadded<T>; SHARD_COUNT]);

impl<T> PerThread<T> {
    /// This thread's shard.
    pub(super) fn for_this_thread(&self) -> &T {
        &self.0[SHARD_INDEX.with(|part| *part)].0
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|part| &part.0)
    }
}

/// An array of atomics for each shard, in one allocation that clones share.
#[derive(Debug, Clone)]
pub(super) struct PerThreadRows(Arc<[PerThread<[AtomicU64; ATOMICS_PER_BLOCK]>]>);

impl PerThreadRows {
    /// Creates rows of `length` zeros.
    pub(super) fn new(length: usize) -> Self {
        Self((0..length.div_ceil(ATOMICS_PER_BLOCK)).map(|_| PerThread::default()).collect())
    }

    /// This thread's value at index `index`.
    pub(super) fn for_this_thread(&self, index: usize) -> &AtomicU64 {
        &self.0[index / ATOMICS_PER_BLOCK].for_this_thread()[index % ATOMICS_PER_BLOCK]
    }

    /// Every shard's value at index `index`.
    pub(super) fn all(&self, index: usize) -> impl Iterator<Item = u64> {
        let lines = self.0[index / ATOMICS_PER_BLOCK].all();
        lines.map(move |line| line[index % ATOMICS_PER_BLOCK].load(Ordering::Relaxed))
    }
}

thread_local! {
    /// This thread's shard index.
    static SHARD_INDEX: usize = {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        NEXT.fetch_add(1, Ordering::Relaxed) % SHARD_COUNT
    };
}
