//! The event stream of a watch: initial events, then changes and bookmarks, until it ends.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use rehearsal::{OpenWatch, Order, WatchEnd};
use storage::Revision;
use storage::cache::{Event, ReadError};
use tokio::time::Instant;

use super::batches::{self, BATCH_BYTES};
use super::changes::Changes;
use super::{Framing, Pending, Watcher, refusal};
use crate::connections::{Abort, BYTES_IN_A_ROW_MAX, when_woken};
use crate::serving::request::seats::{Seats, Sending};
use registry::internal::work::{self, Cost};
use registry::objects::Object;

/// The delay before retrying a bookmark that was skipped because events were waiting.
const BOOKMARK_RETRY: Duration = Duration::from_millis(100);
/// The capacity that the queue of pending events keeps while it is empty.
const PENDING_ROOM: usize = 4;

/// How many changes are taken from the cache for one batch.
const BATCH_EVENTS: usize = 32;

/// The time for sending earlier events before a connection reset, which discards unsent data.
const FLUSH_WAIT: Duration = Duration::from_millis(20);

/// The watch's subscription to the cache.
pub(super) struct Live {
    pub(super) changes: Changes,
    pub(super) skip_up_to: Revision,
    /// The newest revision that the client has asked for or been sent. No bookmark is below it.
    pub(super) position: Revision,
    /// The cache's reset count when the watch began.
    pub(super) resets: u64,
    pub(super) next_bookmark: Option<Instant>,
}

/// The seats that a watch holds until its initial events are sent. Later events need no seat.
struct Initial {
    _seats: Sending,
    left: usize,
}

impl Initial {
    fn after_one(self) -> Option<Self> {
        (self.left > 1).then(|| Self { left: self.left - 1, ..self })
    }
}

/// What a watch waits for besides changes.
enum Alarm {
    End,
    Bookmark,
    Shutdown,
}

impl Alarm {
    fn next(watcher: &Watcher, bookmark: Option<Instant>) -> BoxFuture<'static, Self> {
        let (server, user) = (Arc::clone(&watcher.server), Arc::clone(&watcher.user));
        let Watcher { ends_at, is_ending, .. } = *watcher;
        let (due, alarm) = match bookmark {
            Some(due) if due < ends_at => (due, Self::Bookmark),
            _ => (ends_at, Self::End),
        };
        Box::pin(when_woken(Box::pin(async move {
            tokio::select! {
                () = tokio::time::sleep_until(due) => alarm,
                () = server.health.following.ends_watch_of(&user) => Self::End,
                () = server.draining.refuses(), if !is_ending => Self::Shutdown,
            }
        })))
    }
}

/// The size of a batch of events.
#[derive(Default)]
struct Plan {
    count: usize,
    bytes: usize,
    cost: Cost,
}

/// The state of a running watch.
pub(super) struct Stream {
    watcher: Watcher,
    pending: VecDeque<Pending>,
    /// `None` once the initial events are sent.
    initial: Option<Initial>,
    /// `None` if the watch has only an error left to send.
    live: Option<Live>,
    /// The injected Faults, with `--enable-rehearsal`.
    faults: Option<Box<OpenWatch>>,
    /// Kept between changes, because setting it takes locks that all watches share.
    alarm: Option<BoxFuture<'static, Alarm>>,
    /// What was sent since the watch last yielded its thread on purpose.
    bytes_in_a_row: usize,
}

impl Stream {
    pub(super) fn new(
        watcher: Watcher,
        pending: VecDeque<Pending>,
        seats: Seats,
        live: Option<Live>,
        faults: Option<Box<OpenWatch>>,
    ) -> Self {
        watcher.metrics.begins_with(pending.len());
        let deadline = watcher.ends_at.min(Instant::now() + watcher.server.request_timeout);
        let left = pending.len();
        let initial = (left > 0).then(|| Initial { _seats: seats.sending_until(deadline), left });
        Self { watcher, pending, initial, live, faults, alarm: None, bytes_in_a_row: 0 }
    }

    /// Ends the watch with an error event.
    fn end_with(&mut self, status: Status) {
        self.pending.push_back(Pending::Error(Box::new(status)));
        self.live = None;
    }

    /// The pending events that go out together.
    fn plan_batch(&self, order: Order) -> Plan {
        let is_single = self.watcher.form.framing == Framing::Messages || order == Order::Count;
        let room = if is_single { 0 } else { BATCH_BYTES };
        let presenter = self.watcher.presenter();
        let mut plan = Plan::default();
        for pending in &self.pending {
            let bytes = plan.bytes + pending.size(&presenter);
            if plan.count > 0 && (bytes > room || plan.cost.is_long()) {
                break;
            }
            plan =
                Plan { count: plan.count + 1, bytes, cost: plan.cost + pending.cost(&presenter) };
        }
        plan
    }

    /// Encodes the next batch of pending events; empty if none of them can be encoded.
    async fn batch(&mut self, order: Order) -> Bytes {
        let Plan { count, bytes, cost } = self.plan_batch(order);
        // A client that reads quickly would keep the thread until it has all initial events.
        if self.bytes_in_a_row > BYTES_IN_A_ROW_MAX {
            self.bytes_in_a_row = 0;
            work::end_step().await;
        }
        self.bytes_in_a_row += bytes;
        work::announce(cost).await;
        let events = &self.pending.make_contiguous()[..count];
        let out = batches::encode(&mut self.watcher, events, bytes);
        for pending in self.pending.drain(..count) {
            if let (Some(faults), Order::Count, Pending::Object(..) | Pending::Unselected(..)) =
                (&self.faults, order, &pending)
            {
                faults.delivered();
            }
            if matches!(pending, Pending::InitialEventsEnd(_)) {
                let Watcher { server, resource, scope, received, .. } = &self.watcher;
                server.metrics.watch_listed(resource, scope, received.elapsed());
            }
            self.initial = self.initial.take().and_then(Initial::after_one);
        }
        out
    }

    /// Queues a change, and those already waiting behind it.
    async fn take(&mut self, first: Arc<Event<Object>>) {
        let mut next = Some(first);
        while let (Some(event), Some(live)) = (next, &mut self.live) {
            let has_room = self.pending.len() < BATCH_EVENTS;
            next = has_room.then(|| live.changes.try_next()).flatten();
            live.position = live.position.max(event.revision());
            if event.revision() > live.skip_up_to {
                match self.watcher.change(event).await {
                    Ok(pending) => self.pending.extend(pending),
                    Err(status) => self.end_with(status),
                }
            }
        }
    }

    /// Ends the watch as a Fault has ordered.
    async fn break_off(&mut self, end: WatchEnd) -> Result<(), Abort> {
        if let Some(mut faults) = self.faults.take() {
            faults.end().await;
        }
        let asked = self.live.take().map_or(Revision(0), |live| live.skip_up_to);
        self.pending.clear();
        match end {
            WatchEnd::Expired => {
                let oldest = self.watcher.store.cache.progress();
                self.end_with(refusal(&ReadError::TooOld { requested: asked, oldest }));
            }
            WatchEnd::Reset => {
                tokio::time::sleep(FLUSH_WAIT).await;
                return Err(Abort);
            }
            WatchEnd::Close | WatchEnd::Stall => {}
        }
        Ok(())
    }

    /// The next chunk of the response; `None` at the end.
    pub(super) async fn next(&mut self) -> Option<Result<Bytes, Abort>> {
        loop {
            let order = self.faults.as_mut().map_or(Order::None, |faults| faults.order());
            match order {
                Order::End(WatchEnd::Stall) => {
                    // A stalled watch must not keep the seats of its first events.
                    self.initial = None;
                    tokio::select! {
                        () = order_changed(&mut self.faults) => continue,
                        () = tokio::time::sleep_until(self.watcher.ends_at) => return None,
                        () = self.watcher.server.draining.refuses() => return None,
                    }
                }
                Order::End(end) => {
                    if let Err(abort) = Box::pin(self.break_off(end)).await {
                        return Some(Err(abort));
                    }
                }
                Order::None | Order::Count => {}
            }
            if !self.pending.is_empty() {
                let batch = self.batch(order).await;
                if batch.is_empty() {
                    continue;
                }
                return Some(Ok(batch));
            }
            // Free the capacity that the initial events needed, since watches are long-lived.
            self.pending.shrink_to(PENDING_ROOM);
            let live = self.live.as_mut()?;
            let alarm =
                self.alarm.get_or_insert_with(|| Alarm::next(&self.watcher, live.next_bookmark));
            tokio::select! {
                () = order_changed(&mut self.faults) => {}
                event = live.changes.next() => match event {
                    Some(event) => self.take(event).await,
                    None if self.watcher.store.cache.resets() == live.resets => return None,
                    None => {
                        let (requested, oldest) = (live.position, self.watcher.store.cache.progress());
                        self.end_with(refusal(&ReadError::TooOld { requested, oldest }));
                    }
                },
                alarm = alarm => self.answer(&alarm)?,
            }
        }
    }

    /// Acts on an alarm; `None` if the watch ends.
    fn answer(&mut self, alarm: &Alarm) -> Option<()> {
        self.alarm = None;
        let (live, now) = (self.live.as_mut()?, Instant::now());
        match alarm {
            Alarm::End => return None,
            Alarm::Bookmark => {
                // Read before checking that the channel is empty, so the bookmark cannot overtake
                // an event.
                let progress = self.watcher.store.cache.progress();
                if let Some(revision) = live.changes.complete_up_to(progress) {
                    self.pending.push_back(Pending::Bookmark(revision.max(live.position)));
                    live.next_bookmark = Some(self.watcher.bookmark_after(now));
                } else {
                    live.next_bookmark = Some(now + BOOKMARK_RETRY);
                }
            }
            Alarm::Shutdown => {
                let rest = self.watcher.server.draining.watch_may_last();
                if rest.is_zero() {
                    return None;
                }
                self.watcher.is_ending = true;
                self.watcher.ends_at = self.watcher.ends_at.min(now + rest);
            }
        }
        Some(())
    }
}

async fn order_changed(faults: &mut Option<Box<OpenWatch>>) {
    match faults {
        Some(faults) => faults.changed().await,
        None => std::future::pending().await,
    }
}
