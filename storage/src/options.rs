//! The size limits of a local store.

/// The size limits of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The largest value, in bytes.
    pub value_bytes_max: usize,
    /// The size limit for all retained versions. Ordinary writes beyond it fail with
    /// [`crate::Error::NoSpace`]; reads, deletions and compaction still work.
    pub total_bytes_max: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self { value_bytes_max: 8 << 20, total_bytes_max: 2 << 30 }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::conformance::create;
    use crate::memory::Memory;
    use crate::sled::Sled;
    use crate::{Backend, Commit, Error, Fence, Revision, SpaceClass};

    fn open_each(path: &Path, options: Options) -> [Box<dyn Backend>; 2] {
        [Box::new(Sled::open(path, options).unwrap()), Box::new(Memory::new(options))]
    }

    #[tokio::test]
    async fn every_backend_enforces_its_size_limits() {
        let directory = tempfile::tempdir().unwrap();
        let options = Options { value_bytes_max: 3, ..Options::default() };
        for store in open_each(directory.path(), options) {
            store.commit(create("/a", "123").into()).await.unwrap();
            let rejected = store.commit(create("/b", "1234").into()).await;
            assert_eq!(rejected, Err(Error::TooLarge { limit_bytes: 3 }));
        }
    }

    #[tokio::test]
    async fn a_full_store_accepts_only_writes_that_may_use_the_reserved_space() {
        let directory = tempfile::tempdir().unwrap();
        let options = Options { total_bytes_max: 0, ..Options::default() };
        for store in open_each(directory.path(), options) {
            let change = || create("/a", "1");
            let other = Fence { name: "other", seen: Revision(0) };
            assert_eq!(store.commit(change().into()).await, Err(Error::NoSpace));
            assert_eq!(
                store.commit(Commit { fence: Some(other), ..change().into() }).await,
                Err(Error::NoSpace)
            );
            store.commit(Commit { space: SpaceClass::Reserve, ..change().into() }).await.unwrap();
        }
    }
}
