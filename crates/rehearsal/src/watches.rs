//! An open watch, and the action that a Fault has set for it.

use std::sync::Arc;

use storage::Revision;
use tokio::sync::watch;

use crate::fault::WatchEnd;
use crate::in_force::HoldGuard;
use crate::runtime::Rehearsal;

/// What a watch is to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// No Fault affects the watch: none has fired for it, or the one that did has been deleted.
    None,
    /// The watch delivers objects one by one, and reports each with [`OpenWatch::delivered`].
    Count,
    /// The watch ends or stalls.
    End(WatchEnd),
}

/// A Fault's pending action on a watch: how it ends, and after how many events.
pub(crate) struct WatchClaim {
    pub(crate) events_left: i64,
    pub(crate) end: WatchEnd,
    pub(crate) held: HoldGuard,
}

pub(crate) type ClaimSlot = watch::Sender<Option<WatchClaim>>;

/// A watch that Faults apply to, until this is dropped.
pub struct OpenWatch {
    pub(crate) rehearsal: Arc<Rehearsal>,
    pub(crate) number: u64,
    pub(crate) slot: ClaimSlot,
    pub(crate) changes: watch::Receiver<Option<WatchClaim>>,
}

impl OpenWatch {
    /// Returns what the watch should do next.
    pub fn order(&mut self) -> Order {
        match &*self.changes.borrow_and_update() {
            None => Order::None,
            Some(claim) if claim.events_left > 0 => Order::Count,
            Some(claim) => Order::End(claim.end),
        }
    }

    /// Waits until the order may have changed since it was last read.
    pub async fn changed(&mut self) {
        // The channel stays open, because `slot` is a sender.
        let _open = self.changes.changed().await;
    }

    /// Counts an object that was delivered.
    pub fn delivered(&self) {
        self.slot.send_modify(|claim| {
            if let Some(claim) = claim {
                claim.events_left -= 1;
            }
        });
    }

    /// Notes in the Fault's status that the watch ends now. `reached` is the version from which its
    /// client would resume.
    pub async fn end(&mut self, reached: Revision) {
        self.rehearsal.end_watch(self.number, reached);
        self.rehearsal.publish().await;
    }
}

impl Drop for OpenWatch {
    fn drop(&mut self) {
        self.rehearsal.forget_watch(self.number);
    }
}
