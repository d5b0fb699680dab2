//! The "mirror": an in-memory copy of the store's data in etcd, which can serve consistent reads.
//!
//! Every write also updates the etcd key `head`, except a deletion in a full etcd (see
//! `CatchUpTarget`). For a consistent read, the server fetches that key with a linearizable read,
//! and waits until the copy has reached its revision. Watch progress notifications cannot be used
//! for this, because they are unreliable before etcd 3.4.31 and 3.5.13.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;

use super::allowance::TimeoutBudget;
use super::calls::EtcdCalls;
use super::client::{EtcdConnection, IDLE_TIMEOUT_MAX, IDLE_TIMEOUT_MIN, RETRY_TIMEOUT};
use super::failed::CallError;
use super::failovers::FailoverLog;
use super::layout::RevisionMapping;
use super::prefix::{EtcdPrefix, MirrorPosition};
use super::wire::RangeRequest;
use crate::backend::{Error, Revision};
use crate::engine::{RELOADING, StoreEngine};
use crate::mvcc::Index;
use crate::sled::tools::Contents;

/// The interval between etcd health checks. A successful consistent read or write postpones the
/// next check.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the in-memory copy may lag behind etcd before consistent reads fail.
const LAG_MAX: Duration = Duration::from_secs(5);
/// How often to free the in-memory history that etcd has compacted. Changes younger than this
/// interval are not freed.
const TRIM_INTERVAL: Duration = Duration::from_secs(20);
/// How long an operation waits for etcd under [`super::Etcd::wait_out_outages`].
const OUTAGE_MAX: Duration = Duration::from_secs(60);
const OUTAGE_POLL: Duration = Duration::from_millis(100);

/// A connection on which etcd's history is known to match the in-memory copy.
#[derive(Debug, Clone)]
pub(super) struct VerifiedConnection {
    pub(super) etcd: Arc<EtcdConnection>,
    pub(super) mapping: RevisionMapping,
}

/// The state that the in-memory copy must reach for a consistent read, in etcd's revisions.
#[derive(Debug, Clone, Copy)]
pub(super) struct CatchUpTarget {
    mapping: RevisionMapping,
    revision: u64,
    /// When etcd is out of space, deletions cannot update the key `head`, so `revision` may not
    /// cover them. In that case this holds etcd's current revision and the number of keys at that
    /// revision. The copy has caught up once it has reached `revision` and either of these.
    deletions: Option<(u64, u64)>,
}

impl CatchUpTarget {
    pub(super) fn at_revision(mapping: RevisionMapping, revision: u64) -> Self {
        Self { mapping, revision, deletions: None }
    }

    fn is_reached(&self, position: &MirrorPosition) -> bool {
        let has_deleted = |(after, keys)| position.revision >= after || position.keys <= keys;
        position.revision >= self.revision && self.deletions.is_none_or(has_deleted)
    }
}

#[derive(Debug)]
pub(super) struct EtcdMirror {
    pub(super) prefix: EtcdPrefix,
    pub(super) engine: StoreEngine,
    /// The point in etcd's history up to which changes have been applied to `engine`.
    pub(super) position: watch::Sender<MirrorPosition>,
    /// The current connection to etcd, or the reason why there is none.
    pub(super) link: watch::Sender<Result<VerifiedConnection, String>>,
    /// A weak reference to the [`super::Waiting`] guard. While the guard exists, operations retry
    /// during an etcd outage instead of failing.
    pub(super) waiting: Mutex<Weak<()>>,
    pub(super) calls: EtcdCalls,
    pub(super) failovers: FailoverLog,
    /// The number of reads that `serve_catch_up_reads` has started, used as their sequence number.
    reads_begun: AtomicU64,
    /// The sequence number and result of the last finished read.
    last_read: watch::Sender<(u64, Result<CatchUpTarget, Error>)>,
    read_wanted: Notify,
    /// When a consistent read or write last showed that the in-memory copy was up to date. Health
    /// checks do not set it.
    current_at: Mutex<Instant>,
}

impl EtcdMirror {
    pub(super) fn new(prefix: EtcdPrefix, position: MirrorPosition, contents: Contents) -> Self {
        let index = Index::restore(contents.revision, contents.entries);
        Self {
            prefix,
            engine: StoreEngine::for_etcd_mirror(index),
            position: watch::Sender::new(position),
            link: watch::Sender::new(Err("etcd is not connected yet".to_owned())),
            waiting: Mutex::default(),
            calls: EtcdCalls::default(),
            failovers: FailoverLog::default(),
            reads_begun: AtomicU64::new(0),
            last_read: watch::Sender::new((0, Err(Error::Closed))),
            read_wanted: Notify::new(),
            current_at: Mutex::new(Instant::now()),
        }
    }

    /// Returns the connection to etcd, waiting long enough for a failover to another member.
    pub(super) async fn verified_connection(&self) -> Result<VerifiedConnection, Error> {
        self.verified_connection_within(&mut TimeoutBudget(RETRY_TIMEOUT)).await
    }

    async fn verified_connection_within(
        &self,
        allowance: &mut TimeoutBudget,
    ) -> Result<VerifiedConnection, Error> {
        let mut link = self.link.subscribe();
        let usable =
            link.wait_for(|link| link.as_ref().is_ok_and(|link| !link.etcd.is_abandoned()));
        drop(allowance.run_within_budget(usable).await);
        self.link.borrow().clone().map_err(Error::ReadOnly)
    }

    /// Whether to retry an operation that began at `begin`. Sleeps before returning true.
    pub(super) async fn should_retry<T>(&self, outcome: &Result<T, Error>, begin: Instant) -> bool {
        let should_retry = matches!(outcome, Err(Error::ReadOnly(_) | Error::NotMade(_)))
            && self.waiting.lock().strong_count() > 0
            && begin.elapsed() < OUTAGE_MAX;
        if should_retry {
            sleep(OUTAGE_POLL).await;
        }
        should_retry
    }

    pub(super) fn check_available(&self) -> Result<(), Error> {
        self.engine.check_not_suspended()?;
        self.engine.failure().map_or(Ok(()), |why| Err(Error::ReadOnly(why)))
    }

    /// Waits until the in-memory copy contains every write that etcd had acknowledged before this
    /// call. Fails if etcd is restored meanwhile, so that the caller does not act on what it read
    /// before. While a `Waiting` guard exists, it retries instead of failing.
    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        let begin = Instant::now();
        loop {
            let outcome = self.catch_up_once().await;
            if !self.should_retry(&outcome, begin).await {
                return outcome;
            }
        }
    }

    async fn catch_up_once(&self) -> Result<(), Error> {
        self.check_available()?;
        let asked = Instant::now();
        let mapping = self.position.borrow().mapping;
        let target =
            TimeoutBudget(2 * LAG_MAX).run_within_budget(self.request_catch_up_target()).await;
        let target = target.ok_or_else(|| self.catch_up_timeout_error())??;
        if target.mapping != mapping {
            return Err(Error::ReadOnly(RELOADING.to_owned()));
        }
        self.catch_up_to(target, asked).await
    }

    /// Waits up to `LAG_MAX` for the in-memory copy to reach `target`, then records that the copy
    /// was up to date at the time `asked`. The caller must take that timestamp before the etcd call
    /// that produced `target`.
    pub(super) async fn catch_up_to(
        &self,
        target: CatchUpTarget,
        asked: Instant,
    ) -> Result<(), Error> {
        TimeoutBudget(LAG_MAX)
            .run_within_budget(self.wait_until_reached(target))
            .await
            .ok_or_else(lag_timeout_error)??;
        let mut current_at = self.current_at.lock();
        *current_at = asked.max(*current_at);
        Ok(())
    }

    async fn wait_until_reached(&self, target: CatchUpTarget) -> Result<(), Error> {
        let is_same = |position: &MirrorPosition| position.mapping == target.mapping;
        let mut position = self.position.subscribe();
        match position.wait_for(|now| !is_same(now) || target.is_reached(now)).await {
            Ok(now) if is_same(&now) => Ok(()),
            _ => Err(Error::ReadOnly(RELOADING.to_owned())),
        }
    }

    /// Asks etcd which revision a consistent read must wait for. Callers that arrive while such a
    /// request is in flight share the next request.
    async fn request_catch_up_target(&self) -> Result<CatchUpTarget, Error> {
        let begun_before = self.reads_begun.load(Ordering::SeqCst);
        self.read_wanted.notify_one();
        let mut last = self.last_read.subscribe();
        last.wait_for(|last| last.0 > begun_before).await.map_err(|_| Error::Closed)?.1.clone()
    }

    /// Runs the reads for [`Self::request_catch_up_target`] in the background. If a caller ran one
    /// itself, all other callers would wait for as long as its future is not polled.
    pub(super) async fn serve_catch_up_reads(&self) {
        loop {
            self.read_wanted.notified().await;
            let number = self.reads_begun.fetch_add(1, Ordering::SeqCst) + 1;
            let mut retries = TimeoutBudget(RETRY_TIMEOUT);
            let read = async {
                loop {
                    let link = self.verified_connection_within(&mut retries).await?;
                    let call = self.calls.begin("getCurrentResourceVersion", None);
                    match call.end(
                        retries
                            .run_and_deduct_time(Box::pin(self.read_catch_up_target(&link)))
                            .await,
                    ) {
                        Err(failed) if failed.is_member_specific() && !retries.is_used_up() => {}
                        read => return Ok(read?),
                    }
                }
            };
            drop(self.last_read.send_replace((number, read.await)));
        }
    }

    // Reads from etcd the state that the in-memory copy must reach. Keys must be counted at the
    // revision of the first read, not at etcd's latest. No test covers this, because it would have
    // to delay the second read.
    async fn read_catch_up_target(
        &self,
        VerifiedConnection { etcd, mapping }: &VerifiedConnection,
    ) -> Result<CatchUpTarget, CallError> {
        let known = *self.position.borrow();
        let read = self.prefix.read_head(etcd, 0).await?;
        // Check for a restore of etcd here too: behind a gRPC proxy, a restore does not break the
        // connection.
        if !read.head.equals_or_may_follow(known.head) || read.header.cluster_id != known.cluster_id
        {
            return Err(abandon_as_diverged(etcd));
        }
        let mut target = CatchUpTarget::at_revision(*mapping, read.head.revision);
        if !read.is_head_current && read.header.revision > read.head.revision.max(known.revision) {
            let revision = read.header.revision;
            let data = self.prefix.layout.data_bounds();
            let count = RangeRequest { revision, count_only: true, ..RangeRequest::between(data) };
            target.deletions = Some((revision, etcd.read(count).await?.count));
        }
        Ok(target)
    }

    pub(super) fn fail(&self, why: &str) {
        if self.engine.failure().as_deref() != Some(why) {
            self.engine.fail(why);
        }
    }

    /// Monitors etcd's availability, so that requests and `/readyz` can fail without waiting. A
    /// successful consistent read or write serves as a check.
    pub(super) async fn monitor_availability(&self) {
        let mut idle_timeout = IDLE_TIMEOUT_MIN;
        loop {
            self.sleep_until_health_check().await;
            let mut check = pin!(self.check_health(&mut idle_timeout));
            // Use a plain timeout instead of a `TimeoutBudget`: a stale copy must count as a
            // failure even if this server caused the delay.
            let (checked, is_late) = match timeout(LAG_MAX, &mut check).await {
                Ok(checked) => (checked, false),
                Err(_) => (Err(self.catch_up_timeout_error()), true),
            };
            match (checked, self.engine.failure()) {
                (Ok(()), Some(_)) if self.engine.check_not_suspended().is_ok() => {
                    tracing::info!("etcd is available again");
                    self.engine.clear_failure();
                }
                (Err(Error::ReadOnly(why)), None) => self.engine.fail(&why),
                _ => {}
            }
            if is_late {
                drop(check.await);
            }
        }
    }

    /// Returns the error to report when catching up with etcd times out. Prefers the connection's
    /// error, if any, because the caller may only have been queued behind another read.
    fn catch_up_timeout_error(&self) -> Error {
        self.link.borrow().as_ref().err().cloned().map_or_else(lag_timeout_error, Error::ReadOnly)
    }

    async fn sleep_until_health_check(&self) {
        let mut due = Instant::now() + CHECK_INTERVAL;
        while due > Instant::now() {
            sleep_until(due).await;
            due = *self.current_at.lock() + CHECK_INTERVAL;
        }
    }

    /// Checks etcd's health by waiting, without a deadline, for the in-memory copy to catch up. If
    /// no data arrives for `idle_timeout`, switches to a new connection and doubles that timeout,
    /// because etcd can be slow to collect a large backlog of events.
    async fn check_health(&self, idle_timeout: &mut Duration) -> Result<(), Error> {
        let target = self.request_catch_up_target().await?;
        loop {
            let VerifiedConnection { etcd, .. } = self.verified_connection().await?;
            tokio::select! {
                biased;
                // Ignore the error: it means that the copy was reloaded, so it is current too.
                _ = self.wait_until_reached(target) => {
                    *idle_timeout = IDLE_TIMEOUT_MIN;
                    return Ok(());
                }
                _ = etcd.wait_until_abandoned() => tokio::task::yield_now().await,
                status = etcd.wait_for_idle_timeout(*idle_timeout) => {
                    *idle_timeout = IDLE_TIMEOUT_MAX.min(*idle_timeout * 2);
                    etcd.handle_call_failure(status);
                }
            }
        }
    }

    /// Periodically frees the in-memory history that has been compacted in etcd, whether by etcd
    /// itself or by another server.
    pub(super) async fn trim_history_periodically(&self) {
        loop {
            let reached = self.engine.revision();
            sleep(TRIM_INTERVAL).await;
            if let Err(error) = self.compact_to_match_etcd(reached).await {
                tracing::debug!(%error, "etcd's compacted revision is unknown");
            }
        }
    }

    /// Finds the revision up to which etcd is compacted, and compacts the in-memory copy to match,
    /// but no further than `at_most`.
    pub(super) async fn compact_to_match_etcd(&self, at_most: Revision) -> Result<(), Error> {
        let VerifiedConnection { etcd, mapping } = self.verified_connection().await?;
        let mut oldest = self.engine.status().compacted;
        let mut newest = at_most;
        // etcd reports only whether a given revision is compacted, so use binary search. Try the
        // oldest revision first, because usually nothing new has been compacted.
        let mut tried = oldest;
        while oldest < newest {
            match self.prefix.read_head(&etcd, mapping.to_etcd(tried)).await {
                Ok(_) => newest = tried,
                Err(failed) if failed.is_compacted() => oldest = tried.next(),
                Err(failed) => return Err(failed.into()),
            }
            tried = Revision(oldest.0.midpoint(newest.0));
        }
        self.engine.compact(oldest).await
    }
}

/// Abandons the connection, so that etcd's history is compared with the in-memory copy on
/// reconnecting.
pub(super) fn abandon_as_diverged(etcd: &EtcdConnection) -> CallError {
    etcd.handle_call_failure(Status::unavailable("it has another history, which is being read"))
}

fn lag_timeout_error() -> Error {
    Error::ReadOnly(format!("etcd has not sent its changes within {LAG_MAX:?}"))
}
