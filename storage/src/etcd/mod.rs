//! A store in etcd, which several servers may share.
//!
//! Each keeps all of it in memory (`mirror`), so etcd sees one watch, one transaction for each change,
//! and reads of one small key. While etcd is unavailable the copy can be read, but not consistently.

mod client;
mod layout;
mod mirror;
mod prefix;
#[cfg(test)]
mod tests;
mod wire;

use std::sync::Arc;

use bytes::Bytes;
use tokio::task::JoinHandle;

use self::mirror::Mirror;
use self::prefix::Prefix;
pub use self::prefix::{export, import};
use self::wire::{CompactionRequest, Compare, RequestOp, TxnRequest, TxnResponse};
use crate::backend::{
    At, Backend, BoxFuture, Change, Committed, Error, Fence, Key, KeyValue, Page, Revision,
    Snapshot, Status, Watch,
};

/// Which etcd, and where in it.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The client URLs of its members.
    pub members: Vec<http::Uri>,
    /// What all keys begin with.
    pub prefix: String,
    /// For members whose URL is `https`.
    pub tls: rustls::ClientConfig,
}

/// A store in etcd.
#[derive(Debug)]
pub struct Etcd {
    mirror: Arc<Mirror>,
    follower: JoinHandle<()>,
}

impl Etcd {
    /// Reads the store, which is made if the prefix is empty, and follows it on the current runtime.
    ///
    /// # Errors
    ///
    /// [`Error::ReadOnly`] if etcd is unavailable; [`Error::Corrupt`] if the prefix holds anything else.
    pub async fn open(settings: &Settings) -> Result<Self, Error> {
        let prefix = Prefix::new(settings)?;
        let loaded = prefix.open().await?;
        let position = loaded.read_at;
        let mirror = Arc::new(Mirror::new(prefix, loaded));
        let followed = Arc::clone(&mirror);
        let follower = tokio::spawn(async move {
            tokio::join!(followed.keep_following(position), followed.keep_checking());
        });
        Ok(Self { mirror, follower })
    }

    fn check_available(&self) -> Result<(), Error> {
        self.mirror.engine.failure().map_or(Ok(()), |why| Err(Error::ReadOnly(why)))
    }

    fn transaction(&self, change: &Change, fence: Option<Fence>) -> TxnRequest {
        let Mirror { prefix: Prefix { layout, .. }, numbering, .. } = &*self.mirror;
        let key = layout.data(change.key());
        let operation = match change.value() {
            Some(value) => RequestOp::put(key.clone(), value.clone()),
            None => RequestOp::delete(key.clone()),
        };
        let mut request = TxnRequest {
            compare: vec![Compare::modified_at(
                key.clone(),
                expected(change).map_or(0, |it| numbering.etcd(it)),
            )],
            success: vec![operation, RequestOp::put(layout.head(), Bytes::new())],
            failure: vec![RequestOp::get(key)],
        };
        if let Some(Fence { name, seen }) = fence {
            request
                .compare
                .push(Compare::unmodified_since(layout.fence(name), numbering.etcd(seen)));
            request.success.push(RequestOp::put(layout.fence(name), Bytes::new()));
        }
        request
    }

    async fn make(&self, change: Change, fence: Option<Fence>) -> Result<Committed, Error> {
        self.check_available()?;
        let Mirror { prefix, numbering, engine, .. } = &*self.mirror;
        let response = Box::pin(prefix.txn(self.transaction(&change, fence))).await?;
        if !response.succeeded {
            return Err(self.refusal(&change, response));
        }
        // It is made, even if the copy is late to show it.
        drop(self.mirror.reach(response.header.revision).await);
        let revision = numbering.ours(response.header.revision);
        let before = engine.get(change.key(), At::Exact(Revision(revision.0 - 1)));
        Ok(Committed { revision, previous: before.ok().and_then(|before| before.value) })
    }

    fn refusal(&self, change: &Change, mut response: TxnResponse) -> Error {
        let (key, numbering) = (change.key().clone(), self.mirror.numbering);
        let stored = response.responses.pop().and_then(|read| read.range?.kvs.pop());
        match (expected(change), stored) {
            (None, Some(stored)) => Error::KeyExists(Box::new(numbering.entry(key, stored))),
            (Some(_), None) => Error::KeyNotFound,
            // Also when only the fence has failed.
            (_, stored) => {
                Error::Conflict(Box::new(numbering.entry(key, stored.unwrap_or_default())))
            }
        }
    }

    async fn reach(&self, at: At) -> Result<(), Error> {
        match at {
            At::Exact(revision) if revision <= self.mirror.engine.revision() => Ok(()),
            _ => self.catch_up().await,
        }
    }
}

fn expected(change: &Change) -> Option<Revision> {
    match change {
        Change::Create { .. } => None,
        Change::Update { expected, .. } | Change::Delete { expected, .. } => Some(*expected),
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.follower.abort();
        self.mirror.engine.close();
    }
}

impl Backend for Etcd {
    fn get<'a>(
        &'a self,
        key: &'a Key,
        at: At,
    ) -> BoxFuture<'a, Result<Snapshot<Option<KeyValue>>, Error>> {
        Box::pin(async move { self.reach(at).await.and_then(|()| self.mirror.engine.get(key, at)) })
    }

    fn range<'a>(
        &'a self,
        prefix: &'a str,
        at: At,
        page: Page,
    ) -> BoxFuture<'a, Result<Snapshot<Vec<KeyValue>>, Error>> {
        Box::pin(async move {
            self.reach(at).await.and_then(|()| self.mirror.engine.range(prefix, at, &page))
        })
    }

    fn commit(&self, change: Change) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(self.make(change, None))
    }

    fn commit_fenced(
        &self,
        change: Change,
        fence: Fence,
    ) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(self.make(change, Some(fence)))
    }

    fn watch(&self, prefix: &str, after: Revision) -> Result<Watch, Error> {
        self.mirror.engine.watch(prefix, after)
    }

    /// Compacts all of etcd, as kube-apiserver does. If that fails, the next compaction covers it.
    fn compact(&self, up_to: Revision) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let Mirror { prefix, numbering, engine, .. } = &*self.mirror;
            engine.compact(up_to)?;
            let request = CompactionRequest { revision: numbering.etcd(up_to) };
            match prefix.client.write::<()>(wire::COMPACT, request).await {
                Err(failed) if !failed.is_compacted() => {
                    tracing::warn!(%failed, "etcd is not compacted");
                }
                _ => {}
            }
            Ok(())
        })
    }

    fn status(&self) -> Status {
        self.mirror.engine.status()
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async {
            self.check_available()?;
            self.mirror.catch_up().await
        })
    }
}
