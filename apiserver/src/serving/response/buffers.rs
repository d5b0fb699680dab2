//! Reuses the buffers of large responses. The allocator returns freed memory to the system at once,
//! so with a new buffer for each chunk, page faults take a third of a large list's CPU time.

use bytes::Bytes;
use parking_lot::Mutex;
use tuning::Tunable;

/// Smaller buffers come from memory that the allocator still has.
const BYTES_MIN: Tunable = Tunable::new(32 * 1024);
/// Together these bound what an idle server keeps.
const BYTES_MAX: usize = 1 << 20;
const KEPT_MAX: usize = 6;

static KEPT: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

/// An empty buffer with at least this capacity.
pub(crate) fn take(bytes: usize) -> Vec<u8> {
    let kept = if bytes >= BYTES_MIN.get() { KEPT.lock().pop() } else { None };
    let mut buffer = kept.unwrap_or_default();
    buffer.reserve(bytes);
    buffer
}

/// The buffer as bytes to send. It is reused when the last reference to them is gone.
pub(crate) fn lend(buffer: Vec<u8>) -> Bytes {
    if (BYTES_MIN.get()..=BYTES_MAX).contains(&buffer.capacity()) {
        Bytes::from_owner(Lent(buffer))
    } else {
        buffer.into()
    }
}

struct Lent(Vec<u8>);

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        self.0.clear();
        let mut kept = KEPT.lock();
        if kept.len() < KEPT_MAX {
            kept.push(std::mem::take(&mut self.0));
        }
    }
}
