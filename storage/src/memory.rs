//! The in-memory backend.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::Options;
use crate::backend::{
    At, Backend, BoxFuture, Change, Commit, Committed, Error, Key, KeyValue, Page, Revision,
    Snapshot, SpaceClass, Status, Watch,
};
use crate::engine::StoreEngine;
use crate::mvcc::{Index, SharedChange};

/// A store that is lost when the process ends.
#[derive(Debug)]
pub struct Memory {
    engine: Arc<StoreEngine>,
    /// Serializes changes.
    writing: Mutex<()>,
}

impl Memory {
    /// An empty store with the given limits.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self::from_index(Index::default(), options)
    }

    /// A store with these entries and their revisions, and without a limit on its size.
    #[must_use]
    pub fn restore(stored: Snapshot<Vec<KeyValue>>) -> Self {
        let options = Options { total_bytes_max: u64::MAX, ..Options::default() };
        Self::from_index(Index::restore(stored.revision, stored.value), options)
    }

    fn from_index(index: Index, options: Options) -> Self {
        Self { engine: Arc::new(StoreEngine::new(index, options)), writing: Mutex::new(()) }
    }

    fn apply(&self, change: &Change, room: SpaceClass) -> Result<Committed, Error> {
        let _writing = self.writing.lock();
        self.engine.check(change, 0, room)?;
        self.engine.apply(change)
    }
}

impl Default for Memory {
    fn default() -> Self {
        Self::new(Options::default())
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.engine.close();
    }
}

impl Backend for Memory {
    fn get<'a>(
        &'a self,
        key: &'a Key,
        at: At,
    ) -> BoxFuture<'a, Result<Snapshot<Option<KeyValue>>, Error>> {
        Box::pin(std::future::ready(self.engine.get(key, at)))
    }

    fn shared_change(&self, key: &Key, revision: Revision) -> Option<SharedChange> {
        self.engine.shared_change(key, revision)
    }

    fn count_keys<'a>(
        &'a self,
        prefix: &'a str,
        from: &'a str,
        revision: Revision,
    ) -> BoxFuture<'a, Result<usize, Error>> {
        Box::pin(std::future::ready(self.engine.count_keys(prefix, from, revision)))
    }

    fn range<'a>(
        &'a self,
        prefix: &'a str,
        at: At,
        page: Page,
    ) -> BoxFuture<'a, Result<Snapshot<Vec<KeyValue>>, Error>> {
        Box::pin(std::future::ready(self.engine.range(prefix, at, &page)))
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(async move { self.apply(&commit.change, commit.space) })
    }

    fn watch(&self, prefix: &str, after: Revision) -> Result<Watch, Error> {
        self.engine.watch(prefix, after)
    }

    fn compact(&self, up_to: Revision) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.engine.compact(up_to))
    }

    fn status(&self) -> Status {
        self.engine.status()
    }
}
