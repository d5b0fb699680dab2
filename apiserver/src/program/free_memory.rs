//! Decides when the allocator returns freed memory to the system.
//!
//! mimalloc has no background timer, so without a periodic purge an idle server would never return
//! the memory that it keeps for reuse.

use std::ffi::c_long;
use std::sync::Once;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
/// mimalloc's purge delay. mimalloc multiplies it by four, and so keeps freed memory for a second.
const PURGE_DELAY_MILLISECONDS: c_long = 250;

/// Keeps freed memory for reuse from now on. If it were returned immediately, page faults would
/// take a third of the CPU time of writing a large object, and half that of opening a store.
pub(super) fn keep_for_reuse() {
    set_purge_delay(PURGE_DELAY_MILLISECONDS);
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
            set_purge_delay(0);
        }
    });
}

fn set_purge_delay(milliseconds: c_long) {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, milliseconds);
}
