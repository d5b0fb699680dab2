//! Writes to a log whose reader may stop reading. Lines are then dropped, so that no thread blocks.
//!
//! Contention: a writer waits for the lock while another writes one line. If the reader stops, one
//! write waits 100 ms, and later lines are dropped without waiting.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::os;

/// How long a write waits for a reader that is behind. A long line takes several writes.
const WRITE_TIMEOUT: Duration = Duration::from_millis(100);

/// One lock for all logs, because two logs may be the same pipe. Without it, one writer could fill
/// the space that the other has just found free, and the other would block.
static WRITE_LOCK: Mutex<()> = Mutex::new(());

/// The state of one log.
#[derive(Default)]
pub struct Lossy {
    /// Whether the reader has stopped reading. If so, writes do not wait for it.
    is_stalled: AtomicBool,
}

impl Lossy {
    /// A log whose reader has not stalled.
    pub const fn new() -> Self {
        Self { is_stalled: AtomicBool::new(false) }
    }

    /// Writes a line, or fails with `WouldBlock` if a pipe stays full. A regular file is always
    /// writable.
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
