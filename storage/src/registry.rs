//! Opens a local backend by its kind.

use std::path::Path;
use std::sync::Arc;

use crate::backend::{Backend, Error};
use crate::fault::Faults;
use crate::memory::Memory;
use crate::sled::Sled;

/// A local backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackendKind {
    /// On disk, in a directory.
    Sled,
    /// In memory; gone when the process ends.
    Memory,
}

/// The size limits of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The largest value, in bytes.
    pub value_bytes_max: usize,
    /// The size limit for all retained versions. Ordinary writes beyond it fail with
    /// [`Error::NoSpace`]; reads, deletions and compaction still work.
    pub total_bytes_max: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self { value_bytes_max: 8 << 20, total_bytes_max: 2 << 30 }
    }
}

impl BackendKind {
    /// Every kind.
    pub const ALL: [Self; 2] = [Self::Sled, Self::Memory];

    /// The name of the backend in `--storage-backend`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Sled => "sled",
            Self::Memory => "memory",
        }
    }

    /// The backend with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

/// Opens a store, or creates an empty one. `path` is its directory, which the memory backend
/// ignores. Blocks on disk I/O.
///
/// # Errors
///
/// [`Error::Corrupt`], with the cause and a remedy.
pub fn open(kind: BackendKind, path: &Path, options: Options) -> Result<Arc<dyn Backend>, Error> {
    Ok(match kind {
        BackendKind::Sled => Arc::new(Sled::open(path, options)?),
        BackendKind::Memory => Arc::new(Memory::with_options(options)),
    })
}

/// Like [`open`], with injected disk faults. The memory backend ignores them.
///
/// # Errors
///
/// The errors of [`open`].
pub fn open_with_faults(
    kind: BackendKind,
    path: &Path,
    options: Options,
    faults: &Faults,
) -> Result<Arc<dyn Backend>, Error> {
    Ok(match kind {
        BackendKind::Sled => Arc::new(Sled::open_with_faults(path, options, faults)?),
        BackendKind::Memory => Arc::new(Memory::with_options(options)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_backend_opens_by_name_and_enforces_its_size_limits() {
        let directory = tempfile::tempdir().unwrap();
        for kind in BackendKind::ALL {
            let name = kind.name();
            assert_eq!(BackendKind::from_name(name), Some(kind));
            let options = Options { value_bytes_max: 3, ..Options::default() };
            let store = open(kind, &directory.path().join(name), options).unwrap();
            store.commit(crate::conformance::create("/a", "123")).await.unwrap();
            let rejected = store.commit(crate::conformance::create("/b", "1234")).await;
            assert_eq!(rejected, Err(Error::TooLarge { limit_bytes: 3 }), "{name}");
        }
        assert_eq!(BackendKind::from_name("etcd"), None);
    }

    #[tokio::test]
    async fn a_full_store_accepts_only_writes_that_may_use_the_reserved_space() {
        let directory = tempfile::tempdir().unwrap();
        for kind in BackendKind::ALL {
            let options = Options { total_bytes_max: 0, ..Options::default() };
            let store = open(kind, &directory.path().join(kind.name()), options).unwrap();
            let change = || crate::conformance::create("/a", "1");
            let other = crate::Fence { name: "other", ..crate::internal::RESERVE };
            assert_eq!(store.commit(change()).await, Err(Error::NoSpace));
            assert_eq!(store.commit_fenced(change(), other).await, Err(Error::NoSpace));
            store.commit_fenced(change(), crate::internal::RESERVE).await.unwrap();
        }
    }
}
