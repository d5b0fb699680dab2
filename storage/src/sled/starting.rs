//! Lets a server start even if its store is full. Otherwise nobody could delete objects to free
//! space.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::Sled;
use crate::backend::Change;
use crate::mvcc::stored_bytes;

/// How many bytes of startup writes may use the reserved space. It is enough for the server's own
/// objects, but keeps large manifests from using up the reserve.
const START_BYTES_MAX: u64 = 2 << 20;
/// With less free space than this, a full disk is the likely cause of a failed start.
const FREE_BYTES_MIN: u64 = 16 << 20;

/// While this guard exists, a server's startup writes may use the space that is reserved for
/// deletions.
#[derive(Debug, Default)]
pub struct StartupReserve {
    written_bytes: AtomicU64,
}

impl StartupReserve {
    /// Lets writes to `store` use the reserved space until they total more than `START_BYTES_MAX`,
    /// or the returned guard is dropped.
    pub fn on(store: &mut Sled) -> Arc<Self> {
        let starting = Arc::default();
        store.starting = Arc::downgrade(&starting);
        starting
    }

    /// Counts `change` towards `START_BYTES_MAX`, and returns whether the total is still within
    /// that limit.
    pub(super) fn try_charge(&self, change: &Change) -> bool {
        let bytes = stored_bytes(change.key(), change.value());
        self.written_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes <= START_BYTES_MAX
    }
}

/// Returns advice for the user if an existing store's disk has too little space to start a server.
#[must_use]
pub fn full_disk_hint(directory: &Path) -> Option<String> {
    let log = std::fs::File::open(directory.join(super::directory::LOG)).ok()?;
    let free_bytes = crate::os::disk_space(&log).ok()?.free_bytes;
    (free_bytes < FREE_BYTES_MIN).then(|| {
        format!(
            "the disk is full: make {} MiB of free space, or save the objects to another disk with \
             `apiserver storage export`, and restore them with `apiserver storage import`",
            FREE_BYTES_MIN >> 20
        )
    })
}
