//! The event stream of a watch: initial events, then changes and bookmarks, until it ends.
//!
//! It is a state machine: [`Stream::next_input`] only waits, and [`Stream::step`] acts on the result.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use storage::Revision;
use storage::cache::{Event, ReadError};
use tokio::time::Instant;

use super::batches::{self, BATCH_BYTES};
use super::changes::Changes;
use super::events::Pending;
use super::{Framing, Watcher, refusal};
use crate::connections::{BYTES_IN_A_ROW_MAX, when_woken};
use crate::serving::request::seats::{Seats, Sending};
use registry::internal::work::{self, Cost};
use registry::objects::Object;
use tuning::Tunable;

/// The delay before retrying a bookmark that was skipped because events were waiting.
const BOOKMARK_RETRY: Duration = Duration::from_millis(100);
/// The capacity that the queue of pending events keeps while it is empty.
const PENDING_ROOM: usize = 4;

/// How many changes are taken from the cache for one batch.
const BATCH_EVENTS: Tunable = Tunable::new(32);

/// The watch's subscription to the cache.
pub(super) struct Live {
    pub(super) changes: Changes,
    /// Changes up to this revision are not sent, because the client has them already.
    pub(super) skip_up_to: Revision,
    /// The revision up to which changes have been queued or skipped, and at least the requested one.
    /// No bookmark is below it.
    pub(super) position: Revision,
    /// The cache's reset count when the watch began.
    pub(super) resets: u64,
    pub(super) next_bookmark: Option<Instant>,
}

/// A watch passes through these in order, and may skip the first two.
enum State {
    /// It sends its initial events. Only those need seats.
    Initial { live: Live, _seats: Sending },
    /// It follows the cache. The alarm is kept between changes, because creating it takes locks that
    /// all watches share.
    Following { live: Live, alarm: BoxFuture<'static, Alarm> },
    /// It ends once the pending events are sent.
    Ending,
}

impl State {
    fn following(watcher: &Watcher, live: Live) -> Self {
        Self::Following { alarm: Alarm::next(watcher, live.next_bookmark), live }
    }
}

/// What causes a watch's next step.
pub(super) enum Input {
    /// Events wait to be sent.
    Pending,
    Change(Arc<Event<Object>>),
    /// The cache ended the watch, because it was too slow or its resource changed.
    Unsubscribed,
    /// The cache has dropped its history after this revision, so the client must list again.
    HistoryLost(Revision),
    Alarm(Alarm),
}

/// Whether pending events may share a chunk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Batching {
    Joined,
    OneByOne,
}

/// What a watch waits for besides changes.
pub(super) enum Alarm {
    /// The watch has timed out, or this replica has stopped following etcd.
    End,
    /// A bookmark is due.
    Bookmark,
    /// The server has begun to shut down.
    Shutdown,
}

impl Alarm {
    /// A future for whichever alarm comes first. `bookmark` is when the next bookmark is due.
    fn next(watcher: &Watcher, bookmark: Option<Instant>) -> BoxFuture<'static, Self> {
        let server = Arc::clone(&watcher.server);
        let user = Arc::clone(&watcher.user);
        let Watcher { ends_at, is_ending, .. } = *watcher;
        let (due, alarm) = match bookmark {
            Some(due) if due < ends_at => (due, Self::Bookmark),
            _ => (ends_at, Self::End),
        };
        Box::pin(when_woken(async move {
            tokio::select! {
                () = tokio::time::sleep_until(due) => alarm,
                () = server.health.following.ends_watch_of(&user) => Self::End,
                () = server.draining.until_refusing(), if !is_ending => Self::Shutdown,
            }
        }))
    }
}

/// The size of a batch of events.
#[derive(Default)]
struct Plan {
    count: usize,
    bytes: usize,
    cost: Cost,
}

/// A running watch.
pub(super) struct Stream {
    pub(super) watcher: Watcher,
    state: State,
    pending: VecDeque<Pending>,
    /// The bytes sent since the watch last let other tasks use its thread.
    bytes_in_a_row: usize,
}

impl Stream {
    /// A stream that begins with the `pending` events, and holds `seats` until those are sent.
    /// Without a subscription it has only an error to send.
    pub(super) fn new(
        watcher: Watcher,
        pending: VecDeque<Pending>,
        seats: Seats,
        live: Option<Live>,
    ) -> Self {
        watcher.metrics.begins_with(pending.len());
        // A client that does not read its initial events loses the seats at this deadline.
        let deadline = watcher.ends_at.min(Instant::now() + watcher.server.request_timeout);
        let state = match live {
            Some(live) if pending.is_empty() => State::following(&watcher, live),
            Some(live) => State::Initial { live, _seats: seats.sending_until(deadline) },
            None => State::Ending,
        };
        Self { watcher, state, pending, bytes_in_a_row: 0 }
    }

    /// The next chunk of the response; `None` at the end.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        loop {
            let input = self.next_input().await?;
            if let Some(chunk) = self.step(input, Batching::Joined).await {
                return Some(chunk);
            }
        }
    }

    /// Waits until there is something to do; `None` at the end. It is cancel-safe.
    pub(super) async fn next_input(&mut self) -> Option<Input> {
        if !self.pending.is_empty() {
            return Some(Input::Pending);
        }
        let State::Following { live, alarm } = &mut self.state else { return None };
        Some(tokio::select! {
            change = live.changes.next() => match change {
                Some(change) => Input::Change(change),
                None if self.watcher.store.cache.resets() == live.resets => Input::Unsubscribed,
                None => Input::HistoryLost(live.position),
            },
            alarm = alarm => Input::Alarm(alarm),
        })
    }

    /// Acts on an input, and returns a chunk if that gives one. It is not cancel-safe.
    pub(super) async fn step(&mut self, input: Input, batching: Batching) -> Option<Bytes> {
        match input {
            Input::Pending => return self.batch(batching).await,
            Input::Change(change) => self.queue_changes(change).await,
            Input::HistoryLost(position) => self.expire(position),
            Input::Alarm(Alarm::Bookmark) => self.queue_bookmark(),
            Input::Alarm(Alarm::Shutdown) => self.shorten_for_shutdown(),
            Input::Alarm(Alarm::End) | Input::Unsubscribed => self.state = State::Ending,
        }
        None
    }

    /// Whether the first pending event is an object, and not a bookmark or an error.
    pub(super) fn is_object_next(&self) -> bool {
        self.pending.front().and_then(Pending::object).is_some()
    }

    /// Leaves the initial state, if the watch is still in it.
    pub(super) fn release_seats(&mut self) {
        self.state = match std::mem::replace(&mut self.state, State::Ending) {
            State::Initial { live, .. } => State::following(&self.watcher, live),
            later => later,
        };
    }

    /// Ends the watch without its pending events. Returns the revision at which it began.
    pub(super) fn cancel(&mut self) -> Revision {
        self.pending.clear();
        match std::mem::replace(&mut self.state, State::Ending) {
            State::Initial { live, .. } | State::Following { live, .. } => live.skip_up_to,
            State::Ending => Revision(0),
        }
    }

    /// Ends the watch with a 410 event.
    pub(super) fn expire(&mut self, requested: Revision) {
        let oldest = self.watcher.store.cache.progress();
        self.end_with(refusal(&ReadError::TooOld { requested, oldest }));
    }

    /// Ends the watch with an error event.
    fn end_with(&mut self, status: Status) {
        self.pending.push_back(Pending::Error(Box::new(status)));
        self.state = State::Ending;
    }

    /// Decides how many pending events go out together: at least one, and more while they are small and
    /// cheap to encode.
    fn plan_batch(&self, batching: Batching) -> Plan {
        // A WebSocket message holds one event.
        let is_single =
            self.watcher.form.framing == Framing::Messages || batching == Batching::OneByOne;
        let room = if is_single { 0 } else { BATCH_BYTES.get() };
        let presenter = self.watcher.presenter();
        let mut plan = Plan::default();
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
    async fn batch(&mut self, batching: Batching) -> Option<Bytes> {
        let Plan { count, bytes, cost } = self.plan_batch(batching);
        // A client that reads quickly would keep the thread until it has all initial events.
        if self.bytes_in_a_row > BYTES_IN_A_ROW_MAX.get() {
            self.bytes_in_a_row = 0;
            work::end_step().await;
        }
        self.bytes_in_a_row += bytes;
        work::announce(cost).await;
        let events = &self.pending.make_contiguous()[..count];
        let out = batches::encode(&mut self.watcher, events, bytes);
        for pending in self.pending.drain(..count) {
            if matches!(pending, Pending::InitialEventsEnd(_)) {
                let Watcher { server, resource, scope, received, .. } = &self.watcher;
                server.metrics.watch_listed(resource, scope, received.elapsed());
            }
        }
        if self.pending.is_empty() {
            // Free the capacity that the initial events needed, since watches are long-lived.
            self.pending.shrink_to(PENDING_ROOM);
            self.release_seats();
        }
        if out.is_empty() { None } else { Some(out) }
    }

    /// Queues the event of a change, and those of the changes that are already waiting behind it, up
    /// to the size of a batch. A change that cannot be converted ends the watch with an error.
    async fn queue_changes(&mut self, first: Arc<Event<Object>>) {
        let mut next = Some(first);
        while let Some(change) = next
            && let State::Following { live, .. } = &mut self.state
        {
            next = if self.pending.len() < BATCH_EVENTS.get() {
                live.changes.try_next()
            } else {
                None
            };
            live.position = live.position.max(change.revision());
            if change.revision() > live.skip_up_to {
                match self.watcher.event_of(change).await {
                    Ok(event) => self.pending.extend(event),
                    Err(status) => self.end_with(status),
                }
            }
        }
    }

    /// Queues a bookmark unless changes are waiting, and sets the alarm for the next.
    fn queue_bookmark(&mut self) {
        let State::Following { live, alarm } = &mut self.state else { return };
        let now = Instant::now();
        // The cache's revision is read before the channel is found empty. In the other order, a
        // change could arrive in between, and the bookmark would overtake it.
        let progress = self.watcher.store.cache.progress();
        if let Some(revision) = live.changes.complete_up_to(progress) {
            self.pending.push_back(Pending::Bookmark(revision.max(live.position)));
            live.next_bookmark = Some(self.watcher.bookmark_after(now));
        } else {
            live.next_bookmark = Some(now + BOOKMARK_RETRY);
        }
        *alarm = Alarm::next(&self.watcher, live.next_bookmark);
    }

    fn shorten_for_shutdown(&mut self) {
        let rest = self.watcher.server.draining.watch_may_last();
        match &mut self.state {
            State::Following { live, alarm } if !rest.is_zero() => {
                self.watcher.is_ending = true;
                self.watcher.ends_at = self.watcher.ends_at.min(Instant::now() + rest);
                *alarm = Alarm::next(&self.watcher, live.next_bookmark);
            }
            state => *state = State::Ending,
        }
    }
}
