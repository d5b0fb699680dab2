//! The changes on their way from the cache to one watch. With `--watch-lag` they wait here.

use std::collections::VecDeque;
use std::sync::Arc;

use registry::objects::Object;
use storage::Revision;
use storage::cache::{Event, HISTORY_BYTES_MAX, HISTORY_EVENTS_MAX};
use tokio::sync::mpsc::Receiver;
use tokio::time::Instant;

use crate::serving::watch_lag::ResourceLag;

type ObjectChange = Arc<Event<Object>>;

/// A watch's changes, in order.
pub(super) struct ChangeQueue {
    channel: Receiver<ObjectChange>,
    /// The changes that `--watch-lag` is delaying. `None` if that flag does not apply to this
    /// watch.
    held: Option<Box<DelayedChanges>>,
}

/// The changes that wait for their delay. They are taken out of the channel at once, because the
/// cache ends a watch whose channel is full.
struct DelayedChanges {
    delay: ResourceLag,
    /// Each change, with the time at which it is due.
    changes: VecDeque<(Instant, ObjectChange)>,
    bytes: u64,
}

impl ChangeQueue {
    /// With a `delay`, this moves the changes that are not due yet from `backlog` into its own
    /// queue.
    pub(super) fn new(
        channel: Receiver<ObjectChange>,
        backlog: &mut Vec<ObjectChange>,
        delay: Option<ResourceLag>,
    ) -> Self {
        let held = delay.map(|delay| {
            let due = backlog
                .iter()
                .take_while(|change| delay.schedule_delivery(change) <= Instant::now())
                .count();
            let mut held = Box::new(DelayedChanges { delay, changes: VecDeque::new(), bytes: 0 });
            backlog.drain(due..).for_each(|change| held.push(change));
            held
        });
        Self { channel, held }
    }

    /// Returns the next change without waiting. `None` if there is no change, or if it is still
    /// delayed.
    pub(super) fn try_next(&mut self) -> Option<ObjectChange> {
        match &mut self.held {
            None => self.channel.try_recv().ok(),
            Some(held) => held.try_next(&mut self.channel),
        }
    }

    /// Waits for the next change. Returns `None` once the cache has ended the watch and all changes
    /// are delivered. This is cancel-safe.
    pub(super) async fn next(&mut self) -> Option<ObjectChange> {
        match &mut self.held {
            None => self.channel.recv().await,
            Some(held) => Box::pin(held.next(&mut self.channel)).await,
        }
    }

    /// The revision just before the first change that `--watch-lag` is delaying. `None` if no
    /// change is delayed.
    pub(super) fn revision_before_delayed(&self) -> Option<Revision> {
        let (_, first) = self.held.as_ref()?.changes.front()?;
        Some(Revision(first.revision().0.saturating_sub(1)))
    }

    /// The revision up to which this watch has been handed every change, so that a bookmark may
    /// name it. `None` if changes are still waiting in the channel. `progress` is the cache's
    /// revision, which the caller must read before this call.
    pub(super) fn complete_up_to(&self, progress: Revision) -> Option<Revision> {
        // If the cache has closed the channel, later changes were never put into it, so being empty
        // proves nothing.
        let is_complete = self.channel.is_empty() && !self.channel.is_closed();
        self.revision_before_delayed().or(is_complete.then_some(progress))
    }
}

impl DelayedChanges {
    fn push(&mut self, change: ObjectChange) {
        self.bytes += change.current.bytes as u64;
        self.changes.push_back((self.delay.schedule_delivery(&change), change));
    }

    /// Whether the queue has reached the limits of the cache's history. The two share their
    /// objects, so within these limits the queue takes little extra memory.
    fn is_full(&self) -> bool {
        self.changes.len() >= HISTORY_EVENTS_MAX || self.bytes >= HISTORY_BYTES_MAX
    }

    /// The oldest change, if it is due. When the queue is full, that change goes out early, so that
    /// none is lost.
    fn try_next(&mut self, channel: &mut Receiver<ObjectChange>) -> Option<ObjectChange> {
        while !self.is_full()
            && let Ok(change) = channel.try_recv()
        {
            self.push(change);
        }
        let (due, _) = self.changes.front()?;
        if *due > Instant::now() && !self.is_full() {
            return None;
        }
        let (_, change) = self.changes.pop_front()?;
        self.bytes -= change.current.bytes as u64;
        Some(change)
    }

    /// Waits until the oldest change is due, and keeps emptying the channel meanwhile.
    async fn next(&mut self, channel: &mut Receiver<ObjectChange>) -> Option<ObjectChange> {
        loop {
            if let Some(change) = self.try_next(channel) {
                return Some(change);
            }
            let Some(&(due, _)) = self.changes.front() else {
                self.changes.shrink_to_fit();
                self.push(channel.recv().await?);
                continue;
            };
            // Held changes are still delivered after the channel has closed. If that was because
            // the CRD is gone, the client has no other way to learn that its objects were deleted.
            tokio::select! {
                Some(change) = channel.recv() => self.push(change),
                () = tokio::time::sleep_until(due) => {}
            }
        }
    }
}
