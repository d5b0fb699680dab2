//! The queue of changes from the watch cache to one watch. It also applies the `--watch-lag` delay.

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

/// Buffers changes until their `--watch-lag` delay has passed. They cannot wait in the channel,
/// because the cache terminates a watch whose channel is full.
struct DelayedChanges {
    delay: ResourceLag,
    /// Each change, with the time at which it is due.
    changes: VecDeque<(Instant, ObjectChange)>,
    bytes: u64,
}

impl ChangeQueue {
    pub(super) fn new(channel: Receiver<ObjectChange>, delay: Option<ResourceLag>) -> Self {
        let held = delay
            .map(|delay| Box::new(DelayedChanges { delay, changes: VecDeque::new(), bytes: 0 }));
        Self { channel, held }
    }

    /// Returns a change from before the watch's start if it is due. Otherwise the queue keeps it,
    /// and delivers it before the live changes.
    pub(super) fn delay_unless_due(&mut self, change: ObjectChange) -> Option<ObjectChange> {
        let Some(held) = &mut self.held else { return Some(change) };
        if held.changes.is_empty() && held.delay.schedule_delivery(&change) <= Instant::now() {
            return Some(change);
        }
        held.push(change);
        None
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

    /// Returns a revision that is safe to send in a bookmark, because the watch has received every
    /// change up to it. Returns `None` if no such revision is known. `progress` is the cache's
    /// revision, which the caller must read before this call.
    pub(super) fn safe_bookmark_revision(&self, progress: Revision) -> Option<Revision> {
        // An empty channel means that the watch has caught up only if the channel is still open. A
        // closed channel no longer receives changes.
        let is_complete = self.channel.is_empty() && !self.channel.is_closed();
        self.revision_before_delayed().or(is_complete.then_some(progress))
    }
}

impl DelayedChanges {
    fn push(&mut self, change: ObjectChange) {
        self.bytes += change.current.bytes as u64;
        self.changes.push_back((self.delay.schedule_delivery(&change), change));
    }

    /// Whether the queue has reached the same size limits as the cache's event history.
    fn is_full(&self) -> bool {
        self.changes.len() >= HISTORY_EVENTS_MAX || self.bytes >= HISTORY_BYTES_MAX
    }

    /// Pops the oldest change if its delay has passed. If the queue is full, pops it early, so that
    /// no change is lost.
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
            // Keep delivering delayed changes after the channel has closed. If it closed because
            // the CRD was deleted, the client has no other way to learn that the objects were
            // deleted.
            tokio::select! {
                Some(change) = channel.recv() => self.push(change),
                () = tokio::time::sleep_until(due) => {}
            }
        }
    }
}
