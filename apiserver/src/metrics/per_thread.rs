//! Values of which each thread has its own, so that those who count do not take them from each
//! other's processors: a request counts some thirty times.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// How many threads have one of their own; more share.
const PARTS: usize = 4;
/// How many numbers fill a [`Line`].
const LINE_NUMBERS: usize = 16;

/// What has its lines of memory to itself: processors hand each other two at a time.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Line<T>(T);

/// The parts of a value.
#[derive(Debug, Default)]
pub(super) struct PerThread<T>([Line<T>; PARTS]);

impl<T> PerThread<T> {
    /// This thread's part.
    pub(super) fn here(&self) -> &T {
        &self.0[PART.with(|part| *part)].0
    }

    /// All parts.
    pub(super) fn all(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|part| &part.0)
    }
}

/// A row of numbers for each thread, all in one piece of memory. Clones are the same rows.
#[derive(Debug, Clone)]
pub(super) struct Rows(Arc<[PerThread<[AtomicU64; LINE_NUMBERS]>]>);

impl Rows {
    /// So many zeros in each.
    pub(super) fn new(length: usize) -> Self {
        Self((0..length.div_ceil(LINE_NUMBERS)).map(|_| PerThread::default()).collect())
    }

    /// This thread's number at a place.
    pub(super) fn here(&self, place: usize) -> &AtomicU64 {
        &self.0[place / LINE_NUMBERS].here()[place % LINE_NUMBERS]
    }

    /// The numbers of all threads at a place.
    pub(super) fn all(&self, place: usize) -> impl Iterator<Item = u64> {
        let lines = self.0[place / LINE_NUMBERS].all();
        lines.map(move |line| line[place % LINE_NUMBERS].load(Ordering::Relaxed))
    }
}

thread_local! {
    /// Which part is this thread's.
    static PART: usize = {
        static NEXT: AtomicUsize = AtomicUsize::new(0);
        NEXT.fetch_add(1, Ordering::Relaxed) % PARTS
    };
}
