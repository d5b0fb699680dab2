//! Names the simulation's Events, and finds the stored Event that a new one repeats.
//!
//! Timestamps have whole seconds, so kubectl sorts the Events of one second by name. As in
//! client-go, a name therefore ends in the time, in hexadecimal nanoseconds. Here the last three
//! digits are a hash of the Event's content instead. So the search for a repeated Event parses only
//! the few Events with the same ending, and needs no index.

use std::collections::BTreeSet;
use std::ops::Range;

use parking_lot::Mutex;
use registry::objects::{ObjectStore, metadata};
use serde_json::Value;
use simulation::Millis;
use simulation::reconcile::event_identity;

const CONTENT_DIGITS: usize = 3;
/// A tick is the unit of time in a name: the nanoseconds without their last `CONTENT_DIGITS`
/// hexadecimal digits.
const NANOS_PER_TICK: u64 = 1 << (4 * CONTENT_DIGITS);
/// How many events may wait for a webhook. Further ones are dropped, as in client-go.
const WAITING_MAX: usize = 1000;

/// The state for recording Events that all `Writer`s share.
#[derive(Default)]
pub(super) struct Events {
    next_tick: Mutex<u64>,
    /// The identities of the events that wait for admission.
    waiting: Mutex<BTreeSet<String>>,
}

impl Events {
    /// Reserves the ticks for `count` Event names. They are later than all ticks reserved before.
    pub(super) fn reserve_ticks(&self, count: usize, now: Millis) -> Range<u64> {
        let now = now.unsigned_abs().saturating_mul(1_000_000).div_ceil(NANOS_PER_TICK);
        let mut next = self.next_tick.lock();
        let first = now.max(*next);
        *next = first + count as u64;
        first..*next
    }

    /// Registers an Event that must wait for admission. Returns false if too many are waiting, or
    /// if the same Event already is, because it would be stored twice.
    pub(super) fn begin_wait(&self, event: &Value) -> bool {
        let mut waiting = self.waiting.lock();
        waiting.len() < WAITING_MAX && waiting.insert(event_identity(event))
    }

    pub(super) fn end_wait(&self, event: &Value) {
        self.waiting.lock().remove(&event_identity(event));
    }
}

/// The name under which to store a planned Event: the name of the stored Event that it repeats, or
/// else a new name.
pub(super) fn stored_name(store: &ObjectStore, event: &Value, tick: u64) -> String {
    // The planned name ends in a hexadecimal digest of the Event's identity. Events from earlier
    // versions of this server are stored under that name, so the search finds them too.
    let (subject, digest) = metadata::text(event, "name").rsplit_once('.').unwrap_or_default();
    let ending = &digest[digest.len().saturating_sub(CONTENT_DIGITS)..];
    let prefix = store.resource.key(metadata::text(event, "namespace"), &format!("{subject}."));
    let repeated = store.cache.peek_below(&prefix).into_iter().find(|stored| {
        stored.object.metadata.name.ends_with(ending)
            && event_identity(&stored.object.value(&store.resource)) == event_identity(event)
    });
    match repeated {
        Some(stored) => stored.object.metadata.name.clone(),
        None => format!("{subject}.{tick:x}{ending}"),
    }
}
