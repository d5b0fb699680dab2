//! Encodes batches of watch events. The watches on one thread mostly send the same events one after
//! the other, so recent batches are cached and their bytes are shared.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use codec::accept::{Accepted, Transform};
use registry::objects::Object;
use registry::resources::Resource;
use storage::cache::Entry;
use tuning::Tunable;

use super::events::PendingEvent;
use super::{EventFraming, WatchContext};

/// Small events are joined into batches of up to about this size, because one large socket write is
/// much cheaper than many small writes.
pub(super) const BATCH_BYTES: Tunable = Tunable::new(64 * 1024);

/// How many encoded batches each thread caches. The changes of one commit can fill several batches.
const RECENT_MAX: Tunable = Tunable::new(4);

thread_local! {
    /// The batches that this thread encoded most recently, newest first.
    static RECENT: RefCell<VecDeque<EncodedBatch>> = const { RefCell::new(VecDeque::new()) };
}

/// A cached batch of encoded events, with the inputs that form its cache key. Objects are compared
/// by address. A `Weak` keeps that address from being reused, without keeping the object in memory.
struct EncodedBatch {
    resource: Weak<Resource>,
    accepted: Accepted,
    events: Vec<EncodedEvent>,
    bytes: Bytes,
}

struct EncodedEvent {
    event_type: &'static str,
    entry: Weak<Entry<Object>>,
    length: usize,
}

impl EncodedBatch {
    /// Whether this watcher would encode these events to the same bytes.
    fn matches(&self, watch: &WatchContext, events: &[PendingEvent]) -> bool {
        let is_same = |(own, event): (&EncodedEvent, &PendingEvent)| {
            matches!(event, PendingEvent::Object(event_type, entry)
                if own.entry.as_ptr() == Arc::as_ptr(entry) && own.event_type == *event_type)
        };
        self.resource.as_ptr() == Arc::as_ptr(&watch.resource)
            && self.accepted == watch.encoding.accepted
            && self.events.len() == events.len()
            && self.events.iter().zip(events).all(is_same)
    }
}

/// Encodes events and counts them as sent. The result is empty if none of them can be encoded.
pub(super) fn encode(
    watch: &mut WatchContext,
    events: &[PendingEvent],
    expected_bytes: usize,
) -> Bytes {
    let encoding = watch.encoding;
    // Watches cannot share encoded Tables: the Age cells depend on the time, and only the first
    // event of each watch has column definitions.
    let can_share = !matches!(encoding.accepted.transform, Transform::Table(_))
        && encoding.framing == EventFraming::Stream;
    if can_share && let Some(bytes) = reuse_cached_batch(watch, events) {
        return bytes;
    }

    let mut out = Vec::with_capacity(expected_bytes);
    let mut encoded = Vec::with_capacity(events.len());
    for event in events {
        let before = out.len();
        watch.push(event, &mut out);
        let length = out.len() - before;
        if length == 0 {
            continue;
        }
        watch.metrics.sent(length);
        if let PendingEvent::Object(event_type, entry) = event {
            encoded.push(EncodedEvent { event_type, entry: Arc::downgrade(entry), length });
        }
    }

    let bytes = Bytes::from(out);
    // Bookmarks and errors are specific to one watch, so a batch that contains any is not cached.
    let has_only_objects = encoded.len() == events.len();
    if can_share && has_only_objects && bytes.len() <= BATCH_BYTES.get() {
        let resource = Arc::downgrade(&watch.resource);
        RECENT.with_borrow_mut(|recent| {
            recent.truncate(RECENT_MAX.get() - 1);
            recent.push_front(EncodedBatch {
                resource,
                accepted: encoding.accepted,
                events: encoded,
                bytes: bytes.clone(),
            });
        });
    }
    bytes
}

/// Returns the cached bytes if another watch on this thread has just encoded the same events. In
/// that case, also counts the events as sent in the metrics.
fn reuse_cached_batch(watch: &WatchContext, events: &[PendingEvent]) -> Option<Bytes> {
    RECENT.with_borrow(|recent| {
        let batch = recent.iter().find(|batch| batch.matches(watch, events))?;
        for event in &batch.events {
            watch.metrics.sent(event.length);
        }
        Some(batch.bytes.clone())
    })
}
