//! The event stream of a watch: initial events, then changes and bookmarks, until it ends.
//!
//! It is a state machine: [`WatchStream::next_input`] only waits, and [`WatchStream::step`] acts on
//! the result.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use storage::Revision;
use storage::cache::{Event, ReadError, WatchBacklog};
use tokio::time::Instant;

use super::batches::{self, BATCH_BYTES};
use super::changes::ChangeQueue;
use super::events::PendingEvent;
use super::{EventFraming, WatchContext, error_event_status};
use crate::connections::{BYTES_IN_A_ROW_MAX, when_woken};
use crate::serving::request::seats::{HeldSeats, SeatsWhileSending};
use registry::objects::Object;
use registry::work::{self, CpuCost};
use tuning::Tunable;

/// The delay before retrying a bookmark that was skipped because events were waiting.
const BOOKMARK_RETRY: Duration = Duration::from_millis(100);
/// The capacity that the queue of pending events keeps while it is empty.
const IDLE_QUEUE_CAPACITY: usize = 4;

/// A watch stops taking changes from the cache for a batch once this many events are pending.
const BATCH_EVENTS: Tunable = Tunable::new(32);

/// A watch's queue of changes, and the revision that the watch has reached.
pub(super) struct WatchCursor {
    /// The changes from before the watch's start that are not queued yet.
    pub(super) backlog: Option<Box<WatchBacklog<Object>>>,
    pub(super) changes: ChangeQueue,
    /// Changes up to this revision are not sent, because the client has them already.
    pub(super) skip_up_to: Revision,
    /// The revision up to which changes have been queued or skipped. It is never below the revision
    /// that the client requested, and bookmarks never report a lower one.
    pub(super) position: Revision,
    /// The cache's reset counter when the watch started. A reset discards the cache's event
    /// history, so the client must list again if the counter changes.
    pub(super) resets: u64,
    pub(super) next_bookmark: Option<Instant>,
}

/// The phases of a watch, in order. A watch may skip the first two.
enum WatchState {
    /// The watch is sending its initial events, and holds its flow control seats until they are
    /// sent or a deadline passes.
    Initial { cursor: WatchCursor, _seats: SeatsWhileSending },
    /// The watch is streaming live changes. The `alarm` future is kept across changes, because
    /// creating it takes locks that all watches contend for.
    Following { cursor: WatchCursor, alarm: BoxFuture<'static, WatchAlarm> },
    /// The watch ends once the pending events are sent.
    Ending,
}

impl WatchState {
    fn following(watch: &WatchContext, cursor: WatchCursor) -> Self {
        Self::Following { alarm: WatchAlarm::next(watch, cursor.next_bookmark), cursor }
    }
}

/// An input to the watch's state machine.
pub(super) enum WatchInput {
    /// There are queued events to send.
    Pending,
    Change(Arc<Event<Object>>),
    /// The cache ended the watch, because the client read too slowly or the resource's definition
    /// changed.
    Unsubscribed,
    /// The cache has discarded its event history, so the client must list again. The revision is
    /// the one that the watch had reached.
    HistoryLost(Revision),
    Alarm(WatchAlarm),
}

/// Whether several pending events may be sent in one response chunk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EventBatching {
    Joined,
    OneByOne,
}

/// A timer or signal that wakes a watch even though no object has changed.
pub(super) enum WatchAlarm {
    /// The watch has timed out, or this replica is out of sync with etcd.
    End,
    /// A bookmark is due.
    Bookmark,
    /// The server is shutting down, and has begun to reject new requests.
    Shutdown,
}

impl WatchAlarm {
    /// Returns a future that resolves when the watch must end, a bookmark is due, or shutdown
    /// starts rejecting requests. `bookmark` is when the next bookmark is due.
    fn next(watch: &WatchContext, bookmark: Option<Instant>) -> BoxFuture<'static, Self> {
        let server = Arc::clone(&watch.server);
        let user = Arc::clone(&watch.user);
        let WatchContext { ends_at, is_ending, .. } = *watch;
        let (due, alarm) = match bookmark {
            Some(due) if due < ends_at => (due, Self::Bookmark),
            _ => (ends_at, Self::End),
        };
        Box::pin(when_woken(async move {
            tokio::select! {
                () = tokio::time::sleep_until(due) => alarm,
                () = server.health.following.until_watch_must_end(&user) => Self::End,
                () = server.draining.until_refusing(), if !is_ending => Self::Shutdown,
            }
        }))
    }
}

/// The size of a batch of events.
#[derive(Default)]
struct BatchPlan {
    count: usize,
    bytes: usize,
    cost: CpuCost,
}

/// A running watch.
pub(super) struct WatchStream {
    pub(super) watch: WatchContext,
    state: WatchState,
    pending: VecDeque<PendingEvent>,
    /// The revision that the watch started at, or that of the newest event sent. It is 0 if the
    /// watch could not subscribe.
    pub(super) sent_up_to: Revision,
    /// The number of bytes sent since `batch` last yielded with `work::end_step`.
    bytes_in_a_row: usize,
}

impl WatchStream {
    /// Creates a stream that begins with the `pending` events, and holds `seats` until they are
    /// sent. `cursor` is `None` if subscribing failed, and `pending` then contains only the error.
    pub(super) fn new(
        watch: WatchContext,
        pending: VecDeque<PendingEvent>,
        seats: HeldSeats,
        cursor: Option<WatchCursor>,
    ) -> Self {
        watch.metrics.begins_with(pending.len());
        // The seats are released at this deadline even if the client has not read its initial
        // events.
        let deadline =
            watch.ends_at.min(Instant::now() + watch.server.settings.generic.request_timeout);
        let sent_up_to = cursor.as_ref().map_or(Revision(0), |cursor| cursor.skip_up_to);
        let state = match cursor {
            Some(cursor) if pending.is_empty() => WatchState::following(&watch, cursor),
            Some(cursor) => WatchState::Initial { cursor, _seats: seats.hold_until(deadline) },
            None => WatchState::Ending,
        };
        Self { watch, state, pending, sent_up_to, bytes_in_a_row: 0 }
    }

    /// The next chunk of the response; `None` at the end.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        loop {
            let input = self.next_input().await?;
            if let Some(chunk) = self.step(input, EventBatching::Joined).await {
                return Some(chunk);
            }
        }
    }

    /// Waits until there is something to do; `None` at the end. It is cancel-safe.
    pub(super) async fn next_input(&mut self) -> Option<WatchInput> {
        if !self.pending.is_empty() {
            return Some(WatchInput::Pending);
        }
        let WatchState::Following { cursor, alarm } = &mut self.state else { return None };
        Some(tokio::select! {
            change = cursor.changes.next() => match change {
                Some(change) => WatchInput::Change(change),
                None if self.watch.store.cache.resets() == cursor.resets => WatchInput::Unsubscribed,
                None => WatchInput::HistoryLost(cursor.position),
            },
            alarm = alarm => WatchInput::Alarm(alarm),
        })
    }

    /// Handles one input, and returns the response chunk that it produced, if any. This is not
    /// cancel-safe.
    pub(super) async fn step(
        &mut self,
        input: WatchInput,
        batching: EventBatching,
    ) -> Option<Bytes> {
        match input {
            WatchInput::Pending => return self.batch(batching).await,
            WatchInput::Change(change) => self.queue_changes(change).await,
            WatchInput::HistoryLost(position) => self.expire(position),
            WatchInput::Alarm(WatchAlarm::Bookmark) => self.queue_bookmark(),
            WatchInput::Alarm(WatchAlarm::Shutdown) => self.shorten_for_shutdown(),
            WatchInput::Alarm(WatchAlarm::End) | WatchInput::Unsubscribed => {
                self.state = WatchState::Ending;
            }
        }
        None
    }

    /// Whether the first pending event is an object, and not a bookmark or an error.
    pub(super) fn is_object_next(&self) -> bool {
        self.pending.front().and_then(PendingEvent::object).is_some()
    }

    /// Frees the seats by leaving the state `Initial`, if the watch is still in it.
    pub(super) fn release_seats(&mut self) {
        self.state = match std::mem::replace(&mut self.state, WatchState::Ending) {
            WatchState::Initial { cursor, .. } => WatchState::following(&self.watch, cursor),
            later => later,
        };
    }

    /// Ends the watch without its pending events.
    pub(super) fn cancel(&mut self) {
        self.pending.clear();
        self.state = WatchState::Ending;
    }

    /// Ends the watch with a 410 event.
    pub(super) fn expire(&mut self, requested: Revision) {
        let oldest = self.watch.store.cache.progress();
        self.end_with(error_event_status(&ReadError::TooOld { requested, oldest }));
    }

    /// Ends the watch with an error event.
    fn end_with(&mut self, status: Status) {
        self.pending.push_back(PendingEvent::Error(Box::new(status)));
        self.state = WatchState::Ending;
    }

    /// Decides how many pending events go out together: at least one, and more while they are small
    /// and cheap to encode.
    fn plan_batch(&self, batching: EventBatching) -> BatchPlan {
        // A WebSocket message holds one event.
        let is_single = self.watch.encoding.framing == EventFraming::Messages
            || batching == EventBatching::OneByOne;
        let room = if is_single { 0 } else { BATCH_BYTES.get() };
        let presenter = self.watch.presenter();
        let mut plan = BatchPlan::default();
        for pending in &self.pending {
            let bytes = plan.bytes + pending.size(&presenter);
            if plan.count > 0 && (bytes > room || plan.cost.is_long()) {
                break;
            }
            plan.count += 1;
            plan.bytes = bytes;
            plan.cost = plan.cost + pending.cost(&presenter);
        }
        plan
    }

    /// Encodes the next batch of pending events; `None` if none of them can be encoded.
    async fn batch(&mut self, batching: EventBatching) -> Option<Bytes> {
        let BatchPlan { count, bytes, cost } = self.plan_batch(batching);

        // Yield to other tasks. Otherwise a client that reads fast would monopolize the thread
        // until it has all initial events.
        if self.bytes_in_a_row > BYTES_IN_A_ROW_MAX.get() {
            self.bytes_in_a_row = 0;
            work::end_step().await;
        }
        self.bytes_in_a_row += bytes;
        work::announce(cost).await;

        let events = &self.pending.make_contiguous()[..count];
        let out = batches::encode(&mut self.watch, events, bytes);
        for pending in self.pending.drain(..count) {
            if let Some(revision) = pending.revision() {
                self.sent_up_to = self.sent_up_to.max(revision);
            }
            if matches!(pending, PendingEvent::InitialEventsEnd(_)) {
                let WatchContext { server, resource, scope, received, .. } = &self.watch;
                server.metrics.watch_listed(resource, scope, received.elapsed());
            }
        }

        self.continue_backlog().await;
        if self.pending.is_empty() {
            // Free the capacity that the initial events needed, since watches are long-lived.
            self.pending.shrink_to(IDLE_QUEUE_CAPACITY);
            self.release_seats();
        }
        if out.is_empty() { None } else { Some(out) }
    }

    /// Queues more past events, once all pending events are sent.
    async fn continue_backlog(&mut self) {
        if let WatchState::Initial { cursor, .. } | WatchState::Following { cursor, .. } =
            &mut self.state
            && cursor.backlog.is_some()
            && self.pending.is_empty()
        {
            let queued = Box::pin(self.watch.queue_past_events(cursor, &mut self.pending)).await;
            self.watch.metrics.begins_with(self.pending.len());
            if let Err(status) = queued {
                self.end_with(status);
            }
        }
    }

    /// Queues the events for `first` and for further changes that are ready, up to the size of a
    /// batch. A change that cannot be converted ends the watch with an error.
    async fn queue_changes(&mut self, first: Arc<Event<Object>>) {
        let mut next = Some(first);
        while let Some(change) = next
            && let WatchState::Following { cursor, .. } = &mut self.state
        {
            next = if self.pending.len() < BATCH_EVENTS.get() {
                cursor.changes.try_next()
            } else {
                None
            };
            cursor.position = cursor.position.max(change.revision());
            if change.revision() > cursor.skip_up_to {
                match self.watch.event_for_change(change).await {
                    Ok(event) => self.pending.extend(event),
                    Err(status) => self.end_with(status),
                }
            }
        }
    }

    /// Queues a bookmark, unless changes are waiting to be sent first. Then schedules the next
    /// bookmark.
    fn queue_bookmark(&mut self) {
        let WatchState::Following { cursor, alarm } = &mut self.state else { return };
        let now = Instant::now();
        // Read the cache's revision first, and only then check that the channel is empty. Otherwise
        // a change could arrive in between, and the bookmark would cover a change that the client
        // has not received.
        let progress = self.watch.store.cache.progress();
        if let Some(revision) = cursor.changes.safe_bookmark_revision(progress) {
            self.pending.push_back(PendingEvent::Bookmark(revision.max(cursor.position)));
            cursor.next_bookmark = Some(self.watch.bookmark_after(now));
        } else {
            cursor.next_bookmark = Some(now + BOOKMARK_RETRY);
        }
        *alarm = WatchAlarm::next(&self.watch, cursor.next_bookmark);
    }

    fn shorten_for_shutdown(&mut self) {
        let rest = self.watch.server.draining.next_watch_grace();
        match &mut self.state {
            WatchState::Following { cursor, alarm } if !rest.is_zero() => {
                self.watch.is_ending = true;
                self.watch.ends_at = self.watch.ends_at.min(Instant::now() + rest);
                *alarm = WatchAlarm::next(&self.watch, cursor.next_bookmark);
            }
            state => *state = WatchState::Ending,
        }
    }
}
