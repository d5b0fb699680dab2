//! Divides the memory for history between the caches.
//!
//! Old versions are also bounded in the index (`engine`) and for each watcher (`queue`). The index
//! and the histories share an object's bytes, unless it is encrypted or reading changes it. In the
//! worst case the limits add up, and parsed metadata and protobuf forms come on top.

/// The most that the histories and snapshots of all caches may hold together.
pub(super) const ALL_HISTORY_BYTES_MAX: u64 = 192 << 20;

/// The total size of the histories is checked after this many bytes of changes.
pub(super) const CHECKED_BYTES: u64 = 4 << 20;

/// The estimated memory of one change in a history, besides its object's stored bytes.
pub(super) const EVENT_OVERHEAD_BYTES: u64 = 1 << 10;

/// The size to which the largest histories must shrink so that all fit into `room`; `None` if they
/// fit already. Smaller ones lose nothing, so a busy resource does not cost a quiet one its history.
pub(super) fn share(mut sizes: Vec<u64>, mut room: u64) -> Option<u64> {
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
    fn the_largest_histories_divide_what_the_others_leave() {
        assert_eq!(share(vec![], 100), None);
        assert_eq!(share(vec![90, 4, 6], 100), None);
        assert_eq!(share(vec![91, 4, 6], 100), Some(90));
        assert_eq!(share(vec![60, 4, 6, 50], 100), Some(45));
    }
}
