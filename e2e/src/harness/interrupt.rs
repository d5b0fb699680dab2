//! Cleans up after SIGTERM, SIGHUP and Ctrl-C, which run no destructors.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use parking_lot::Mutex;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::clock::wait_until;
use crate::error::Error;
use crate::os;

/// The time limit of each cleanup step, so that one that hangs (on a full pipe, for example) does
/// not block the later steps.
const STEP_WAIT: Duration = Duration::from_secs(20);

/// The order of the cleanup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CleanupPhase {
    Hooks,
    Processes,
    Folders,
}

pub(super) struct Cleanup {
    steps: BTreeMap<(CleanupPhase, u64), Box<dyn FnOnce() + Send>>,
    added: u64,
}

/// Lock this before creating a process or folder that needs cleanup. The interrupt handler never
/// releases the lock, so nothing can be created once the cleanup has begun.
pub(super) static CLEANUP: Mutex<Cleanup> =
    Mutex::new(Cleanup { steps: BTreeMap::new(), added: 0 });

static HAS_HANDLER: AtomicBool = AtomicBool::new(false);
static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

impl Cleanup {
    pub(super) fn add(
        &mut self,
        phase: CleanupPhase,
        step: impl FnOnce() + Send + 'static,
    ) -> Registration {
        self.added += 1;
        self.steps.insert((phase, self.added), Box::new(step));
        Registration((phase, self.added))
    }
}

/// The guard of a registered cleanup step. Dropping it removes the step.
#[derive(Debug)]
#[must_use]
pub struct Registration((CleanupPhase, u64));

impl Drop for Registration {
    fn drop(&mut self) {
        halt_if_interrupted();
        // The step may own other registrations, so it is dropped without the lock.
        let _step = CLEANUP.lock().steps.remove(&self.0);
    }
}

/// Runs `hook` after an interrupt, before any process is killed. It must not create or drop a
/// process or a folder.
pub(crate) fn on_interrupt(hook: impl FnOnce() + Send + 'static) -> Registration {
    CLEANUP.lock().add(CleanupPhase::Hooks, hook)
}

/// Blocks forever if an interrupt has arrived. Ctrl-C also ends the servers, and the caller must
/// not report that as a failure.
pub fn halt_if_interrupted() {
    while IS_INTERRUPTED.load(Ordering::SeqCst) {
        std::thread::park();
    }
}

/// Whether `handle_interrupts` was called. A program that uses this crate as a library usually has
/// not called it, and then an interrupt runs no cleanup.
pub(crate) fn handles_interrupts() -> bool {
    HAS_HANDLER.load(Ordering::SeqCst)
}

/// Installs handlers that run the cleanup before SIGTERM, SIGINT or, on Linux, SIGHUP ends this
/// process.
///
/// # Errors
///
/// If the handlers cannot be installed.
pub fn handle_interrupts() -> Result<(), Error> {
    let failed = Error::io("handling signals");
    let mut handled = vec![SIGINT, SIGTERM];
    // Leave SIGHUP alone if it is ignored: a handler would undo `nohup`, also for the servers.
    if os::ignores_hangup() == Some(false) {
        handled.push(SIGHUP);
    }

    let mut signals = Signals::new(&handled).map_err(&failed)?;
    for signal in handled {
        signal_hook::flag::register(signal, Arc::clone(&IS_INTERRUPTED)).map_err(&failed)?;
    }

    std::thread::spawn(move || {
        let Some(signal) = signals.forever().next() else { return };
        let mut cleanup = CLEANUP.lock();
        for step in std::mem::take(&mut cleanup.steps).into_values() {
            let thread = std::thread::spawn(step);
            let _late = wait_until("the cleanup", STEP_WAIT, || thread.is_finished());
        }
        let _never_returns = signal_hook::low_level::emulate_default_handler(signal);
    });

    HAS_HANDLER.store(true, Ordering::SeqCst);
    Ok(())
}
