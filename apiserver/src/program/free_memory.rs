//! Decides when the allocator returns freed memory to the system.
//!
//! mimalloc has no background timer, so without a periodic purge an idle server would never return
//! the memory that it keeps for reuse.

use std::ffi::c_long;
use std::sync::Once;
use std::time::Duration;

use mimalloc::sys::{mi_option_arena_max_object_size, mi_option_purge_delay};
use mimalloc::{option_get, option_set};
use settings::config::{OBJECTS, Settings};
use storage::sled::tools::disk_bytes;

const INTERVAL: Duration = Duration::from_secs(1);
/// mimalloc's purge delay. mimalloc multiplies it by four, and so keeps freed memory for a second.
const PURGE_DELAY_MILLISECONDS: c_long = 250;
/// During a start, a larger block comes straight from the OS. sled's tables and buffers are larger
/// and mostly untouched, but in reused memory they would be zeroed and so be resident as a whole.
const STARTING_REUSED_KILOBYTES_MAX: c_long = 1024;
/// A start on a larger store reuses no memory. That would raise its peak by a quarter or more, and
/// the idle server's memory by a tenth.
const REUSING_STORE_BYTES_MAX: u64 = 32 << 20;

/// Exists while a server starts.
pub(super) struct StartGuard {
    usual_reused_kilobytes_max: c_long,
}

impl StartGuard {
    /// Keeps freed memory for reuse: after the start, and unless the store is large, during it. If it
    /// were returned immediately, page faults would take a third of the CPU time of writing a large
    /// object.
    pub(super) fn new(settings: &Settings) -> Self {
        let usual_reused_kilobytes_max = option_get(mi_option_arena_max_object_size);
        if has_large_store(settings) {
            option_set(mi_option_purge_delay, 0);
        } else {
            option_set(mi_option_arena_max_object_size, STARTING_REUSED_KILOBYTES_MAX);
            option_set(mi_option_purge_delay, PURGE_DELAY_MILLISECONDS);
        }
        Self { usual_reused_kilobytes_max }
    }
}

impl Drop for StartGuard {
    fn drop(&mut self) {
        option_set(mi_option_arena_max_object_size, self.usual_reused_kilobytes_max);
        option_set(mi_option_purge_delay, PURGE_DELAY_MILLISECONDS);
    }
}

fn has_large_store(settings: &Settings) -> bool {
    settings.storage.is_in_sled()
        && disk_bytes(&settings.storage.data_dir.join(OBJECTS))
            .is_ok_and(|bytes| bytes > REUSING_STORE_BYTES_MAX)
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
