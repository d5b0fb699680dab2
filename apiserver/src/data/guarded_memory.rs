//! A store for tests of races between replicas.

use futures_util::future::BoxFuture;
use storage::memory::Memory;
use storage::{
    At, Backend, Change, Committed, Error, Fence, Guard, Key, KeyValue, Page, Revision, Snapshot,
    Status, Watch,
};

/// A store in memory that checks the [`Guard`] of a write, which otherwise only etcd does.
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

    fn commit(&self, change: Change) -> BoxFuture<'_, Result<Committed, Error>> {
        self.0.commit(change)
    }

    fn commit_guarded(
        &self,
        change: Change,
        _: Option<Fence>,
        guard: Guard,
    ) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(async move {
            match self.0.get(&guard.key, At::Latest).await?.value {
                Some(found) if found.modified > guard.seen => Err(Error::Conflict(found.into())),
                _ => self.0.commit(change).await,
            }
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
