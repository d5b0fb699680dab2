//! Enforces one memory limit on the event histories of all caches together.
//!
//! Separate limits bound the old versions in the store's index (`engine`) and in each watcher's
//! buffer (`queue`). The index and the histories share an object's bytes, unless decryption or
//! decoding changes them, or the index keeps only a diff. In the worst case all these limits add
//! up. Objects that are not packed also hold their parsed metadata and their protobuf encoding.

/// The memory limit for the histories and list snapshots of all caches together.
pub(super) const ALL_HISTORY_BYTES_MAX: u64 = 192 << 20;

/// The total size of the histories is checked after this many bytes of changes.
pub(super) const CHECK_INTERVAL_BYTES: u64 = 4 << 20;

/// The estimated memory of one change in a history, besides its object's stored bytes.
pub(super) const EVENT_OVERHEAD_BYTES: u64 = 1 << 10;

/// Returns the per-cache size cap that makes the histories with these `sizes` fit into `room`
/// bytes, or `None` if they already fit. Only histories above the cap shrink, so a busy resource
/// cannot evict the history of a quiet resource.
pub(super) fn history_size_cap(mut sizes: Vec<u64>, mut room: u64) -> Option<u64> {
    sizes.sort_unstable();
    for (size, left) in sizes.iter().zip((1..=sizes.len() as u64).rev()) {
        if *size > room / left {
            return Some(room / left);
        }
        room -= size;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_largest_histories_are_capped_to_fit_the_limit() {
        assert_eq!(history_size_cap(vec![], 100), None);
        assert_eq!(history_size_cap(vec![90, 4, 6], 100), None);
        assert_eq!(history_size_cap(vec![91, 4, 6], 100), Some(90));
        assert_eq!(history_size_cap(vec![60, 4, 6, 50], 100), Some(45));
    }
}
