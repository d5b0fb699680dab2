//! Decides when the allocator returns freed memory to the system.

use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
/// mimalloc's purge delay. mimalloc multiplies it by four, and so keeps freed memory for a second.
const PURGE_DELAY_MILLISECONDS: std::ffi::c_long = 250;

/// Periodically returns freed memory to the OS, after keeping it for up to a second for reuse. If
/// it were returned immediately, page faults would take a third of the CPU time of writing a large
/// object.
pub(super) async fn purge_periodically() {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, PURGE_DELAY_MILLISECONDS);
    loop {
        tasks::next_tick(INTERVAL).await;
        // mimalloc has no background timer, so without this call an idle server would never return
        // the memory.
        mimalloc::collect(true);
    }
}
