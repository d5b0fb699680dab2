//! Writes to a log whose reader may stop reading. That costs lines, and blocks no thread.
//!
//! Contention: a writer waits for one line. A reader that stops costs 100 ms once, and later lines
//! are dropped.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::os;

/// How long a line waits for a reader that is behind.
const WRITE_TIMEOUT: Duration = Duration::from_millis(100);

/// One for all logs: two may be the same pipe, and one must not take the room that the other saw.
static WRITE_LOCK: Mutex<()> = Mutex::new(());

/// The state of one log.
#[derive(Default)]
pub struct Lossy {
    /// The reader has stopped reading, so lines do not wait for it.
    is_stalled: AtomicBool,
}

impl Lossy {
    /// A log whose reader has not stalled.
    pub const fn new() -> Self {
        Self { is_stalled: AtomicBool::new(false) }
    }

    /// Writes no more than a pipe has room for. A plain file always has room.
    pub fn write_line(&self, mut to: impl Write + AsFd, text: &str) -> io::Result<()> {
        let _guard = WRITE_LOCK.lock();
        for piece in format!("{text}\n").as_bytes().chunks(os::PIPE_BYTES) {
            let is_stalled = self.is_stalled.load(Ordering::Relaxed);
            let timeout = if is_stalled { Duration::ZERO } else { WRITE_TIMEOUT };
            let is_writable = os::becomes_writable(&to, timeout);
            self.is_stalled.store(!is_writable, Ordering::Relaxed);
            if !is_writable {
                return Err(io::Error::new(io::ErrorKind::WouldBlock, "its reader takes nothing"));
            }
            to.write_all(piece)?;
        }
        Ok(())
    }
}
