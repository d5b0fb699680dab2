//! The etcd backend, which several replicas may share.
//!
//! Each replica keeps a full copy in memory (`mirror`), so etcd sees only one watch, one
//! transaction per change, and reads of one small key. While etcd is unavailable the copy is
//! readable, but consistent reads fail.

mod client;
mod follower;
mod layout;
mod member;
mod mirror;
pub(crate) mod open_error;
mod pager;
mod prefix;
mod scan;
#[cfg(test)]
mod tests;
mod transaction;
mod transport;
mod wire;

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use self::client::{RETRIES, UNCERTAIN};
use self::follower::Follower;
pub use self::member::socket_member;
use self::mirror::{Link, Mirror, Target, other_history};
use self::open_error::{ForeignData, OpenError};
use self::prefix::Prefix;
pub(crate) use self::prefix::is_empty;
pub use self::prefix::{export, import};
use self::transaction::Write;
use crate::backend::{
    At, Backend, BoxFuture, Change, Committed, Error, Fence, Guard, Key, KeyValue, Page, Revision,
    Snapshot, Status, Watch,
};
use crate::engine::RELOADING;

/// How long an operation waits for etcd under [`Etcd::wait_out_outages`].
const OUTAGE_MAX: Duration = Duration::from_secs(60);
const OUTAGE_POLL: Duration = Duration::from_millis(100);

/// Ends the message of a change that failed for an outage, and is safe to make again.
pub(crate) const NOT_MADE: &str = "; the change was not made";

/// The etcd cluster and key prefix of a store.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The client URLs of its members. [`socket_member`] gives that of a unix socket.
    pub members: Vec<http::Uri>,
    /// The prefix of all keys.
    pub prefix: String,
    /// The TLS configuration for `https` and `unixs` members.
    pub tls: rustls::ClientConfig,
}

/// A store in etcd.
#[derive(Debug)]
pub struct Etcd {
    mirror: Arc<Mirror>,
    follower: JoinHandle<()>,
    /// Has a strong reference while a [`Waiting`] exists.
    waiting: Weak<()>,
}

/// Uses a connection of its own, because a call that fails abandons its connection.
pub(crate) async fn database_bytes(settings: &Settings) -> Result<u64, Error> {
    Ok(Prefix::new(settings)?.connect().await?.status().await?.db_size)
}

/// See [`Etcd::wait_out_outages`].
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
    /// [`Error::ReadOnly`] if etcd is unavailable; [`Error::Corrupt`] if the prefix holds anything else.
    pub async fn open(settings: &Settings) -> Result<Self, Error> {
        Self::try_open(settings).await.map_err(OpenError::released)
    }

    pub(crate) async fn try_open(settings: &Settings) -> Result<Self, OpenError> {
        let prefix = Prefix::new(settings)?;
        let etcd = prefix.connect().await.map_err(Error::from)?;
        let (position, contents) = prefix.open(&etcd).await?;
        let mirror = Arc::new(Mirror::new(prefix, position, contents));
        let followed = Arc::clone(&mirror);
        let follower = tokio::spawn(async move {
            let following = Follower::new(&followed).run(etcd);
            tokio::join!(
                following,
                followed.keep_reading(),
                followed.keep_checking(),
                followed.keep_trimming()
            );
        });
        let mut store = Self { mirror, follower, waiting: Weak::new() };
        if position.revision > position.head.revision && position.keys > 0 {
            let _waiting = store.wait_out_outages();
            store.skip_foreign_revisions().await?;
        }
        Ok(store)
    }

    /// Creates a new revision. Revisions since the last change may belong to a history that a
    /// restore has undone, and a watch from one of them must fail as too old.
    async fn skip_foreign_revisions(&self) -> Result<(), Error> {
        match crate::compaction::mark(self, self.status().compacted).await {
            Err(error @ Error::ReadOnly(_)) => Err(error),
            // Another replica has created one, or etcd is full.
            _ => self.catch_up().await,
        }
    }

    /// Until the result is dropped, an operation waits up to a minute for an etcd that is
    /// unavailable, instead of failing. For the start of a server, which has no client to retry.
    pub fn wait_out_outages(&mut self) -> Waiting {
        let alive = Arc::new(());
        self.waiting = Arc::downgrade(&alive);
        Waiting { _alive: alive }
    }

    /// Whether to retry an operation that began at `begin`. Sleeps before returning true.
    async fn waits<T>(&self, outcome: &Result<T, Error>, begin: Instant) -> bool {
        let waits = matches!(outcome, Err(Error::ReadOnly(_)))
            && self.waiting.strong_count() > 0
            && begin.elapsed() < OUTAGE_MAX;
        if waits {
            sleep(OUTAGE_POLL).await;
        }
        waits
    }

    fn check_available(&self) -> Result<(), Error> {
        self.mirror.engine.check_not_suspended()?;
        self.mirror.engine.failure().map_or(Ok(()), |why| Err(Error::ReadOnly(why)))
    }

    async fn write(&self, write: Write) -> Result<Committed, Error> {
        let (begin, before) = (Instant::now(), self.mirror.engine.revision());
        let mut outcome = Box::pin(self.send(&write, true)).await;
        // etcd applies the write that fills it, but reports it as rejected.
        let mut is_uncertain = outcome == Err(Error::NoSpace);
        if is_uncertain && write.change.value().is_none() {
            outcome = Box::pin(self.send(&write, false)).await;
            if let (Err(Error::NoSpace), Change::Delete { key, expected }) =
                (&outcome, &write.change)
            {
                outcome = Box::pin(self.delete_without_transaction(key, *expected)).await;
            }
        }
        while self.waits(&outcome, begin).await {
            // At most one attempt succeeds, because all have the same precondition.
            (outcome, is_uncertain) = (Box::pin(self.send(&write, true)).await, true);
        }
        if outcome.is_err()
            && is_uncertain
            && let Some(stored) = self.get(write.change.key(), At::Latest).await?.value
            && stored.modified > before
            && Some(&stored.value) == write.change.value()
        {
            outcome = Ok(stored.modified);
        }
        if let Err(Error::ReadOnly(why)) = &mut outcome
            && !is_uncertain
            && !why.ends_with(UNCERTAIN)
        {
            why.push_str(NOT_MADE);
        }
        let revision = outcome?;
        let before =
            self.mirror.engine.get(write.change.key(), At::Exact(Revision(revision.0 - 1)));
        Ok(Committed { revision, previous: before.ok().and_then(|before| before.value) })
    }

    async fn send(&self, write: &Write, may_put: bool) -> Result<Revision, Error> {
        self.check_available()?;
        let (asked, decided_on) = (Instant::now(), self.mirror.position.borrow().numbering);
        let (Link { etcd, numbering }, known, response) = loop {
            let link = self.mirror.link().await?;
            let known = *self.mirror.position.borrow();
            if known.numbering != link.numbering || decided_on != link.numbering {
                return Err(Error::ReadOnly(RELOADING.to_owned()));
            }
            match link.etcd.txn(write.request(&self.mirror.prefix.layout, &known, may_put)).await {
                // This member has not taken it, so the next connection may.
                Err(Error::ReadOnly(why))
                    if !why.ends_with(UNCERTAIN) && asked.elapsed() < RETRIES => {}
                response => break (link, known, response?),
            }
        };
        if !response.succeeded {
            let rejection = write.rejection(&known, response);
            return Err(rejection.unwrap_or_else(|| other_history(&etcd).into()));
        }
        // Behind a gRPC proxy the connection outlives a restore.
        if response.header.cluster_id != known.cluster_id {
            drop(other_history(&etcd));
        }
        // The change is committed even if the copy is slow to show it.
        drop(self.mirror.reach(Target::change(numbering, response.header.revision), asked).await);
        Ok(numbering.ours(response.header.revision))
    }

    /// Before 3.4.20 and 3.5.7, etcd rejects every transaction while its file exceeds the quota. It
    /// also rejects puts until the alarm is disarmed, so the key cannot change after the read here.
    async fn delete_without_transaction(
        &self,
        key: &Key,
        expected: Revision,
    ) -> Result<Revision, Error> {
        let (Link { etcd, numbering }, layout) =
            (self.mirror.link().await?, &self.mirror.prefix.layout);
        let asked = Instant::now();
        etcd.delete(layout.whole()).await?;
        let stored = etcd.read(wire::RangeRequest::of(layout.data(key))).await?.kvs.pop();
        let stored = numbering.entry(key.clone(), stored.ok_or(Error::KeyNotFound)?);
        if stored.modified != expected {
            return Err(Error::Conflict(Box::new(stored)));
        }
        let revision = etcd.delete(layout.data(key)).await?.ok_or(Error::KeyNotFound)?;
        drop(self.mirror.reach(Target::change(numbering, revision), asked).await);
        Ok(numbering.ours(revision))
    }

    async fn reach(&self, at: At) -> Result<(), Error> {
        let engine = &self.mirror.engine;
        match at {
            At::Exact(it) if it <= engine.revision() && engine.check_not_suspended().is_ok() => {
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
        Box::pin(self.write(Write { change, fence: None, guard: None }))
    }

    fn commit_fenced(
        &self,
        change: Change,
        fence: Fence,
    ) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(self.write(Write { change, fence: Some(fence), guard: None }))
    }

    fn commit_guarded(
        &self,
        change: Change,
        fence: Option<Fence>,
        guard: Guard,
    ) -> BoxFuture<'_, Result<Committed, Error>> {
        Box::pin(self.write(Write { change, fence, guard: Some(guard) }))
    }

    fn watch(&self, prefix: &str, after: Revision) -> Result<Watch, Error> {
        self.mirror.engine.watch(prefix, after)
    }

    /// Compacts all of etcd, as kube-apiserver does. If that fails, the next compaction covers it.
    fn compact(&self, up_to: Revision) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            self.mirror.engine.compact(up_to)?;
            let compacted = async {
                let Link { etcd, numbering } = self.mirror.link().await?;
                match etcd.compact(numbering.etcd(up_to)).await {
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
        Box::pin(async {
            let begin = Instant::now();
            loop {
                let outcome = match self.check_available() {
                    Ok(()) => self.mirror.catch_up().await,
                    unavailable => unavailable,
                };
                if !self.waits(&outcome, begin).await {
                    return outcome;
                }
            }
        })
    }
}
