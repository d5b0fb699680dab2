//! Encodes events that go out together. The watches of a thread mostly send the same events one
//! after the other, so they share the bytes.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use codec::accept::{Accepted, Transform};
use registry::objects::Object;
use registry::resources::Resource;
use storage::cache::Entry;
use tuning::Tunable;

use super::events::Pending;
use super::{Framing, Watcher};

/// Events that are ready go out together, up to this size: a write to the socket costs far more
/// than the bytes in it.
pub(super) const BATCH_BYTES: Tunable = Tunable::new(64 * 1024);

/// How many batches a thread remembers. The changes of one commit can fill several.
const RECENT_MAX: Tunable = Tunable::new(4);

thread_local! {
    /// The newest is first.
    static RECENT: RefCell<VecDeque<Batch>> = const { RefCell::new(VecDeque::new()) };
}

/// Encoded events, with all that their bytes depend on. Objects are compared by address. A `Weak` keeps
/// that address from being reused, without keeping the object in memory.
struct Batch {
    resource: Weak<Resource>,
    accepted: Accepted,
    events: Vec<Encoded>,
    bytes: Bytes,
}

struct Encoded {
    event_type: &'static str,
    entry: Weak<Entry<Object>>,
    length: usize,
}

impl Batch {
    /// Whether this watcher would encode these events to the same bytes.
    fn matches(&self, watcher: &Watcher, events: &[Pending]) -> bool {
        let is_same = |(own, event): (&Encoded, &Pending)| {
            matches!(event, Pending::Object(event_type, entry)
                if own.entry.as_ptr() == Arc::as_ptr(entry) && own.event_type == *event_type)
        };
        self.resource.as_ptr() == Arc::as_ptr(&watcher.resource)
            && self.accepted == watcher.form.accepted
            && self.events.len() == events.len()
            && self.events.iter().zip(events).all(is_same)
    }
}

/// Encodes events and counts them as sent. The result is empty if none of them can be encoded.
pub(super) fn encode(watcher: &mut Watcher, events: &[Pending], expected_bytes: usize) -> Bytes {
    let form = watcher.form;
    // A Table cannot be shared, because its ages depend on the time and only the first one has columns.
    let can_share =
        !matches!(form.accepted.transform, Transform::Table(_)) && form.framing == Framing::Stream;
    if can_share && let Some(bytes) = reuse(watcher, events) {
        return bytes;
    }
    let mut out = Vec::with_capacity(expected_bytes);
    let mut encoded = Vec::with_capacity(events.len());
    for event in events {
        let before = out.len();
        watcher.push(event, &mut out);
        let length = out.len() - before;
        if length == 0 {
            continue;
        }
        watcher.metrics.sent(length);
        if let Pending::Object(event_type, entry) = event {
            encoded.push(Encoded { event_type, entry: Arc::downgrade(entry), length });
        }
    }
    let bytes = Bytes::from(out);
    // Bookmarks and errors belong to one watch, so only a batch of nothing but objects is remembered.
    let has_only_objects = encoded.len() == events.len();
    if can_share && has_only_objects && bytes.len() <= BATCH_BYTES.get() {
        let resource = Arc::downgrade(&watcher.resource);
        RECENT.with_borrow_mut(|recent| {
            recent.truncate(RECENT_MAX.get() - 1);
            recent.push_front(Batch {
                resource,
                accepted: form.accepted,
                events: encoded,
                bytes: bytes.clone(),
            });
        });
    }
    bytes
}

/// The bytes that another watch on this thread has just encoded for the same events, which then count as sent.
fn reuse(watcher: &Watcher, events: &[Pending]) -> Option<Bytes> {
    RECENT.with_borrow(|recent| {
        let batch = recent.iter().find(|batch| batch.matches(watcher, events))?;
        batch.events.iter().for_each(|event| watcher.metrics.sent(event.length));
        Some(batch.bytes.clone())
    })
}
