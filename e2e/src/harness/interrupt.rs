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

/// A step that hangs, for example on a full pipe, must not hold up the others.
const STEP_WAIT: Duration = Duration::from_secs(20);

/// The order of the cleanup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Hooks,
    Processes,
    Folders,
}

pub(super) struct Cleanup {
    steps: BTreeMap<(Phase, u64), Box<dyn FnOnce() + Send>>,
    added: u64,
}

/// Lock it before creating what needs a step. An interrupt keeps the lock, so nothing is created later.
pub(super) static CLEANUP: Mutex<Cleanup> =
    Mutex::new(Cleanup { steps: BTreeMap::new(), added: 0 });

static HAS_HANDLER: AtomicBool = AtomicBool::new(false);
static IS_INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

impl Cleanup {
    pub(super) fn add(
        &mut self,
        phase: Phase,
        step: impl FnOnce() + Send + 'static,
    ) -> Registration {
        self.added += 1;
        self.steps.insert((phase, self.added), Box::new(step));
        Registration((phase, self.added))
    }
}

/// A step of the cleanup. Dropping it removes the step.
#[derive(Debug)]
#[must_use]
pub struct Registration((Phase, u64));

impl Drop for Registration {
    fn drop(&mut self) {
        halt_if_interrupted();
        // The step may own other registrations, so it is dropped without the lock.
        let _step = CLEANUP.lock().steps.remove(&self.0);
    }
}

/// Runs `hook` after an interrupt, before any process is killed. It must not create or drop a
/// process or a folder.
pub fn on_interrupt(hook: impl FnOnce() + Send + 'static) -> Registration {
    CLEANUP.lock().add(Phase::Hooks, hook)
}

/// Never returns after an interrupt. Ctrl-C also ends the servers, which must not be reported as a failure.
pub fn halt_if_interrupted() {
    while IS_INTERRUPTED.load(Ordering::SeqCst) {
        std::thread::park();
    }
}

/// Whether an interrupt runs the cleanup. It does not in a program that uses this crate as a library.
pub(crate) fn handles_interrupts() -> bool {
    HAS_HANDLER.load(Ordering::SeqCst)
}

/// From now on, SIGTERM, SIGINT and, on Linux, SIGHUP end this process only after the cleanup.
///
/// # Errors
///
/// If the handlers cannot be installed.
pub fn handle_interrupts() -> Result<(), Error> {
    let failed = Error::io("handling signals");
    let mut handled = vec![SIGINT, SIGTERM];
    // A handler would undo `nohup`, also for the servers.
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
