//! The writer thread, which owns the log. It commits queued writes in groups, runs log rewrites
//! step by step, and handles disk failures.
//!
//! Contention: small changes (see `grouping`) normally form groups of their own, up to 256 with one
//! sync. Between two such groups, the writer either commits up to 0.5 MiB of large changes or does
//! one step of a log rewrite. A step copies 0.5 MiB plus two to eight times the size of the latest
//! small changes. Neither splits a value. A large change also waits until the rewrite has made up
//! for the large changes before it. On a nearly full disk, any write may wait for the whole
//! rewrite. The in-memory store is locked for one change at a time.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};
use tuning::Tunable;

use super::errors::catch_panic;
use super::gathering::gather;
use super::grouping::{fills_a_group, take_oldest, take_small};
use super::healing::{DiskFailure, REQUEST_POLL};
use super::journal::{Durability, Journal, MaintenanceCause};
use super::layout::LogRecord;
use super::space::GROWTH_FACTOR;
use super::stall::{StallDetector, WaitingWrite};
use crate::backend::{Change, Committed, Error, Key, KeyValue, Revision, SpaceClass};
use crate::engine::StoreEngine;
use crate::mvcc::stored_bytes;

/// The maximum number of requests among which the writer looks for small changes.
const WAITING_MAX: Tunable = Tunable::new(1024);
/// If two consecutive group commits total this many changes, the writer assumes concurrent clients,
/// and waits briefly for more changes before it syncs.
const CONCURRENT_MIN: Tunable = Tunable::new(5);

/// A request to the writer.
pub(super) enum WriterRequest {
    Commit {
        change: Change,
        room: SpaceClass,
        reply: ReplySender<Committed>,
    },
    /// Wakes the writer after a compaction, so that it may free disk space.
    Compacted(ReplySender<()>),
    /// Is answered after the earlier changes whose callers have stopped waiting.
    CatchUp(ReplySender<()>),
}

/// The channel for a request's result. The caller may have stopped waiting.
pub(super) struct ReplySender<T> {
    pub(super) sender: oneshot::Sender<Result<T, Error>>,
    pub(super) waiting: WaitingWrite,
}

impl<T> ReplySender<T> {
    fn send(self, result: Result<T, Error>) {
        self.waiting.finish();
        drop(self.sender.send(result));
    }
}

pub(super) struct JournalWriter<J> {
    pub(super) engine: Arc<StoreEngine>,
    pub(super) journal: J,
    pub(super) disk_failure: DiskFailure,
    progress: Arc<StallDetector>,
}

impl<J: Journal> JournalWriter<J> {
    pub(super) fn new(engine: Arc<StoreEngine>, journal: J, progress: Arc<StallDetector>) -> Self {
        Self { engine, journal, disk_failure: DiskFailure::default(), progress }
    }

    /// Serves requests until all senders are dropped. A panic makes the store read-only.
    pub(super) fn run(mut self, mut requests: mpsc::Receiver<WriterRequest>) {
        let served = catch_unwind(AssertUnwindSafe(|| self.serve(&mut requests)));
        if served.is_err() {
            self.engine.fail("the writer panicked");
        }
    }

    fn serve(&mut self, requests: &mut mpsc::Receiver<WriterRequest>) {
        let mut waiting = Vec::new();
        let mut last = 0;
        let mut clients = 0;
        let syncs = self.journal.durability() == Durability::Synced;
        let mut has_work = self.maintain(MaintenanceCause::Routine);
        while self.receive(requests, &mut waiting, has_work) {
            if !waiting.is_empty() {
                if syncs && last + waiting.len() >= CONCURRENT_MIN.get() {
                    gather(requests, &mut waiting, clients.min(WAITING_MAX.get()), fills_a_group);
                    receive_queued(requests, &mut waiting);
                }
                last = waiting.len();
            }
            has_work = self.run_round(requests, &mut waiting);
            // The clients that were just answered probably write again, and join those that wait.
            clients = last + requests.len();
            self.check_disk();
        }

        while self.maintain(MaintenanceCause::Closing) {
            self.progress.record_progress();
        }
    }

    /// Gives one turn each to small changes, a log rewrite and large changes. Returns whether
    /// another round is needed even if no request arrives.
    fn run_round(
        &mut self,
        requests: &mut mpsc::Receiver<WriterRequest>,
        waiting: &mut Vec<WriterRequest>,
    ) -> bool {
        self.handle(take_small(waiting));
        let is_rewriting = self.maintain(MaintenanceCause::Routine);
        if waiting.is_empty() {
            return is_rewriting;
        }
        if is_rewriting {
            if self.journal.is_rewrite_behind() {
                return true;
            }
            // Small changes that have waited for the rewrite must not wait for large changes too.
            receive_queued(requests, waiting);
            self.handle(take_small(waiting));
        }
        self.handle(take_oldest(waiting));
        true
    }

    /// Moves queued requests into `waiting`. Blocks only if the writer has no work and the disk
    /// needs no recovery. Returns false once the queue is closed and all requests are answered.
    fn receive(
        &self,
        requests: &mut mpsc::Receiver<WriterRequest>,
        waiting: &mut Vec<WriterRequest>,
        has_work: bool,
    ) -> bool {
        if !has_work && !self.is_degraded() {
            return requests.blocking_recv_many(waiting, WAITING_MAX.get()) > 0;
        }
        // This is checked first, because a request can arrive just before the queue is closed.
        let is_open = !requests.is_closed();
        receive_queued(requests, waiting);
        if waiting.is_empty() && !has_work {
            std::thread::sleep(REQUEST_POLL);
        }
        is_open || !waiting.is_empty()
    }

    fn handle(&mut self, requests: Vec<WriterRequest>) {
        let mut group = CommitGroup::default();
        for request in requests {
            match request {
                WriterRequest::Commit { change, room, reply } => {
                    // If the group already changes this key, commit it first, so that this change's
                    // precondition is checked against the result.
                    if group.touches(change.key()) {
                        self.commit(std::mem::take(&mut group));
                    }
                    self.add_to_group_or_reject(&mut group, change, room, reply);
                }
                WriterRequest::Compacted(reply) => {
                    self.maintain(MaintenanceCause::Compacted);
                    reply.send(Ok(()));
                }
                WriterRequest::CatchUp(reply) => {
                    self.commit(std::mem::take(&mut group));
                    reply.send(Ok(()));
                }
            }
        }
        self.commit(group);
    }

    /// Adds a change to the group, or replies with an error.
    fn add_to_group_or_reject(
        &mut self,
        group: &mut CommitGroup,
        change: Change,
        room: SpaceClass,
        reply: ReplySender<Committed>,
    ) {
        let checked = self.engine.check(&change, group.bytes, room);
        match checked.and_then(|previous| self.make_room(group, &change, room).map(|()| previous)) {
            Ok(previous) => {
                let revision = Revision(self.engine.revision().0 + group.len() + 1);
                group.push(revision, change, previous.as_ref(), reply);
            }
            Err(error) => reply.send(Err(error)),
        }
    }

    /// Ensures that the disk has room for `change`, rewriting the log if needed. Fails with
    /// `NoSpace` if the change still does not fit once the journal has no rewrite to run, for
    /// example because too little is obsolete, or because a failed rewrite is backing off.
    fn make_room(
        &mut self,
        group: &mut CommitGroup,
        change: &Change,
        room: SpaceClass,
    ) -> Result<(), Error> {
        if self.has_room(group, change, room) {
            return Ok(());
        }
        // Commit the pending group first: it usually takes less disk space than was estimated.
        self.commit(std::mem::take(group));
        let fits = |writer: &Self| writer.has_room(&mut CommitGroup::default(), change, room);
        while !fits(self) && self.maintain(MaintenanceCause::MakeRoom) {
            self.progress.record_progress();
        }
        if let Some(failure) = self.engine.failure() {
            return Err(Error::ReadOnly(failure));
        }
        if !fits(self) {
            self.engine.set_full(true);
            return Err(Error::NoSpace);
        }
        Ok(())
    }

    /// Whether the disk has room for `change` in addition to the changes already in `group`.
    fn has_room(&self, group: &mut CommitGroup, change: &Change, room: SpaceClass) -> bool {
        let Some(value) = change.value() else { return true };
        let before = GROWTH_FACTOR * group.bytes;
        let after = before + GROWTH_FACTOR * stored_bytes(change.key(), Some(value));
        let usual = *group.room.get_or_insert_with(|| self.journal.room(SpaceClass::Usual));
        // Let the write that crosses the limit overflow into the reserved space. After that, all
        // normal writes are rejected. Otherwise large writes would fail while small ones still
        // succeed.
        let may_use_reserve = room == SpaceClass::Reserve || before < usual;
        after <= usual || (may_use_reserve && after <= self.journal.room(SpaceClass::Reserve))
    }

    /// Writes a group to disk, then applies it to the index, then replies.
    fn commit(&mut self, group: CommitGroup) {
        if group.records.is_empty() {
            return;
        }
        match catch_panic(|| self.journal.append(&group.records)) {
            Ok(()) => {
                // Apply all changes before sending any reply, so that the watch caches receive the
                // group as one batch.
                let apply = |(change, reply)| (self.engine.apply(&change), reply);
                let applied: Vec<_> = group.changes.into_iter().map(apply).collect();
                for (result, reply) in applied {
                    reply.send(result);
                }
            }
            Err(error) => {
                // The state on disk is unknown, so accept no writes until it is read again.
                self.engine.fail(&error.to_string());
                for (change, reply) in group.changes {
                    reply.send(Err(Error::ReadOnly(error.to_string())));
                    self.disk_failure.uncertain.push(change);
                }
            }
        }
    }

    /// Calls [`Journal::maintain`], and makes the store read-only if that fails. Returns whether
    /// any work was done.
    fn maintain(&mut self, cause: MaintenanceCause) -> bool {
        if self.engine.failure().is_some() {
            return false;
        }
        self.journal.maintain(cause).unwrap_or_else(|error| {
            self.engine.fail(&error.to_string());
            false
        })
    }
}

/// The changes of one group commit. Each has a different key.
#[derive(Default)]
struct CommitGroup {
    records: Vec<LogRecord>,
    changes: Vec<(Change, ReplySender<Committed>)>,
    /// The number of bytes that these changes add to the store.
    bytes: u64,
    /// The disk space available to normal writes, excluding the reserve. It is queried once per
    /// group.
    room: Option<u64>,
}

impl CommitGroup {
    fn len(&self) -> u64 {
        self.records.len() as u64
    }

    fn touches(&self, key: &Key) -> bool {
        self.records.iter().any(|record| record.key == *key)
    }

    fn push(
        &mut self,
        revision: Revision,
        mut change: Change,
        previous: Option<&KeyValue>,
        reply: ReplySender<Committed>,
    ) {
        let created = previous.map_or(revision, |previous| previous.created);
        self.bytes += stored_bytes(change.key(), change.value());
        let value = change.value().map(|value| &value[..]);
        let record = LogRecord::new(revision, created, change.key().clone(), value);
        // Point the change at the record's bytes, so that the index and the log share one copy of
        // the value.
        if let Change::Create { value, .. } | Change::Update { value, .. } = &mut change {
            *value = record.value.clone().unwrap_or_default();
        }
        self.records.push(record);
        self.changes.push((change, reply));
    }
}

/// Moves queued requests into `waiting` without blocking.
fn receive_queued(requests: &mut mpsc::Receiver<WriterRequest>, waiting: &mut Vec<WriterRequest>) {
    let room = WAITING_MAX.get() - waiting.len();
    waiting.extend(std::iter::from_fn(|| requests.try_recv().ok()).take(room));
}
