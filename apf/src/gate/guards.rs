//! The drop guards of a request: a [`QueueTicket`] while it waits, and [`Seats`] while it executes.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use tokio::sync::oneshot;

use super::LevelGate;
use crate::moment::Moment;
use crate::queueset::RequestId;

/// Identifies a waiting or executing request by its priority level and its ID within that level.
pub(crate) struct RequestHandle {
    pub(crate) gate: Arc<LevelGate>,
    pub(crate) id: RequestId,
}

/// A guard for the seats of an executing request. Dropping it marks the request as finished. The
/// seats are freed immediately, or after a delay if the work estimate has an `additional_latency`.
#[must_use = "dropping them frees the seats"]
pub struct Seats {
    /// The request that holds the seats; `None` once they have been freed.
    held: Option<RequestHandle>,
}

/// A queued request. Dropping it removes the request from its queue or, if it was dispatched in the
/// meantime, frees its seats.
#[must_use = "dropping it leaves the queue"]
pub(crate) struct QueueTicket {
    /// The queued request. [`Self::wait`] takes it out, so that `drop` does not cancel it as well.
    held: Option<RequestHandle>,
    dispatched: oneshot::Receiver<()>,
}

impl Seats {
    pub(super) fn new(handle: RequestHandle) -> Self {
        Self { held: Some(handle) }
    }

    /// Releases the seats early, as a watch does after its initial events. Later calls do nothing.
    pub fn release(&mut self) {
        if let Some(handle) = self.held.take() {
            handle.gate.finish(Moment::now(), handle.id);
        }
    }

    /// Whether the seats have not been released yet.
    #[must_use]
    pub(crate) const fn are_held(&self) -> bool {
        self.held.is_some()
    }
}

impl Drop for Seats {
    fn drop(&mut self) {
        self.release();
    }
}

impl fmt::Debug for Seats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Seats").field("held", &self.are_held()).finish()
    }
}

impl QueueTicket {
    pub(super) fn new(handle: RequestHandle, dispatched: oneshot::Receiver<()>) -> Self {
        Self { held: Some(handle), dispatched }
    }

    /// Waits until the request is dispatched or `deadline` passes.
    ///
    /// # Errors
    ///
    /// Returns the `Retry-After` in seconds if the wait times out.
    pub(crate) async fn wait(mut self, deadline: Instant) -> Result<Seats, u64> {
        let in_time = tokio::time::timeout_at(deadline.into(), &mut self.dispatched).await;
        let dispatched = matches!(in_time, Ok(Ok(())));
        // `held` is always set here: only this method and `drop` take it, and both consume the
        // ticket.
        let Some(handle) = self.held.take() else { return Err(0) };
        // The request may be dispatched between the timeout and this call. In that case `cancel`
        // returns `None`, and the request is allowed to execute.
        if !dispatched && let Some(retry_after_seconds) = handle.gate.cancel(handle.id) {
            return Err(retry_after_seconds);
        }
        Ok(Seats::new(handle))
    }
}

impl Drop for QueueTicket {
    fn drop(&mut self) {
        let Some(handle) = self.held.take() else { return };
        let was_dispatched = handle.gate.cancel(handle.id).is_none();
        if was_dispatched {
            // The request got its seats just before it was cancelled, so free them again.
            Seats::new(handle).release();
        }
    }
}
