//! Records what the clients of one collection did and saw in one round. This module does no I/O.
//!
//! An object has at most one write in flight, so its versions are in a known order. After a write
//! with an unknown outcome, the object gets no other write in that round.

mod check;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use super::data::{Seen, Stamp};

/// Objects by their index in the collection.
pub(super) type Objects = BTreeMap<usize, Seen>;

/// A logical time, which orders the actions of a collection's clients.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Moment {
    /// A counter. A write that is sent at this moment uses it as its step.
    pub(super) tick: u64,
    /// The highest revision of the writes, lists and watches that have been recorded so far.
    pub(super) newest: u64,
}

/// One write of an object, or the state in which the round found it.
#[derive(Debug, Clone, Default)]
struct RecordedWrite {
    verb: String,
    /// `None` for a deletion, or if the object did not exist when the round began.
    stamp: Option<Stamp>,
    sent: Moment,
    acknowledged: Option<u64>,
    /// `None` while unknown. The response to a deletion has no revision, but a watch event may
    /// supply it later.
    revision: Option<u64>,
    /// An upper bound for a deletion's revision: the revision of a write that was sent after the
    /// deletion was acknowledged.
    before: Option<u64>,
    uid: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadScope {
    All,
    /// The objects that match `data::SELECTORS`.
    Selected,
    One(usize),
}

/// A get, a list, or the initial events of a watch.
#[derive(Debug)]
pub(super) struct RecordedRead {
    pub(super) request: String,
    pub(super) sent: Moment,
    /// Whether it must show all writes that were acknowledged before it was sent.
    pub(super) is_consistent: bool,
    /// The revision of a list.
    pub(super) revision: Option<u64>,
    pub(super) scope: ReadScope,
    pub(super) objects: Objects,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EventType {
    Added,
    Modified,
    Deleted,
}

/// The events of one watch request, which must be all changes in `(after, reached]`.
#[derive(Debug)]
pub(super) struct RecordedWatch {
    pub(super) request: String,
    pub(super) scope: ReadScope,
    pub(super) after: u64,
    pub(super) reached: u64,
    pub(super) events: Vec<(EventType, usize, Seen)>,
}

#[derive(Debug)]
pub(super) struct History {
    /// The revision of the list with which the round began.
    pub(super) base: u64,
    now: Moment,
    changes: Vec<Vec<RecordedWrite>>,
    /// The acknowledged deletions that have no `before` yet, by object and position.
    open_deletions: Vec<(usize, usize)>,
    reads: Vec<RecordedRead>,
    streams: Vec<RecordedWatch>,
}

impl History {
    pub(super) fn new(size: usize, objects: &Objects, base: u64) -> Self {
        let found = |index| {
            let seen: Option<&Seen> = objects.get(&index);
            vec![RecordedWrite {
                verb: "the round's first list".to_owned(),
                stamp: seen.map(|it| it.stamp),
                acknowledged: Some(0),
                revision: seen.map(|it| it.revision),
                uid: seen.map(|it| it.uid),
                ..RecordedWrite::default()
            }]
        };
        let tick = objects.values().map(|it| it.stamp.step).max().unwrap_or_default();
        Self {
            base,
            now: Moment { tick, newest: base },
            changes: (0..size).map(found).collect(),
            open_deletions: Vec::new(),
            reads: Vec::new(),
            streams: Vec::new(),
        }
    }

    pub(super) fn moment(&mut self) -> Moment {
        self.now.tick += 1;
        self.now
    }

    /// The first object from index `start` on, wrapping around, whose last write was acknowledged.
    /// Returns its index and its current version, which is `None` if it is deleted.
    pub(super) fn next_idle(&self, start: usize) -> Option<(usize, Option<Seen>)> {
        (start..self.changes.len()).chain(0..start).find_map(|index| {
            let last = self.changes[index].last().filter(|it| it.acknowledged.is_some())?;
            let seen =
                || Some(Seen { stamp: last.stamp?, revision: last.revision?, uid: last.uid? });
            Some((index, seen()))
        })
    }

    /// Records that a write of an idle object is about to be sent.
    pub(super) fn begin_write(
        &mut self,
        index: usize,
        verb: String,
        sent: Moment,
        stamp: Option<Stamp>,
    ) {
        // An update must keep the uid.
        let uid = stamp.and(self.changes[index].last().and_then(|it| it.uid));
        self.changes[index].push(RecordedWrite {
            verb,
            stamp,
            sent,
            uid,
            ..RecordedWrite::default()
        });
    }

    /// Records that the write in flight had no effect.
    pub(super) fn withdraw(&mut self, index: usize) {
        self.changes[index].pop();
    }

    /// Records the response to the write in flight. Fails if it is not what was written.
    pub(super) fn acknowledge(&mut self, index: usize, seen: Option<Seen>) -> Result<(), String> {
        let tick = self.moment().tick;
        let position = self.changes[index].len() - 1;
        let change = &mut self.changes[index][position];
        let is_right = change.stamp == seen.map(|it| it.stamp)
            && seen.is_none_or(|it| it.revision > change.sent.newest && change.learn(&it));
        if !is_right {
            return Err(format!("the response has {seen:?} for {change}"));
        }
        change.acknowledged = Some(tick);
        let sent = change.sent;
        match seen {
            Some(seen) => self.note_write(sent, seen.revision),
            None => self.open_deletions.push((index, position)),
        }
        Ok(())
    }

    /// Records that a write to any object got this revision.
    pub(super) fn note_write(&mut self, sent: Moment, revision: u64) {
        self.now.newest = self.now.newest.max(revision);
        self.open_deletions.retain(|&(index, position)| {
            let deletion = &mut self.changes[index][position];
            deletion.before = (deletion.acknowledged < Some(sent.tick)).then_some(revision);
            deletion.before.is_none()
        });
    }

    pub(super) fn record_read(&mut self, read: RecordedRead) {
        self.now.newest = self.now.newest.max(read.revision.unwrap_or_default());
        self.reads.push(read);
    }

    pub(super) fn record_stream(&mut self, stream: RecordedWatch) {
        self.now.newest = self.now.newest.max(stream.reached);
        self.streams.push(stream);
    }

    /// For each write without a response, whether `objects` shows it.
    pub(super) fn unacknowledged<'a>(
        &'a self,
        objects: &'a Objects,
    ) -> impl Iterator<Item = bool> + 'a {
        self.changes.iter().enumerate().filter_map(|(index, changes)| {
            let open = changes.last().filter(|it| it.acknowledged.is_none())?;
            Some(open.stamp == objects.get(&index).map(|it| it.stamp))
        })
    }
}
