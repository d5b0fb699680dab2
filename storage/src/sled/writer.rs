//! The thread that owns the log: group commit, removal of compacted records, and disk failures.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::{mpsc, oneshot};
use tuning::Tunable;

use super::garbage::Garbage;
use super::healing::{DiskFailure, REQUEST_POLL, catch_panic};
use super::journal::{Journal, Stored};
use super::layout::Record;
use crate::backend::{Change, Committed, Error, Key, KeyValue, Revision};
use crate::engine::{Engine, Room};
use crate::mvcc::stored_bytes;

/// The maximum number of changes in one group commit.
const GROUP_MAX: Tunable = Tunable::new(256);
/// With so many changes in two groups in a row, several clients write at once.
const CONCURRENT_MIN: Tunable = Tunable::new(5);
const GATHER_PAUSE: Duration = Duration::from_micros(400);
const GATHER_ROUNDS_MAX: usize = 5;

/// A request to the writer.
pub(super) enum Request {
    Commit {
        change: Change,
        room: Room,
        reply: Reply<Committed>,
    },
    /// Wakes the writer after a compaction, so that it removes the records.
    Compacted(Reply<()>),
}

/// The channel for a request's result. The caller may have stopped waiting.
pub(super) type Reply<T> = oneshot::Sender<Result<T, Error>>;

pub(super) struct Writer<J> {
    pub(super) engine: Arc<Engine>,
    pub(super) journal: J,
    pub(super) disk_failure: DiskFailure,
    /// The newest record of each key.
    pub(super) newest: BTreeMap<Key, Stored>,
    /// Superseded records, which become garbage once the superseding revision is compacted.
    pub(super) superseded: VecDeque<Superseded>,
    pub(super) garbage: Garbage,
}

pub(super) struct Superseded {
    /// The revision that superseded the record. The queue is ordered by it.
    by: Revision,
    record: Stored,
}

impl<J: Journal> Writer<J> {
    pub(super) fn new(
        engine: Arc<Engine>,
        journal: J,
        newest: BTreeMap<Key, Stored>,
        garbage: Vec<Stored>,
    ) -> Self {
        Self {
            engine,
            journal,
            disk_failure: DiskFailure::default(),
            newest,
            superseded: VecDeque::new(),
            garbage: garbage.into(),
        }
    }

    /// Serves requests until all senders are dropped. A panic makes the store read-only.
    pub(super) fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        let served = catch_unwind(AssertUnwindSafe(|| self.serve(&mut requests)));
        if served.is_err() {
            self.engine.fail("the writer panicked");
        }
    }

    fn serve(&mut self, requests: &mut mpsc::Receiver<Request>) {
        let mut waiting = Vec::with_capacity(GROUP_MAX.get());
        let mut last = 0;
        while self.receive(requests, &mut waiting) {
            if last + waiting.len() >= CONCURRENT_MIN.get() {
                gather(requests, &mut waiting);
            }
            last = waiting.len();
            let written = self.handle(waiting.drain(..));
            self.collect_garbage();
            self.remove_garbage(written);
            self.check_disk();
        }
    }

    /// Receives requests, blocking only if there is no background work. False once the queue is
    /// closed.
    fn receive(&self, requests: &mut mpsc::Receiver<Request>, waiting: &mut Vec<Request>) -> bool {
        if self.garbage.is_empty() && !self.is_degraded() {
            return requests.blocking_recv_many(waiting, GROUP_MAX.get()) > 0;
        }
        while waiting.len() < GROUP_MAX.get() {
            match requests.try_recv() {
                Ok(request) => waiting.push(request),
                Err(TryRecvError::Empty) => {
                    if waiting.is_empty() && self.is_degraded() {
                        std::thread::sleep(REQUEST_POLL);
                    }
                    return true;
                }
                Err(TryRecvError::Disconnected) => return !waiting.is_empty(),
            }
        }
        true
    }

    /// Returns the size of the records that it wrote.
    fn handle(&mut self, requests: impl Iterator<Item = Request>) -> u64 {
        let (mut group, mut written) = (Group::default(), 0);
        for request in requests {
            match request {
                Request::Commit { change, room, reply } => {
                    // A second change of a key is checked against the first one's outcome.
                    if group.touches(change.key()) {
                        written += self.commit(std::mem::take(&mut group));
                    }
                    self.admit(&mut group, change, room, reply);
                }
                Request::Compacted(reply) => drop(reply.send(Ok(()))),
            }
        }
        written + self.commit(group)
    }

    /// Adds a change to the group, or replies with an error.
    fn admit(&self, group: &mut Group, change: Change, room: Room, reply: Reply<Committed>) {
        match self.engine.check(&change, group.bytes, room) {
            Ok(_) if !self.has_room(group, &change, room) => {
                self.engine.set_full(true);
                drop(reply.send(Err(Error::NoSpace)));
            }
            Ok(previous) => {
                let revision = Revision(self.engine.revision().0 + group.len() + 1);
                group.push(revision, change, previous.as_ref(), reply);
            }
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    /// Whether the disk has room for a change, after those of the group.
    fn has_room(&self, group: &mut Group, change: &Change, room: Room) -> bool {
        let Some(value) = change.value() else { return true };
        let room = match room {
            Room::Usual => *group.room.get_or_insert_with(|| self.room()),
            Room::Reserve => self.journal.room_with_reserve(self.engine.bytes()),
        };
        group.bytes + stored_bytes(change.key(), Some(value)) <= room
    }

    /// Writes a group to disk, then applies it to the index, then replies. Returns the size of its
    /// records.
    fn commit(&mut self, group: Group) -> u64 {
        if group.records.is_empty() {
            return 0;
        }
        match catch_panic(|| self.journal.append(&group.records)) {
            Ok(stored) => {
                let written = stored.iter().map(|record| u64::from(record.bytes)).sum();
                self.track_superseded(group.records, stored);
                // Replies come last, so that the caches find the whole group waiting.
                let apply = |(change, reply)| (self.engine.apply(&change), reply);
                let applied: Vec<_> = group.changes.into_iter().map(apply).collect();
                for (result, reply) in applied {
                    drop(reply.send(result));
                }
                written
            }
            Err(error) => {
                // The state on disk is unknown, so accept no writes until it is read again.
                self.engine.fail(&error.to_string());
                for (change, reply) in group.changes {
                    drop(reply.send(Err(Error::ReadOnly(error.to_string()))));
                    self.disk_failure.uncertain.push(change);
                }
                0
            }
        }
    }

    /// Records which older records the new ones supersede.
    fn track_superseded(&mut self, records: Vec<Record>, stored: Vec<Stored>) {
        for (record, stored) in records.into_iter().zip(stored) {
            let by = record.revision;
            let deleted = record.value.is_none();
            let older = if deleted {
                self.newest.remove(&record.key)
            } else {
                self.newest.insert(record.key, stored)
            };
            self.superseded.extend(older.map(|record| Superseded { by, record }));
            if deleted {
                // A deletion is removed after the older record, or a crash would revive the key.
                self.superseded.push_back(Superseded { by, record: stored });
            }
        }
    }

    /// Finds the records that the index has dropped, for their age or for the size of its history.
    fn collect_garbage(&mut self) {
        let oldest = self.engine.oldest();
        while let Some(old) = self.superseded.pop_front_if(|old| old.by <= oldest) {
            self.garbage.push(old.record);
        }
    }

    /// Removes one batch of garbage. If the disk has more old versions than their limit allows, it
    /// removes as many bytes as were just `written`, or concurrent writers could fill the disk.
    fn remove_garbage(&mut self, written: u64) {
        let wanted = self.garbage.bytes().saturating_sub(written);
        self.remove_batch();
        while self.garbage.bytes() > wanted && self.garbage.bytes() > self.engine.history_room() {
            self.remove_batch();
        }
    }

    fn remove_batch(&mut self) {
        if self.engine.failure().is_some() {
            self.garbage = Garbage::default();
        }
        let removed = self.garbage.take_batch();
        if removed.is_empty() {
            return;
        }
        let current = self.engine.revision();
        if let Err(error) = catch_panic(|| self.journal.remove(&removed, current)) {
            self.engine.fail(&error.to_string());
        }
    }
}

/// The changes of one group commit. Each has a different key.
#[derive(Default)]
struct Group {
    records: Vec<Record>,
    changes: Vec<(Change, Reply<Committed>)>,
    /// The size that they add to the store.
    bytes: u64,
    /// The disk's free space, queried once per group.
    room: Option<u64>,
}

impl Group {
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
        reply: Reply<Committed>,
    ) {
        let created = previous.map_or(revision, |previous| previous.created);
        self.bytes += stored_bytes(change.key(), change.value());
        let value = change.value().map(|value| &value[..]);
        let record = Record::new(revision, created, change.key().clone(), value);
        // The index keeps the record's bytes, so that the value is in memory once.
        if let Change::Create { value, .. } | Change::Update { value, .. } = &mut change {
            *value = record.value.clone().unwrap_or_default();
        }
        self.records.push(record);
        self.changes.push((change, reply));
    }
}

/// Lets a group grow while changes keep arriving. A flush wakes sled's threads and syncs the file,
/// which costs more than the rest of a write however little is flushed.
fn gather(requests: &mut mpsc::Receiver<Request>, waiting: &mut Vec<Request>) {
    for _ in 0..GATHER_ROUNDS_MAX {
        let before = waiting.len();
        std::thread::sleep(GATHER_PAUSE);
        waiting
            .extend(std::iter::from_fn(|| requests.try_recv().ok()).take(GROUP_MAX.get() - before));
        if waiting.len() == before {
            return;
        }
    }
}
