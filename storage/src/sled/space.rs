//! The disk space policy: when to rewrite the log, and how much space writes may use. It does no
//! I/O.
//!
//! Some disk space is held in reserve. Writes to an object that is being deleted may use it, so
//! that even on a full disk grace periods can begin, finalizers can be removed, and namespaces and
//! CRDs can be emptied.

use tuning::Tunable;

use super::journal::MaintenanceCause;
use crate::backend::SpaceClass;
use crate::os::DiskSpace;

/// The minimum free space that is reserved for deletions and log rewrites. On a small disk it is
/// capped at a third of the disk's size.
pub(super) const RESERVE_BYTES: u64 = 64 << 20;
/// The part of the reserved space that no create or update may use. It is capped at a twelfth of
/// the disk.
const LAST_RESERVE_BYTES: u64 = 8 << 20;

/// Roughly how many bytes sled writes when it opens a log.
pub(super) const OPENING_BYTES: u64 = 4 << 20;

/// The worst-case write amplification: a write can grow the log file by this multiple of its size.
/// sled writes a record again whenever it splits the record's B-tree leaf, and reuses some of that
/// space only later.
pub(super) const GROWTH_FACTOR: u64 = 4;
/// A new log takes about twice the size of its records. With less free space, the writer thread
/// starts no rewrite.
const COPY_FACTOR: u64 = 2;
/// This multiple of the live data's size is kept free for a rewrite. It exceeds `COPY_FACTOR`,
/// because the new log also gets the changes that arrive meanwhile.
const RESERVED_COPY_FACTOR: u64 = 3;

/// The log is too large when it exceeds 4.5 times the size of the live records plus this many
/// bytes. It is then rewritten, provided that `DiskUsage::is_worth_rewriting` holds. sled's cache
/// holds the latest records of a log, so a larger value would cost memory too.
const SLACK_BYTES: Tunable = Tunable::new(20 << 20).at_least(1 << 20);
/// A lower threshold that is used instead of [`SLACK_BYTES`] right after a compaction and when the
/// store is closed, so that the log of an idle store shrinks too.
const COMPACTION_SLACK_BYTES: Tunable = Tunable::new(4 << 20);
/// When the store is closed, this takes the place of the factor 4.5, because each later start on the
/// log or on a copy has to read it.
const CLOSING_FACTOR: u64 = 3;
/// Obsolete records justify a log rewrite once they total at least this many bytes, and at least an
/// eighth of the live data's size.
const DEAD_BYTES_MIN: u64 = 256 << 10;

/// The sizes that decide whether the log should be rewritten.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskUsage {
    /// The total size of the newest record of each existing key.
    pub(super) live_bytes: u64,
    /// The total size of superseded records and deletions.
    pub(super) dead_bytes: u64,
    pub(super) log_bytes: u64,
    /// Whether the log may come from a server version up to 0.1.6. Those removed superseded records
    /// in place, so their log files can be mostly empty.
    pub(super) may_have_gaps: bool,
}

impl DiskUsage {
    /// Whether rewriting the log would free enough disk space to be worth the work.
    pub(super) fn is_worth_rewriting(self) -> bool {
        let explained = GROWTH_FACTOR * (self.live_bytes + self.dead_bytes) + LAST_RESERVE_BYTES;
        self.dead_bytes >= DEAD_BYTES_MIN.max(self.live_bytes / 8)
            || (self.may_have_gaps && self.log_bytes > explained)
    }

    pub(super) fn is_too_large(self, cause: MaintenanceCause) -> bool {
        let (allowed, slack) = match cause {
            MaintenanceCause::Closing => (self.live_bytes * CLOSING_FACTOR, COMPACTION_SLACK_BYTES),
            MaintenanceCause::Compacted => (self.live_bytes * 9 / 2, COMPACTION_SLACK_BYTES),
            _ => (self.live_bytes * 9 / 2, SLACK_BYTES),
        };
        self.log_bytes > allowed + slack.get() as u64
    }

    /// Whether disk space is so low that a log rewrite must start now. It has to finish before
    /// writes are rejected, and while the next start still has room to try a copy of the log.
    pub(super) fn is_low_on_space(self, disk: DiskSpace) -> bool {
        let for_writes = room(SpaceClass::Usual, disk, self.live_bytes, 0);
        let beside_a_copy = disk.free_bytes.saturating_sub(self.log_bytes + OPENING_BYTES);
        for_writes <= self.live_bytes / 2 || beside_a_copy <= self.live_bytes
    }
}

/// Estimates the disk space that would remain free after a rewrite has written its new log.
pub(super) fn spare_bytes(disk: DiskSpace, live_bytes: u64) -> u64 {
    disk.free_bytes.saturating_sub(COPY_FACTOR * live_bytes)
}

/// Returns how many bytes the log may still grow for writes of the given class. `copy_bytes` is the
/// reserved space that a running rewrite has already used.
pub(super) fn room(room: SpaceClass, disk: DiskSpace, live_bytes: u64, copy_bytes: u64) -> u64 {
    let last_reserve = LAST_RESERVE_BYTES.min(disk.total_bytes / 12);
    let reserve = match room {
        SpaceClass::Reserve => last_reserve,
        SpaceClass::Usual => {
            let for_rewrite = RESERVED_COPY_FACTOR * live_bytes + last_reserve;
            let reserve = RESERVE_BYTES.min(disk.total_bytes / 3).max(for_rewrite);
            reserve.saturating_sub(copy_bytes).max(last_reserve)
        }
    };
    disk.free_bytes.saturating_sub(reserve)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_has_room_for_a_rewrite() {
        // All sizes are in MiB.
        for (kind, total, free, live, copied, expected) in [
            (SpaceClass::Usual, 1024, 100, 1, 0, 36),
            (SpaceClass::Usual, 1024, 64, 1, 0, 0),
            (SpaceClass::Usual, 48, 40, 1, 0, 24),
            (SpaceClass::Usual, 1024, 400, 100, 0, 92),
            (SpaceClass::Usual, 1024, 250, 100, 150, 92),
            (SpaceClass::Usual, 1024, 10, 100, 390, 2),
            (SpaceClass::Reserve, 1024, 64, 100, 0, 56),
            (SpaceClass::Reserve, 48, 4, 1, 0, 0),
        ] {
            let disk = DiskSpace { free_bytes: free << 20, total_bytes: total << 20 };
            assert_eq!(room(kind, disk, live << 20, copied << 20) >> 20, expected, "{disk:?}");
        }
    }

    #[test]
    fn a_rewrite_begins_while_the_disk_has_room_for_a_copy_of_the_log() {
        // All sizes are in MiB. The disk has the size that the manual asks for.
        for (log, expected) in [(80, false), (140, false), (150, true), (175, true)] {
            let usage = DiskUsage {
                live_bytes: 40 << 20,
                dead_bytes: 20 << 20,
                log_bytes: log << 20,
                may_have_gaps: false,
            };
            let disk = DiskSpace { free_bytes: (340 - log) << 20, total_bytes: 340 << 20 };
            assert_eq!(usage.is_low_on_space(disk), expected, "{usage:?}");
        }
    }

    #[test]
    fn a_log_that_is_left_after_loading_large_crds_is_too_large_to_close() {
        let usage = |log: u64| DiskUsage {
            live_bytes: 3 << 20,
            dead_bytes: 3 << 20,
            log_bytes: log << 20,
            may_have_gaps: false,
        };
        assert!(usage(16).is_too_large(MaintenanceCause::Closing));
        assert!(!usage(16).is_too_large(MaintenanceCause::Compacted));
        assert!(!usage(10).is_too_large(MaintenanceCause::Closing));
    }

    #[test]
    fn obsolete_records_or_a_mostly_empty_legacy_log_justify_a_rewrite() {
        for (live, dead, log, expected) in
            [(100, 5, 230, false), (100, 13, 230, true), (0, 0, 2, false), (10, 0, 1000, true)]
        {
            let usage = DiskUsage {
                live_bytes: live << 20,
                dead_bytes: dead << 20,
                log_bytes: log << 20,
                may_have_gaps: true,
            };
            assert_eq!(usage.is_worth_rewriting(), expected, "{usage:?}");
        }
    }
}
