//! Decides when the allocator returns freed memory to the system.
//!
//! mimalloc has no background timer, so without a periodic purge an idle server would never return
//! the memory that it keeps for reuse.

use std::ffi::c_long;
use std::sync::Once;
use std::time::Duration;

use mimalloc::sys::{mi_option_arena_purge_immediate_size, mi_option_purge_delay};
use mimalloc::{option_get, option_set};

const INTERVAL: Duration = Duration::from_secs(1);
/// mimalloc's purge delay. mimalloc multiplies it by four, and so keeps freed memory for a second.
const PURGE_DELAY_MILLISECONDS: c_long = 250;
/// During a start, a freed block of this size is returned at once. sled's tables and buffers are
/// this large and mostly untouched, but would be resident as a whole if they were in reused memory.
const STARTING_PURGE_KILOBYTES_MIN: c_long = 1024;

/// Exists while a server starts.
pub(super) struct StartGuard {
    usual_purge_kilobytes_min: c_long,
}

impl StartGuard {
    /// Keeps freed memory for reuse, also after the start. If it were returned immediately, page
    /// faults would take a third of the CPU time of writing a large object.
    pub(super) fn new() -> Self {
        let usual_purge_kilobytes_min = option_get(mi_option_arena_purge_immediate_size);
        option_set(mi_option_arena_purge_immediate_size, STARTING_PURGE_KILOBYTES_MIN);
        option_set(mi_option_purge_delay, PURGE_DELAY_MILLISECONDS);
        Self { usual_purge_kilobytes_min }
    }
}

impl Drop for StartGuard {
    fn drop(&mut self) {
        option_set(mi_option_arena_purge_immediate_size, self.usual_purge_kilobytes_min);
    }
}

/// Returns freed memory to the OS, at once and then periodically.
pub(super) async fn purge_periodically() {
    loop {
        mimalloc::collect(true);
        tasks::next_tick(INTERVAL).await;
    }
}

/// Like [`purge_periodically`], for a caller without a runtime. Only the first call has an effect.
pub(super) fn purge_on_own_thread() {
    static SPAWNED: Once = Once::new();
    SPAWNED.call_once(|| {
        let spawned = std::thread::Builder::new().name("free-memory".to_owned()).spawn(|| {
            loop {
                mimalloc::collect(true);
                std::thread::sleep(INTERVAL);
            }
        });
        if spawned.is_err() {
            option_set(mi_option_purge_delay, 0);
        }
    });
}
