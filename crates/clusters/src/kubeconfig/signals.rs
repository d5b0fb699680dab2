//! Defers the signals that end a command while a kubeconfig is locked. A stale lock file would
//! block kubectl.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, LazyLock};

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::{flag, low_level};
use system::os;

struct Handlers {
    end_at_once: Arc<AtomicBool>,
    /// The number of the last signal, or 0.
    received: Arc<AtomicUsize>,
}

static HANDLERS: LazyLock<Handlers> = LazyLock::new(|| {
    let handlers = Handlers { end_at_once: Arc::default(), received: Arc::default() };
    for signal in os::not_ignored([SIGHUP, SIGINT, SIGQUIT, SIGTERM]) {
        let number = signal.unsigned_abs() as usize;
        // Errors are ignored: at worst a signal leaves a stale lock, which our next command
        // removes.
        drop(flag::register_usize(signal, Arc::clone(&handlers.received), number));
        drop(flag::register_conditional_default(signal, Arc::clone(&handlers.end_at_once)));
    }
    handlers
});

/// While this guard exists, SIGHUP, SIGINT, SIGQUIT and SIGTERM are deferred until it is dropped.
pub(super) struct DeferredSignals(());

impl DeferredSignals {
    pub(super) fn new() -> Self {
        HANDLERS.end_at_once.store(false, SeqCst);
        Self(())
    }
}

impl Drop for DeferredSignals {
    fn drop(&mut self) {
        HANDLERS.end_at_once.store(true, SeqCst);
        if let Ok(signal @ 1..) = i32::try_from(HANDLERS.received.load(SeqCst)) {
            drop(low_level::emulate_default_handler(signal));
        }
    }
}
