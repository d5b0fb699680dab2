//! Keeps the memory that a start has used from staying with the idle server. These calls do nothing
//! in a program with another allocator.

use std::sync::atomic::{AtomicUsize, Ordering};

/// How many servers of this process are loading CRDs.
static CRD_LOADS: AtomicUsize = AtomicUsize::new(0);

/// Returns freed memory to the OS. If the server's lasting data reused it, each partly used page
/// would stay resident as a whole.
pub(super) fn purge() {
    mimalloc::collect(true);
}

/// While this exists, a runtime thread gives up its empty pages whenever it becomes idle. Only a
/// page's own thread can do that, and after the start it may never run again.
pub(super) struct CrdLoadGuard(());

impl CrdLoadGuard {
    pub(super) fn new() -> Self {
        CRD_LOADS.fetch_add(1, Ordering::Relaxed);
        Self(())
    }
}

impl Drop for CrdLoadGuard {
    fn drop(&mut self) {
        CRD_LOADS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The hook that [`CrdLoadGuard`] needs in the runtime that starts a server.
pub(crate) fn on_thread_park() {
    if CRD_LOADS.load(Ordering::Relaxed) > 0 {
        mimalloc::collect(false);
    }
}
