//! The etcd backend, which several replicas may share. Upstream: `etcd3.store`.
//!
//! Each replica keeps a full copy in memory (`mirror`). Once that is loaded, etcd normally sees
//! only one watch, one transaction per change, and reads of the small keys `head` and `head:whole`.
//! While etcd is unavailable the copy is readable, but consistent reads fail.
//!
//! If no consistent read or write has succeeded for a second, a background task reads those keys to
//! detect an outage. Each write runs in its own task. The gRPC messages are declared by hand for
//! prost, because the etcd client crates need protoc to build. Public futures are boxed, so that the
//! client is not compiled again in the crates that await them.

mod allowance;
pub(crate) mod calls;
mod client;
pub(crate) mod failed;
mod failovers;
mod follower;
mod layout;
mod member;
mod mirror;
mod pager;
mod prefix;
mod scan;
#[cfg(test)]
mod tests;
mod transaction;
mod transport;
mod wire;
mod writes;

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::task::{JoinHandle, JoinSet};

use self::failed::WriteError;
use self::follower::MirrorUpdater;
pub use self::member::socket_member;
use self::mirror::{EtcdMirror, VerifiedConnection};

pub use self::calls::{EtcdCall, EtcdCalls};
pub use self::failed::ETCD_REQUEST_BYTES_MAX;
use self::prefix::EtcdPrefix;
pub use self::prefix::{export, import};
use crate::backend::{
    At, Backend, BoxFuture, Commit, Committed, Error, Key, KeyValue, Page, Revision, Snapshot,
    Status, Watch,
};
use crate::mvcc::SharedChange;

/// The etcd cluster and key prefix of a store.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The client URLs of the etcd members. Use [`socket_member`] to build the URL for a unix
    /// socket.
    pub members: Vec<http::Uri>,
    /// The prefix of all keys.
    pub prefix: String,
    /// The TLS configuration for `https` and `unixs` members.
    pub tls: rustls::ClientConfig,
}

/// A store in etcd.
#[derive(Debug)]
pub struct Etcd {
    mirror: Arc<EtcdMirror>,
    follower: JoinHandle<()>,
    /// The runtime that runs the task watching etcd, and the connections to etcd.
    runtime: Handle,
}

/// Returns the size of one etcd member's database file. It opens a separate connection, because a
/// failed call would make the store's connection unusable.
///
/// # Errors
///
/// If etcd is unavailable, or does not report the size.
pub fn database_bytes(settings: &Settings) -> BoxFuture<'_, Result<u64, Error>> {
    Box::pin(async { Ok(EtcdPrefix::new(settings)?.connect().await?.status().await?.db_size) })
}

/// Whether the prefix has no keys, in which case [`Etcd::open`] would create a new store. This check
/// does not write to etcd.
///
/// # Errors
///
/// [`Error::Unreachable`] if etcd is unavailable.
pub fn is_empty_prefix(settings: &Settings) -> BoxFuture<'_, Result<bool, Error>> {
    Box::pin(async { prefix::is_empty(settings).await.map_err(outage_as_unreachable) })
}

/// Before a store is open, an outage does not make anything read-only.
fn outage_as_unreachable(error: Error) -> Error {
    match error {
        Error::ReadOnly(why) | Error::NotMade(why) => Error::Unreachable(why),
        other => other,
    }
}

/// While this guard exists, operations wait for an unavailable etcd. See
/// [`Etcd::wait_out_outages`].
#[derive(Debug)]
pub struct Waiting {
    _alive: Arc<()>,
}

impl Etcd {
    /// Loads the store, creating it if the prefix is empty, and watches etcd on the current
    /// runtime.
    ///
    /// # Errors
    ///
    /// [`Error::Unreachable`] if etcd is unavailable; [`Error::Foreign`] if the prefix holds another
    /// program's data; [`Error::Corrupt`] for an unknown format or an incomplete import.
    pub fn open(settings: &Settings) -> BoxFuture<'_, Result<Self, Error>> {
        Box::pin(async { Self::load(settings).await.map_err(outage_as_unreachable) })
    }

    async fn load(settings: &Settings) -> Result<Self, Error> {
        let prefix = EtcdPrefix::new(settings)?;
        let etcd = prefix.connect().await?;
        let (position, contents) = prefix.open(&etcd).await?;
        let mirror = Arc::new(EtcdMirror::new(prefix, position, contents));
        let followed = Arc::clone(&mirror);
        let follower = tokio::spawn(async move {
            let following = MirrorUpdater::new(&followed).run(etcd);
            tokio::join!(
                following,
                followed.serve_catch_up_reads(),
                followed.monitor_availability(),
                followed.trim_history_periodically(),
                followed.failovers.log_periodically()
            );
        });
        let mut store = Self { mirror, follower, runtime: Handle::current() };
        if position.revision > position.head.revision && position.keys > 0 {
            let _waiting = store.wait_out_outages();
            store.advance_to_etcd_revision().await?;
        }
        Ok(store)
    }

    /// Makes a dummy write, so that the store's revision catches up with etcd's cluster-wide
    /// revision. If etcd was restored from a backup, clients may still hold resourceVersions from
    /// the skipped range, and their watches must fail as too old.
    async fn advance_to_etcd_revision(&self) -> Result<(), Error> {
        match crate::compaction::write_compaction_mark(self, self.status().compacted).await {
            Err(error @ (Error::ReadOnly(_) | Error::NotMade(_))) => Err(error),
            // Other errors are harmless: another replica has made the same write, or etcd is full.
            _ => self.catch_up().await,
        }
    }

    /// Until the result is dropped, an operation waits up to a minute for an etcd that is
    /// unavailable, instead of failing. This is meant for server startup, when there is no client
    /// that could retry.
    pub fn wait_out_outages(&mut self) -> Waiting {
        let alive = Arc::new(());
        *self.mirror.waiting.lock() = Arc::downgrade(&alive);
        Waiting { _alive: alive }
    }

    /// Returns a handle for observing this store's calls to etcd, for metrics.
    pub fn calls(&self) -> EtcdCalls {
        self.mirror.calls.clone()
    }

    /// Runs the write in its own task, which is aborted if this future is dropped. Otherwise a
    /// caller that is not polled for a long time would leave its response unread, which would fill
    /// the HTTP/2 flow control window and block all other calls.
    async fn write(&self, write: Commit) -> Result<Committed, Error> {
        let mirror = Arc::clone(&self.mirror);
        let mut task = JoinSet::new();
        task.spawn_on(async move { mirror.write(write).await }, &self.runtime);
        match task.join_next().await {
            Some(Ok(outcome)) => outcome,
            _ => Err(WriteError::InDoubt("the task of a write has ended".to_owned()).into()),
        }
    }

    async fn wait_until_readable(&self, at: At) -> Result<(), Error> {
        let engine = &self.mirror.engine;
        match at {
            At::Exact(revision)
                if revision <= engine.revision() && engine.check_not_suspended().is_ok() =>
            {
                Ok(())
            }
            _ => self.catch_up().await,
        }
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
        Box::pin(async move {
            self.wait_until_readable(at).await.and_then(|()| self.mirror.engine.get(key, at))
        })
    }

    fn shared_change(&self, key: &Key, revision: Revision) -> Option<SharedChange> {
        self.mirror.engine.shared_change(key, revision)
    }

    fn count_keys<'a>(
        &'a self,
        prefix: &'a str,
        from: &'a str,
        revision: Revision,
    ) -> BoxFuture<'a, Result<usize, Error>> {
        Box::pin(async move {
            self.wait_until_readable(At::Exact(revision)).await?;
            self.mirror.engine.count_keys(prefix, from, revision)
        })
    }

    fn range<'a>(
        &'a self,
        prefix: &'a str,
        at: At,
        page: Page,
    ) -> BoxFuture<'a, Result<Snapshot<Vec<KeyValue>>, Error>> {
        Box::pin(async move {
            self.wait_until_readable(at)
                .await
                .and_then(|()| self.mirror.engine.range(prefix, at, &page))
        })
    }

    fn takes_request_of(&self, bytes: usize) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(self.mirror.takes_request_of(bytes))
    }

    fn commit(&self, commit: Commit) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(self.write(commit))
    }

    fn watch(&self, prefix: &str, after: Revision) -> Result<Watch, Error> {
        self.mirror.engine.watch(prefix, after)
    }

    /// Compacts the whole etcd cluster, not only this prefix, as kube-apiserver does. An etcd error
    /// is only logged, because the next compaction covers the same revisions.
    fn compact(&self, up_to: Revision) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.mirror.engine.compact(up_to).await?;
            let compacted = async {
                let VerifiedConnection { etcd, mapping } =
                    self.mirror.verified_connection().await?;
                match etcd.compact(mapping.to_etcd(up_to)).await {
                    Err(failed) if !failed.is_compacted() => Err(Error::from(failed)),
                    _ => Ok(()),
                }
            };
            if let Err(error) = compacted.await {
                tracing::warn!(%error, "etcd is not compacted");
            }
            Ok(())
        })
    }

    fn status(&self) -> Status {
        self.mirror.engine.status()
    }

    fn failing(&self) -> BoxFuture<'static, ()> {
        self.mirror.engine.failing()
    }

    fn is_shared(&self) -> bool {
        true
    }

    fn catch_up(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(self.mirror.catch_up())
    }
}
