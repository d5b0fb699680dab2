//! An active Fault: its effect on a request, and the requests that it holds.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use apf::controller::FlowController;
use api::status::Status;
use futures_util::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::fault::{FaultSpec, FaultStatus};
use crate::ledger::FaultLedger;
use crate::{Effect, occupancy, resource, response};

/// How many requests one Fault may hold or delay at a time.
const HELD_MAX: i64 = 1000;

/// The status values that change without the lock on all Faults, because held requests and watches
/// update them in `Drop`.
struct FaultGauges {
    holding: AtomicI64,
    message: Mutex<String>,
    changed: Arc<Notify>,
}

/// A guard that adds one to a Fault's `status.holding` until it is dropped.
pub(crate) struct HoldGuard(Arc<FaultGauges>);

impl Drop for HoldGuard {
    fn drop(&mut self) {
        self.0.holding.fetch_sub(1, Ordering::Relaxed);
        self.0.changed.notify_one();
    }
}

pub(crate) struct ActiveFault {
    name: String,
    pub(crate) uid: String,
    pub(crate) ledger: FaultLedger,
    gauges: Arc<FaultGauges>,
    /// The current `hold.release`. Dropping the sender releases all held requests.
    released: watch::Sender<i64>,
    _occupancy: Option<AbortOnDropHandle<()>>,
    /// The status as last stored: matched, holding and the message.
    pub(crate) published: (i64, i64, String),
}

/// The action to apply to a request, after the lock on all Faults has been released.
pub(crate) enum RequestAction {
    Now(Effect),
    Delay(Duration, HoldGuard),
    /// Wait until `hold.release` reaches this request's number among the affected requests.
    Hold(i64, watch::Receiver<i64>, HoldGuard),
}

impl ActiveFault {
    pub(crate) fn begin(
        name: &str,
        uid: String,
        spec: &FaultSpec,
        controller: Option<Arc<FlowController>>,
        changed: Arc<Notify>,
    ) -> Self {
        let gauges = Arc::new(FaultGauges {
            holding: AtomicI64::new(0),
            message: Mutex::default(),
            changed,
        });

        let occupancy = spec.occupy.as_ref().and_then(|occupy| {
            let level = occupy.priority_level.clone();
            let gauges = Arc::downgrade(&gauges);
            let report = move |outcome| note_occupancy(&gauges, outcome);
            let mut keeping = Box::pin(occupancy::keep(controller, name.to_owned(), level, report));
            // Poll once, so that an idle level is occupied before the create returns.
            let has_ended = (&mut keeping).now_or_never().is_some();
            (!has_ended).then(|| AbortOnDropHandle::new(tokio::spawn(keeping)))
        });

        Self {
            name: name.to_owned(),
            uid,
            ledger: FaultLedger::default(),
            gauges,
            released: watch::Sender::new(0),
            _occupancy: occupancy,
            published: Default::default(),
        }
    }

    pub(crate) fn set_spec(&mut self, spec: FaultSpec) {
        self.released.send_replace(spec.hold.as_ref().and_then(|hold| hold.release).unwrap_or(0));
        self.ledger.spec = spec;
    }

    pub(crate) fn hold(&self) -> HoldGuard {
        self.gauges.holding.fetch_add(1, Ordering::Relaxed);
        HoldGuard(Arc::clone(&self.gauges))
    }

    pub(crate) fn owns(&self, held: &HoldGuard) -> bool {
        Arc::ptr_eq(&self.gauges, &held.0)
    }

    /// What happens to the request for which the Fault has just fired.
    pub(crate) fn step(&self, name: &str) -> RequestAction {
        let spec = &self.ledger.spec;
        if let Some(respond) = &spec.respond {
            let retry_after =
                respond.retry_after_seconds.map(|seconds| seconds.unsigned_abs().into());
            return RequestAction::Now(match respond.code {
                429 => Effect::TooManyRequests(retry_after.unwrap_or(1)),
                _ => Effect::Fail(Box::new(response::status(respond, name)), retry_after),
            });
        }

        if spec.disconnect.is_some() {
            return RequestAction::Now(Effect::Disconnect);
        }

        if self.gauges.holding.load(Ordering::Relaxed) >= HELD_MAX {
            let message = format!("the Fault {name} holds {HELD_MAX} requests already");
            return RequestAction::Now(Effect::Fail(
                Box::new(Status::relayed(503, "ServiceUnavailable", message)),
                None,
            ));
        }

        let held = self.hold();
        match spec.delay.as_deref().and_then(resource::delay) {
            Some(delay) => RequestAction::Delay(delay, held),
            None => RequestAction::Hold(self.ledger.status.fired, self.released.subscribe(), held),
        }
    }

    pub(crate) fn unpublished(&self) -> Option<FaultStatus> {
        let holding = self.gauges.holding.load(Ordering::Relaxed);
        let message = self.gauges.message.lock().clone();
        let now = (self.ledger.status.matched, holding, message);
        (now != self.published).then(|| FaultStatus {
            holding,
            message: now.2,
            ..self.ledger.status.clone()
        })
    }
}

/// A Fault ends when it is deleted or the server stops. Logs a warning if it never fired, because
/// the test that created it then proved nothing.
impl Drop for ActiveFault {
    fn drop(&mut self) {
        let FaultStatus { matched, fired, .. } = self.ledger.status;
        // `occupy` never counts as fired, but has `holding` set while it occupies its level.
        if fired > 0 || self.gauges.holding.load(Ordering::Relaxed) > 0 {
            return;
        }
        let why = match matched {
            _ if self.ledger.spec.occupy.is_some() => self.gauges.message.lock().clone(),
            0 => "no request matched".to_owned(),
            _ => format!("skip or times let all matching requests pass ({matched})"),
        };
        tracing::warn!("Fault {} never fired: {why}", self.name);
    }
}

fn note_occupancy(gauges: &Weak<FaultGauges>, outcome: Result<(), String>) {
    let Some(gauges) = gauges.upgrade() else { return };
    gauges.holding.store(outcome.is_ok().into(), Ordering::Relaxed);
    *gauges.message.lock() = outcome.err().unwrap_or_default();
    gauges.changed.notify_one();
}
