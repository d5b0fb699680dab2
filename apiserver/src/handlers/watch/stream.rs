//! A watch that is being sent: what it begins with, then changes, bookmarks and its end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use bytes::Bytes;
use storage::Revision;
use storage::cache::Event;
use tokio::time::Instant;

use super::{Pending, Watcher};
use crate::flow_state::{Seats, Sending};
use registry::objects::Object;

/// A bookmark that came at a bad moment is tried again after this.
const BOOKMARK_RETRY: Duration = Duration::from_millis(100);
/// For so many events room is kept while none waits.
const PENDING_ROOM: usize = 4;

/// Where further events come from.
pub(super) struct Live {
    pub(super) events: tokio::sync::mpsc::Receiver<Arc<Event<Object>>>,
    pub(super) skip_up_to: Revision,
    pub(super) next_bookmark: Option<Instant>,
}

/// The events that a watch begins with, and the seats it holds until the connection took them all. What comes later costs nobody a seat.
struct Initial {
    _seats: Sending,
    left: usize,
}

impl Initial {
    fn after_one(self) -> Option<Self> {
        (self.left > 1).then(|| Self { left: self.left - 1, ..self })
    }
}

/// A watch that is being sent.
pub(super) struct Stream {
    watcher: Watcher,
    pending: VecDeque<Pending>,
    /// `None` once they were sent.
    initial: Option<Initial>,
    /// `None` for a watch that only says why there is none.
    live: Option<Live>,
}

impl Stream {
    pub(super) fn new(
        watcher: Watcher,
        pending: VecDeque<Pending>,
        seats: Seats,
        live: Option<Live>,
    ) -> Self {
        watcher.metrics.begins_with(pending.len());
        let deadline = watcher.ends_at.min(Instant::now() + watcher.server.request_timeout);
        let left = pending.len();
        let initial = (left > 0).then(|| Initial { _seats: seats.sending_until(deadline), left });
        Self { watcher, pending, initial, live }
    }

    /// Says why there is nothing more to come.
    fn end_with(&mut self, status: Status) {
        self.pending.push_back(Pending::Error(Box::new(status)));
        self.live = None;
    }

    /// The next piece; `None` at the end.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(pending) = self.pending.pop_front() {
                let written = self.watcher.write(pending);
                self.initial = self.initial.take().and_then(Initial::after_one);
                let Some(bytes) = written else { continue };
                self.watcher.metrics.sent(bytes.len());
                return Some(bytes);
            }
            // The room for all objects is needed once, and watches last long.
            self.pending.shrink_to(PENDING_ROOM);
            let live = self.live.as_mut()?;
            let bookmark = live.next_bookmark.unwrap_or(self.watcher.ends_at);
            tokio::select! {
                event = live.events.recv() => {
                    let event = event?;
                    if event.revision() > live.skip_up_to {
                        match self.watcher.change(event).await {
                            Ok(pending) => self.pending.extend(pending),
                            Err(status) => self.end_with(status),
                        }
                    }
                }
                () = tokio::time::sleep_until(self.watcher.ends_at) => return None,
                () = tokio::time::sleep_until(bookmark), if live.next_bookmark.is_some() => {
                    // Read before it is seen that no event waits, so that none is behind it.
                    let revision = self.watcher.store.cache.progress();
                    let now = Instant::now();
                    // A closed channel may hide events that were never sent.
                    if live.events.is_empty() && !live.events.is_closed() {
                        self.pending.push_back(Pending::Bookmark(revision));
                        live.next_bookmark = Some(self.watcher.bookmark_after(now));
                    } else {
                        live.next_bookmark = Some(now + BOOKMARK_RETRY);
                    }
                }
                () = self.watcher.server.draining.refuses(), if !self.watcher.is_ending => {
                    let rest = self.watcher.server.draining.watch_may_last();
                    if rest.is_zero() {
                        return None;
                    }
                    self.watcher.is_ending = true;
                    self.watcher.ends_at = self.watcher.ends_at.min(Instant::now() + rest);
                }
            }
        }
    }
}
