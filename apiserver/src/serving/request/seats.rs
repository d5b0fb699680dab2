//! The flow control state of a request: its classification and its seats.
//!
//! Seats are normally released when the response is built. A large response keeps them until the
//! client has read it, and a watch until its initial events are sent, but neither past a deadline.
//! A write may keep seats a little longer, to account for notifying watchers.

use std::sync::Arc;
use std::time::Duration;

use apf::controller::Classification;
use apf::estimate::WorkEstimate;
use apf::max_in_flight::Permit;
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::connections::classified_headers::ClassifiedHeaders;

/// The result of flow control for a request, whether it got seats or was rejected.
#[derive(Debug)]
pub(crate) struct FlowControlOutcome {
    /// The request's FlowSchema and priority level.
    pub classification: Classification,
    /// Prebuilt response headers that identify the FlowSchema and the priority level.
    pub headers: Arc<ClassifiedHeaders>,
    /// Its estimated work.
    pub work: WorkEstimate,
    /// How long it waited for seats.
    pub waited: Duration,
}

/// The capacity that a request holds while it is served, released on drop.
#[derive(Debug, Default)]
#[expect(dead_code, reason = "the guards are only held")]
pub(crate) enum HeldSeats {
    /// Nothing: the request is not limited.
    #[default]
    Unlimited,
    /// Seats of a priority level.
    Level(apf::gate::Seats),
    /// A max-in-flight permit, used when Priority and Fairness is disabled.
    InFlight(Permit),
}

/// Seats held while a client reads its response. They are released on drop, or at a deadline,
/// because the body of a client that never reads is never polled again.
pub(crate) struct SeatsWhileSending {
    _seats: Arc<Mutex<HeldSeats>>,
    _deadline: AbortOnDropHandle<()>,
}

impl HeldSeats {
    /// Keeps the seats until the returned guard is dropped, but no longer than `deadline`.
    pub(crate) fn hold_until(self, deadline: tokio::time::Instant) -> SeatsWhileSending {
        let seats = Arc::new(Mutex::new(self));
        let held = Arc::downgrade(&seats);
        let free = tokio::spawn(async move {
            tokio::time::sleep_until(deadline).await;
            if let Some(seats) = held.upgrade() {
                *seats.lock() = Self::Unlimited;
            }
        });
        SeatsWhileSending { _seats: seats, _deadline: AbortOnDropHandle::new(free) }
    }
}
