//! Decides when the allocator returns freed memory to the system.

use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
/// mimalloc's purge delay. It keeps freed memory for four times this long, so for one second.
const PURGE_DELAY_MILLISECONDS: std::ffi::c_long = 250;

/// Lets requests reuse freed memory for up to a second. With fresh pages for each copy of a large
/// object, page faults take a third of a write's CPU time.
pub(super) async fn return_periodically() {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, PURGE_DELAY_MILLISECONDS);
    loop {
        tasks::next_tick(INTERVAL).await;
        // The allocator has no timer, so an idle server would keep the memory for good.
        mimalloc::collect(true);
    }
}
