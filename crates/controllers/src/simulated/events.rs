//! Names the simulation's Events, and finds the stored one that a new one repeats.
//!
//! Timestamps have whole seconds, so within a second kubectl shows Events in the order of their names. As
//! in client-go, a name ends in the time, in hexadecimal nanoseconds. Here its last three digits come from
//! the content, so that the search for a repetition parses few Events and needs no memory.

use std::collections::BTreeSet;
use std::ops::Range;

use parking_lot::Mutex;
use registry::objects::{ObjectStore, metadata};
use serde_json::Value;
use simulation::Millis;
use simulation::internal::event_identity;

const CONTENT_DIGITS: usize = 3;
const NANOS_PER_TICK: u64 = 1 << (4 * CONTENT_DIGITS);
/// How many events may wait for a webhook. Further ones are dropped, as in client-go.
const WAITING_MAX: usize = 1000;

/// What the writers share.
#[derive(Default)]
pub(super) struct Events {
    next_tick: Mutex<u64>,
    /// The identities of the events that wait for admission.
    waiting: Mutex<BTreeSet<String>>,
}

impl Events {
    /// The times for so many names, which follow all earlier ones.
    pub(super) fn reserve_ticks(&self, count: usize, now: Millis) -> Range<u64> {
        let now = now.unsigned_abs().saturating_mul(1_000_000).div_ceil(NANOS_PER_TICK);
        let mut next = self.next_tick.lock();
        let first = now.max(*next);
        *next = first + count as u64;
        first..*next
    }

    /// Whether an event may wait for admission. A repetition may not, or it would be stored twice.
    pub(super) fn begin_wait(&self, event: &Value) -> bool {
        let mut waiting = self.waiting.lock();
        waiting.len() < WAITING_MAX && waiting.insert(event_identity(event))
    }

    pub(super) fn end_wait(&self, event: &Value) {
        self.waiting.lock().remove(&event_identity(event));
    }
}

/// The name under which to store a planned Event: that of the one it repeats, or a new one.
pub(super) fn stored_name(store: &ObjectStore, event: &Value, tick: u64) -> String {
    // The planned name ends in a hexadecimal digest of the identity. Earlier versions stored it as it is.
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
