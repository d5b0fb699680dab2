//! The event stream of a watch: initial events, then changes and bookmarks, until it ends.

use std::collections::VecDeque;
use std::ops::ControlFlow;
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
use super::events::Pending;
use super::{Framing, Watcher, refusal};
use crate::connections::{Abort, BYTES_IN_A_ROW_MAX, when_woken};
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

/// The time for sending earlier events before a connection reset, which discards unsent data.
const FLUSH_WAIT: Duration = Duration::from_millis(20);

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

/// The seats that a watch holds until its initial events are sent. Later events need no seat.
struct Initial {
    _seats: Sending,
    /// How many initial events are not sent yet.
    left: usize,
}

impl Initial {
    /// Counts one sent event. After the last one it returns `None`, which frees the seats.
    fn after_one(self) -> Option<Self> {
        (self.left > 1).then(|| Self { left: self.left - 1, ..self })
    }
}

/// What a watch waits for besides changes.
enum Alarm {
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
        Box::pin(when_woken(Box::pin(async move {
            tokio::select! {
                () = tokio::time::sleep_until(due) => alarm,
                () = server.health.following.ends_watch_of(&user) => Self::End,
                () = server.draining.until_refusing(), if !is_ending => Self::Shutdown,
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
    /// The next alarm. It is kept between changes, because creating it takes locks that all watches share.
    alarm: Option<BoxFuture<'static, Alarm>>,
    /// The bytes sent since the watch last let other tasks use its thread.
    bytes_in_a_row: usize,
}

impl Stream {
    /// A stream that begins with the `pending` events, and holds `seats` until those are sent.
    pub(super) fn new(
        watcher: Watcher,
        pending: VecDeque<Pending>,
        seats: Seats,
        live: Option<Live>,
        faults: Option<Box<OpenWatch>>,
    ) -> Self {
        watcher.metrics.begins_with(pending.len());
        // A client that does not read its initial events loses the seats at this deadline.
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

    /// Decides how many pending events go out together: at least one, and more while they are small and
    /// cheap to encode. `order` is what an injected Fault wants of this watch.
    fn plan_batch(&self, order: Order) -> Plan {
        // A WebSocket message holds one event, and a Fault that counts events needs them one by one.
        let is_single = self.watcher.form.framing == Framing::Messages || order == Order::Count;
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

    /// Encodes the next batch of pending events; empty if none of them can be encoded.
    async fn batch(&mut self, order: Order) -> Bytes {
        let Plan { count, bytes, cost } = self.plan_batch(order);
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
            let is_object = matches!(pending, Pending::Object(..) | Pending::Unselected(..));
            if is_object
                && order == Order::Count
                && let Some(faults) = &self.faults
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

    /// Queues the event of a change, and those of the changes that are already waiting behind it, up
    /// to the size of a batch. A change that cannot be converted ends the watch with an error.
    async fn queue_changes(&mut self, first: Arc<Event<Object>>) {
        let mut next = Some(first);
        while let Some(change) = next
            && let Some(live) = &mut self.live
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

    /// Ends the watch as a Fault has ordered: cleanly, with a 410 event, or, by returning `Abort`, with a
    /// reset of the connection.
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

    /// The next chunk of the response; `None` at the end. Each round of the loop obeys an injected Fault,
    /// sends pending events if there are any, and otherwise waits for a change or an alarm.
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
                        () = self.watcher.server.draining.until_refusing() => return None,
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
            // Without a subscription, nothing is left to send.
            let live = self.live.as_mut()?;
            let alarm =
                self.alarm.get_or_insert_with(|| Alarm::next(&self.watcher, live.next_bookmark));
            tokio::select! {
                () = order_changed(&mut self.faults) => {}
                change = live.changes.next() => match change {
                    Some(change) => self.queue_changes(change).await,
                    // The cache ended the watch, because it was too slow or its resource changed.
                    None if self.watcher.store.cache.resets() == live.resets => return None,
                    // The cache has dropped its history, so the client must list again.
                    None => {
                        let requested = live.position;
                        let oldest = self.watcher.store.cache.progress();
                        self.end_with(refusal(&ReadError::TooOld { requested, oldest }));
                    }
                },
                alarm = alarm => {
                    if self.handle_alarm(&alarm).is_break() {
                        return None;
                    }
                }
            }
        }
    }

    /// Queues a bookmark, or shortens the watch for a shutdown. Returns `Break` if the watch ends now.
    fn handle_alarm(&mut self, alarm: &Alarm) -> ControlFlow<()> {
        self.alarm = None;
        let Some(live) = &mut self.live else { return ControlFlow::Break(()) };
        let now = Instant::now();
        match alarm {
            Alarm::End => return ControlFlow::Break(()),
            Alarm::Bookmark => {
                // The cache's revision is read before the channel is found empty. In the other order, a
                // change could arrive in between, and the bookmark would overtake it.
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
                    return ControlFlow::Break(());
                }
                self.watcher.is_ending = true;
                self.watcher.ends_at = self.watcher.ends_at.min(now + rest);
            }
        }
        ControlFlow::Continue(())
    }
}

/// Waits until a Fault gives the watch another order. Without Faults it waits for ever.
async fn order_changed(faults: &mut Option<Box<OpenWatch>>) {
    match faults {
        Some(faults) => faults.changed().await,
        None => std::future::pending().await,
    }
}
