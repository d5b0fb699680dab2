//! How many files and sockets the process may have open.

use crate::os;

/// Raises the limit as far as the system lets this process, as programs in Go do by themselves:
/// shells often start with 1,024, and each connection is a descriptor. Returns the limit that holds
/// then, `None` where there is none.
pub fn raise_limit() -> Option<u64> {
    if let Err(error) = os::raise_open_files_limit() {
        tracing::warn!(%error, "the limit of open files stays as it is");
    }
    os::open_files_limit()
}
