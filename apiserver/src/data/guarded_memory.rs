//! A store for tests of races between replicas.

use futures_util::future::BoxFuture;
use storage::memory::Memory;
use storage::{
    At, Backend, Commit, Committed, Error, Key, KeyValue, Page, Revision, Snapshot, Status, Watch,
};

/// A store in memory that checks the guard of a write, which otherwise only etcd does.
#[derive(Debug)]
pub(super) struct GuardedMemory(pub(super) Memory);

impl Backend for GuardedMemory {
    fn get<'a>(
        &'a self,
        key: &'a Key,
        at: At,
    ) -> BoxFuture<'a, Result<Snapshot<Option<KeyValue>>, Error>> {
        self.0.get(key, at)
    }

    fn range<'a>(
        &'a self,
        prefix: &'a str,
        at: At,
        page: Page,
    ) -> BoxFuture<'a, Result<Snapshot<Vec<KeyValue>>, Error>> {
        self.0.range(prefix, at, page)
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(async move {
            if let Some(guard) = &commit.guard
                && let Some(found) = self.0.get(&guard.key, At::Latest).await?.value
                && found.modified > guard.seen
            {
                return Err(Error::Conflict(found.into()));
            }
            self.0.commit(commit).await
        })
    }

    fn watch(&self, prefix: &str, after: Revision) -> Result<Watch, Error> {
        self.0.watch(prefix, after)
    }

    fn compact(&self, up_to: Revision) -> BoxFuture<'_, Result<(), Error>> {
        self.0.compact(up_to)
    }

    fn status(&self) -> Status {
        self.0.status()
    }
}
