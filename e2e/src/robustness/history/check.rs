//! Checks every read and every watch of a history against its writes.

use std::collections::BTreeSet;
use std::fmt;

use super::{EventType, History, ReadScope, RecordedRead, RecordedWatch, RecordedWrite};
use crate::robustness::data::{Collection, Seen};
use crate::robustness::findings::Property;

impl RecordedWrite {
    /// Records the revision and UID from a copy of this version that a client has received. Returns
    /// false if they contradict an earlier copy.
    pub(super) fn learn(&mut self, seen: &Seen) -> bool {
        *self.revision.get_or_insert(seen.revision) == seen.revision
            && *self.uid.get_or_insert(seen.uid) == seen.uid
    }

    fn is_visible(&self, scope: ReadScope) -> bool {
        self.stamp.is_some_and(|stamp| scope != ReadScope::Selected || stamp.is_selected())
    }

    fn earliest(&self) -> u64 {
        self.revision.unwrap_or(self.sent.newest + 1)
    }

    fn latest(&self) -> u64 {
        self.revision.or(self.before.map(|before| before - 1)).unwrap_or(u64::MAX)
    }
}

impl fmt::Display for RecordedWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let step = self.stamp.map_or("absent".to_owned(), |it| format!("step {}", it.step));
        let revision = self.revision.map_or("unknown".to_owned(), |it| it.to_string());
        let state = if self.acknowledged.is_some() { "acknowledged" } else { "no response" };
        write!(
            f,
            "{} ({step}, revision {revision}, sent after revision {}, {state})",
            self.verb, self.sent.newest
        )
    }
}

impl History {
    /// Returns the first violation of each read and each watch, and one more if two writes have the
    /// same revision.
    pub(in crate::robustness) fn check(&mut self) -> Vec<(Property, String)> {
        let reads = std::mem::take(&mut self.reads);
        let streams = std::mem::take(&mut self.streams);
        // Skip stale reads from before this round. A lagging replica may serve them, and the
        // history no longer has that state.
        let is_recent =
            |read: &&RecordedRead| read.is_consistent || read.revision >= Some(self.base);
        let reads: Vec<_> = reads.iter().filter(is_recent).collect();

        // Match all received objects to writes first, because they supply the revisions that the
        // responses to the writes did not have.
        let delivered: Vec<_> = streams.iter().map(|stream| self.match_events(stream)).collect();
        let matched: Vec<_> = reads.iter().map(|read| self.match_objects(read)).collect();

        let mut wrong = Vec::new();
        for (read, matched) in reads.iter().zip(matched) {
            if let Err(why) = matched.and_then(|()| self.check_read(read)) {
                let property =
                    if read.is_consistent { Property::Stored } else { Property::Agreement };
                wrong.push((
                    property,
                    format!("{} at revision {:?}: {why}", read.request, read.revision),
                ));
            }
        }

        for (stream, delivered) in streams.iter().zip(delivered) {
            if let Err(why) = delivered.and_then(|delivered| self.check_gaps(stream, &delivered)) {
                wrong.push((Property::Agreement, format!("{}: {why}", stream.request)));
            }
        }

        let mut used = BTreeSet::new();
        let mut revisions = self.changes.iter().flatten().filter_map(|it| it.revision);
        let repeated = revisions.find(|revision| !used.insert(*revision));
        if let Some(revision) = repeated {
            wrong.push((Property::Stored, format!("two writes have revision {revision}")));
        }
        wrong
    }

    /// The position, in an object's changes, of the write that made the version `seen`.
    fn position(&self, index: usize, seen: &Seen) -> Result<usize, String> {
        let changes = &self.changes[index];
        // A step equals the tick of its write. If no write matches, try the round's first state.
        let at = changes.binary_search_by_key(&seen.stamp.step, |it| it.sent.tick).unwrap_or(0);
        if changes[at].stamp == Some(seen.stamp) {
            return Ok(at);
        }
        Err(format!("{} has {seen:?}, which no accepted write has stored", Collection::name(index)))
    }

    fn learn(&mut self, index: usize, at: usize, seen: &Seen) -> Result<(), String> {
        let change = &mut self.changes[index][at];
        if change.learn(seen) {
            return Ok(());
        }
        Err(format!("{} has {seen:?}, but was written by {change}", Collection::name(index)))
    }

    fn match_objects(&mut self, read: &RecordedRead) -> Result<(), String> {
        read.objects
            .iter()
            .try_for_each(|(&index, seen)| self.learn(index, self.position(index, seen)?, seen))
    }

    /// For each event, returns the object's index and the position of the write that caused it.
    fn match_events(&mut self, stream: &RecordedWatch) -> Result<BTreeSet<(usize, usize)>, String> {
        let mut delivered = BTreeSet::new();
        for (kind, index, seen) in &stream.events {
            // A DELETED event carries the previous version, so its write is the next one.
            let at = self.position(*index, seen)? + usize::from(*kind == EventType::Deleted);
            let is_visible =
                |at: usize| Some(self.changes[*index].get(at)?.is_visible(stream.scope));
            let expected = match (at.checked_sub(1).and_then(is_visible), is_visible(at)) {
                (Some(false), Some(true)) => Some(EventType::Added),
                (Some(true), Some(true)) => Some(EventType::Modified),
                (Some(true), Some(false)) => Some(EventType::Deleted),
                _ => None,
            };
            if expected != Some(*kind) {
                let name = Collection::name(*index);
                return Err(format!("{name} was {kind:?} with {seen:?}; expected {expected:?}"));
            }
            self.learn(*index, at, seen)?;
            delivered.insert((*index, at));
        }
        Ok(delivered)
    }

    fn check_gaps(
        &self,
        stream: &RecordedWatch,
        delivered: &BTreeSet<(usize, usize)>,
    ) -> Result<(), String> {
        for (index, changes) in self.changes.iter().enumerate() {
            let first = changes.partition_point(|it| it.earliest() <= stream.after).max(1);
            for (at, change) in changes.iter().enumerate().skip(first) {
                if change.latest() > stream.reached {
                    break;
                }
                let is_due =
                    change.is_visible(stream.scope) || changes[at - 1].is_visible(stream.scope);
                if is_due && !delivered.contains(&(index, at)) {
                    let name = Collection::name(index);
                    let reached = stream.reached;
                    return Err(format!("it reached revision {reached} without {name}: {change}"));
                }
            }
        }
        Ok(())
    }

    fn check_read(&self, read: &RecordedRead) -> Result<(), String> {
        if read.is_consistent && read.revision.is_some_and(|it| it < read.sent.newest) {
            return Err(format!("a client had seen revision {} before", read.sent.newest));
        }

        let must_show = |change: &RecordedWrite| {
            (read.is_consistent && change.acknowledged.is_some_and(|tick| tick < read.sent.tick))
                || read.revision.is_some_and(|revision| change.latest() <= revision)
        };

        for (index, changes) in self.changes.iter().enumerate() {
            // The read may show any state from the last change that it must include to the last
            // change that it can include.
            let first = changes.iter().rposition(must_show).unwrap_or(0);
            let can_show = |it: &&RecordedWrite| read.revision.is_none_or(|at| it.earliest() <= at);
            let later = changes[first + 1..].iter().take_while(can_show);
            let mut possible = std::iter::once(&changes[first]).chain(later);
            let seen = read.objects.get(&index);
            let is_right = match (read.scope, seen) {
                (ReadScope::One(wanted), _) if wanted != index => seen.is_none(),
                (scope, Some(seen)) => {
                    possible.any(|it| it.stamp == Some(seen.stamp) && it.is_visible(scope))
                }
                (scope, None) => possible.any(|it| !it.is_visible(scope)),
            };
            if !is_right {
                let name = Collection::name(index);
                return Err(format!("{name} is {seen:?}; expected {}", changes[first]));
            }
        }
        Ok(())
    }
}
