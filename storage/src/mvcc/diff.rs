//! The diff of a value against a similar value, its *base*. Diffs exist only in memory.
//!
//! A diff lists the long runs of bytes that the base has too, and holds all other bytes compressed
//! with LZ4. LZ4 alone is not enough, because it finds a match only within 64 KiB.

use std::ops::Range;

use lz4_flex::block::{compress_with_dict, decompress_with_dict};

/// How much of the base LZ4 gets as its dictionary.
const DICTIONARY_BYTES_MAX: usize = 32 << 10;
/// The size of the blocks that are hashed to find shared runs.
const BLOCK_BYTES: usize = 128;
/// A block is hashed every 31 bytes in the base, and every 32 bytes in the value. These numbers
/// have no common divisor. So in any shared run, both sides hash the same block once in 31 × 32
/// bytes, however far the run has moved.
const BASE_STRIDE: usize = 31;
const VALUE_STRIDE: usize = 32;

#[derive(Debug)]
pub(super) struct ValueDiff {
    /// The first run is the common prefix, and the last is the common suffix. Both may be empty.
    runs: Box<[SharedRun]>,
    /// The bytes between the runs, joined and compressed.
    literals: Box<[u8]>,
}

/// A run of bytes that the value shares with the base.
#[derive(Debug)]
struct SharedRun {
    /// The number of bytes in the value between the previous run and this one.
    literals_before: usize,
    in_base: Range<usize>,
}

impl ValueDiff {
    /// Computes the diff, in time that is linear in the sizes.
    pub(super) fn new(value: &[u8], base: &[u8]) -> Self {
        let prefix = common_prefix(value, base);
        let suffix = common_suffix(&value[prefix..], &base[prefix..]);
        let mut rest = &value[prefix..value.len() - suffix];
        let changed = prefix..base.len() - suffix;
        let mut runs = vec![SharedRun { literals_before: 0, in_base: 0..prefix }];
        let mut literals = Vec::new();
        if rest.len().max(changed.len()) > DICTIONARY_BYTES_MAX {
            let blocks = BlockIndex::new(base, changed.clone());
            while let Some(run) = blocks.first_shared_run(rest) {
                literals.extend_from_slice(&rest[..run.literals_before]);
                rest = &rest[run.literals_before + run.in_base.len()..];
                runs.push(run);
            }
        }
        literals.extend_from_slice(rest);
        runs.push(SharedRun { literals_before: rest.len(), in_base: changed.end..base.len() });
        // Copy into an allocation of the exact size, because the allocator may keep a shrunk buffer
        // at its former size.
        let literals = compress_with_dict(&literals, dictionary(base, &runs)).as_slice().into();
        Self { runs: runs.into(), literals }
    }

    /// The memory that the diff takes.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.runs) + self.literals.len()
    }

    /// Rebuilds the value. `base` must be the base that was given to [`Self::new`].
    pub(super) fn apply(&self, base: &[u8]) -> Vec<u8> {
        let literal_bytes: usize = self.runs.iter().map(|run| run.literals_before).sum();
        let shared_bytes: usize = self.runs.iter().map(|run| run.in_base.len()).sum();
        let dictionary = dictionary(base, &self.runs);
        #[expect(clippy::expect_used, reason = "`new` has used the same dictionary")]
        let literals = decompress_with_dict(&self.literals, literal_bytes, dictionary)
            .expect("a diff can be decompressed");
        let mut literals = literals.as_slice();
        let mut value = Vec::with_capacity(literal_bytes + shared_bytes);
        for run in &self.runs {
            value.extend_from_slice(&literals[..run.literals_before]);
            value.extend_from_slice(&base[run.in_base.clone()]);
            literals = &literals[run.literals_before..];
        }
        value
    }
}

/// The start of the part of `base` between the common prefix and the common suffix.
fn dictionary<'a>(base: &'a [u8], runs: &[SharedRun]) -> &'a [u8] {
    let changed = &base[runs[0].in_base.end..runs[runs.len() - 1].in_base.start];
    &changed[..changed.len().min(DICTIONARY_BYTES_MAX)]
}

/// A hash table of the positions of blocks in a base. A collision only makes a diff larger.
struct BlockIndex<'a> {
    base: &'a [u8],
    positions: Vec<usize>,
}

impl<'a> BlockIndex<'a> {
    fn new(base: &'a [u8], indexed: Range<usize>) -> Self {
        let mut index = Self { base, positions: vec![0; indexed.len() / BASE_STRIDE + 1] };
        // Go backwards, so that the first of several equal blocks wins. It begins the longest run.
        for at in
            (indexed.start..indexed.end.saturating_sub(BLOCK_BYTES)).rev().step_by(BASE_STRIDE)
        {
            let slot = index.slot(&base[at..]);
            index.positions[slot] = at;
        }
        index
    }

    fn slot(&self, bytes: &[u8]) -> usize {
        crc32fast::hash(&bytes[..BLOCK_BYTES]) as usize % self.positions.len()
    }

    fn first_shared_run(&self, value: &[u8]) -> Option<SharedRun> {
        for at in (0..value.len().saturating_sub(BLOCK_BYTES)).step_by(VALUE_STRIDE) {
            let found = self.positions[self.slot(&value[at..])];
            if self.base[found..].starts_with(&value[at..at + BLOCK_BYTES]) {
                let before = common_suffix(&value[..at], &self.base[..found]);
                let after = common_prefix(&value[at..], &self.base[found..]);
                let in_base = found - before..found + after;
                return Some(SharedRun { literals_before: at - before, in_base });
            }
        }
        None
    }
}

/// The number of equal bytes at the start. Whole blocks are compared first, which is much faster.
fn common_prefix(left: &[u8], right: &[u8]) -> usize {
    let (left_blocks, _) = left.as_chunks::<BLOCK_BYTES>();
    let (right_blocks, _) = right.as_chunks::<BLOCK_BYTES>();
    let blocks = count_equal(left_blocks.iter(), right_blocks.iter());
    let known = blocks * BLOCK_BYTES;
    known + count_equal(left[known..].iter(), right[known..].iter())
}

/// The number of equal bytes at the end.
fn common_suffix(left: &[u8], right: &[u8]) -> usize {
    let blocks = count_equal(left.rchunks_exact(BLOCK_BYTES), right.rchunks_exact(BLOCK_BYTES));
    let known = blocks * BLOCK_BYTES;
    known + count_equal(left.iter().rev().skip(known), right.iter().rev().skip(known))
}

fn count_equal<I: Iterator<Item: PartialEq>>(left: I, right: I) -> usize {
    left.zip(right).take_while(|(left, right)| left == right).count()
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    /// Random bytes, a list of similar items, and one repeated byte.
    static BASES: LazyLock<[Vec<u8>; 3]> = LazyLock::new(|| {
        let words = (0..40_000).map(|at: u32| crc32fast::hash(at.to_string().as_bytes()));
        let items =
            (0..3_000).map(|id| format!(r#"{{"id":{id},"level":"LOW","links":["a","b"]}},"#));
        [
            words.flat_map(u32::to_le_bytes).collect(),
            items.flat_map(String::into_bytes).collect(),
            vec![b'x'; 160_000],
        ]
    });

    proptest! {
        #[test]
        fn scattered_edits_and_a_move_give_a_small_diff(
            kind in 0..3usize,
            moved in any::<Index>(),
            edits in vec((any::<Index>(), 0..5_000usize, vec(any::<u8>(), 0..30)), 0..5),
        ) {
            let base = &BASES[kind];
            let mut value = base.clone();
            value.rotate_left(moved.index(base.len()));
            for (at, removed, inserted) in edits {
                let at = at.index(value.len() - removed);
                value = [&value[..at], &inserted, &value[at + removed..]].concat();
            }
            let diff = ValueDiff::new(&value, base);
            prop_assert!(diff.apply(base) == value);
            prop_assert!(diff.bytes() < base.len() / 5, "{} bytes", diff.bytes());
        }
    }

    #[test]
    fn any_value_is_rebuilt_from_any_base() {
        let sizes = [0, 1, BLOCK_BYTES, BLOCK_BYTES + 1, DICTIONARY_BYTES_MAX + 1, 100_000];
        let values = Vec::from_iter(BASES.iter().flat_map(|base| sizes.map(|size| &base[..size])));
        for value in &values {
            for base in &values {
                assert!(ValueDiff::new(value, base).apply(base) == *value);
            }
        }
    }
}
