//! Runs the active Faults: follows their store, applies them to requests, and writes their status.
//!
//! Contention: a request locks `state` for one pass over the Faults. A request that matches a
//! Fault, accesses Faults or opens a watch can also wait for `publishing`, which is held while
//! statuses are written.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use apf::controller::FlowController;
use api::status::Status;
use api::time::{Clock, MicroTime};
use codec::raw::RawTexts;
use parking_lot::Mutex;
use registry::objects::{ObjectStore, Stores};
use registry::resources::Resources;
use serde::Deserialize as _;
use storage::memory::Memory;
use storage::{Backend, Revision};
use tokio::sync::{Notify, watch};

use crate::fault::{FaultSpec, FaultStatus, WatchEnd};
use crate::in_force::{ActiveFault, RequestAction};
use crate::ledger::{Caller, Stage};
use crate::reach::is_exempt_path;
use crate::resource;
use crate::watches::{ClaimSlot, OpenWatch, WatchClaim};

/// Each match writes a status, so the store's history is compacted often.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(10);

/// A Fault's effect on a request.
#[derive(Debug)]
pub struct Verdict {
    /// The Fault's name.
    pub fault: String,
    /// What happens to the request.
    pub effect: Effect,
    /// Whether the request is served before the effect applies.
    pub after_commit: bool,
}

/// What happens to a request for which a Fault fired.
#[derive(Debug)]
pub enum Effect {
    /// Flow control's 429, with this `Retry-After`.
    TooManyRequests(u64),
    /// A Status, and the `Retry-After` if there is one.
    Fail(Box<Status>, Option<u64>),
    /// No response.
    Disconnect,
    /// The request was held or delayed, and can continue.
    Proceed,
}

#[derive(Default)]
struct RehearsalState {
    /// The active Faults by name, which is the order in which they are tried.
    faults: BTreeMap<String, ActiveFault>,
    /// The open watches, in the order in which they were opened.
    watches: BTreeMap<u64, (Caller, ClaimSlot)>,
    opened: u64,
    read_at: Option<Revision>,
}

impl RehearsalState {
    fn note_list(&mut self, caller: &Caller) {
        for fault in self.faults.values_mut() {
            fault.ledger.note_list(caller);
        }
    }
}

/// The Faults of a server. They are kept in a separate in-memory store, so they do not survive a
/// restart, and do not advance the resourceVersions of other objects.
pub struct Rehearsal {
    store: Arc<ObjectStore>,
    backend: Arc<dyn Backend>,
    clock: Arc<dyn Clock>,
    controller: Option<Arc<FlowController>>,
    state: Mutex<RehearsalState>,
    changed: Arc<Notify>,
    /// Keeps an older status from overwriting a newer one.
    publishing: tokio::sync::Mutex<()>,
}

impl Rehearsal {
    /// Opens the store of Faults, which the caller adds to its catalog.
    ///
    /// # Errors
    ///
    /// If the in-memory store cannot be opened.
    pub async fn open(clock: Arc<dyn Clock>) -> Result<Opened, storage::Error> {
        let stored = resource::FaultStoreCell::default();
        let resource = Arc::new(resource::resource_with_store(Arc::clone(&stored)));
        let backend: Arc<dyn Backend> = Arc::new(Memory::default());
        let (_, opener) = Stores::open(&backend, &Resources::default()).await?;
        let store = opener.open(&resource).await?;
        stored.get_or_init(|| Arc::downgrade(&store));
        Ok(Opened { store, backend, clock })
    }

    /// Keeps the active Faults and their status up to date between requests, for example when a
    /// held client disconnects. Never returns.
    pub async fn run(self: Arc<Self>) {
        let follow = async {
            loop {
                let seen = self.store.cache.progress();
                self.settle().await;
                tokio::select! {
                    Ok(()) = self.store.cache.wait_for(Revision(seen.0 + 1)) => {}
                    () = self.changed.notified() => {}
                }
            }
        };
        tokio::join!(follow, storage::compact_each(COMPACTION_INTERVAL, &self.backend));
    }

    /// Activates the stored Faults. The response to a write of a Fault waits for this.
    pub async fn settle(&self) {
        self.read_store(&mut self.state.lock());
        self.publish().await;
    }

    /// Applies the Faults of `stage` to a request, and waits while one holds or delays it. Returns
    /// `None` if no Fault fires.
    pub async fn meet(&self, stage: Stage, caller: &Caller) -> Option<Verdict> {
        if is_exempt_path(&caller.info.path) {
            return None;
        }

        let (has_matched, fired) = {
            let state = &mut *self.state.lock();
            self.read_store(state);
            let (has_matched, fired) = self.first_to_fire(state.faults.iter_mut(), stage, caller);
            let step = |(name, fault): (&String, &mut ActiveFault)| {
                (name.clone(), fault.step(name), fault.ledger.spec.after_commit == Some(true))
            };
            (has_matched, fired.map(step))
        };
        if has_matched {
            self.publish().await;
        }

        let (fault, step, after_commit) = fired?;
        match step {
            RequestAction::Now(effect) => return Some(Verdict { fault, effect, after_commit }),
            RequestAction::Delay(delay, _held) => tokio::time::sleep(delay).await,
            RequestAction::Hold(number, mut released, _held) => {
                // An error means that the Fault was deleted.
                drop(released.wait_for(|released| *released >= number).await);
            }
        }

        self.publish().await;
        Some(Verdict { fault, effect: Effect::Proceed, after_commit })
    }

    /// Notes that the caller has listed a resource, so that its expired versions are valid again.
    pub fn note_list(&self, caller: &Caller) {
        self.state.lock().note_list(caller);
    }

    /// Registers a watch, so that current and future Faults apply to it. Also returns the name of a
    /// Fault that fires at once. Returns `None` if the path is exempt from Faults.
    ///
    /// `resumes_from` is `None` for a watch that starts afresh, which counts as a list.
    pub async fn open_watch(
        self: &Arc<Self>,
        caller: Caller,
        resumes_from: Option<Revision>,
    ) -> Option<(OpenWatch, Option<String>)> {
        if is_exempt_path(&caller.info.path) {
            return None;
        }
        let (slot, changes) = watch::channel(None);
        let (number, fired) = {
            let state = &mut *self.state.lock();
            self.read_store(state);
            if resumes_from.is_none() {
                state.note_list(&caller);
            }
            let fired = resumes_from
                .and_then(|version| self.claim_if_expired(state, &caller, version, &slot))
                .or_else(|| self.claim(state.faults.iter_mut(), &caller, &slot));
            state.opened += 1;
            state.watches.insert(state.opened, (caller, slot.clone()));
            (state.opened, fired)
        };
        let watch = OpenWatch { rehearsal: Arc::clone(self), number, slot, changes };
        self.publish().await;
        Some((watch, fired))
    }

    pub(crate) fn forget_watch(&self, number: u64) {
        self.state.lock().watches.remove(&number);
    }

    /// Forgets a watch that a Fault ends at the version `reached`.
    pub(crate) fn end_watch(&self, number: u64, reached: Revision) {
        let state = &mut *self.state.lock();
        if let Some((caller, slot)) = state.watches.remove(&number)
            && let Some(claim) = slot.send_replace(None)
            && claim.end == WatchEnd::Expired
            && let Some(fault) = state.faults.values_mut().find(|fault| fault.owns(&claim.held))
        {
            fault.ledger.expire(&caller, reached);
        }
    }

    /// Returns whether any Fault matched, and the first one that fired. Later Faults do not count
    /// the request.
    fn first_to_fire<'f>(
        &self,
        faults: impl Iterator<Item = (&'f String, &'f mut ActiveFault)>,
        stage: Stage,
        caller: &Caller,
    ) -> (bool, Option<(&'f String, &'f mut ActiveFault)>) {
        let mut has_matched = false;
        for (name, fault) in faults.filter(|(_, fault)| fault.ledger.matches(stage, caller)) {
            has_matched = true;
            if fault.ledger.count(caller, MicroTime::from_system_time(self.clock.now())) {
                return (true, Some((name, fault)));
            }
        }
        (has_matched, None)
    }

    fn claim<'f>(
        &self,
        faults: impl Iterator<Item = (&'f String, &'f mut ActiveFault)>,
        caller: &Caller,
        slot: &ClaimSlot,
    ) -> Option<String> {
        let (name, fault) = self.first_to_fire(faults, Stage::Watching, caller).1?;
        let watch = fault.ledger.spec.watch.as_ref()?;
        let events_left = watch.after_events.unwrap_or(0);
        let end = watch.end();
        slot.send_replace(Some(WatchClaim { events_left, end, held: fault.hold() }));
        Some(name.clone())
    }

    /// Ends the watch with a 410 if a Fault has expired its version, and returns that Fault's name.
    fn claim_if_expired(
        &self,
        state: &mut RehearsalState,
        caller: &Caller,
        version: Revision,
        slot: &ClaimSlot,
    ) -> Option<String> {
        let (name, fault) =
            state.faults.iter_mut().find(|(_, fault)| fault.ledger.has_expired(caller, version))?;
        // The status shows the attempt, but `times` does not decide it.
        if fault.ledger.matches(Stage::Watching, caller) {
            fault.ledger.count(caller, MicroTime::from_system_time(self.clock.now()));
        }
        let claim = WatchClaim { events_left: 0, end: WatchEnd::Expired, held: fault.hold() };
        slot.send_replace(Some(claim));
        Some(name.clone())
    }

    fn read_store(&self, state: &mut RehearsalState) {
        let revision = Some(self.store.cache.progress());
        if std::mem::replace(&mut state.read_at, revision) == revision {
            return;
        }

        let mut gone = std::mem::take(&mut state.faults);
        let mut new = Vec::new();
        for entry in self.store.peek_in("") {
            let name = entry.object.metadata.name.to_string();
            let uid = entry.object.metadata.uid.to_string();
            let spec = &entry.object.value(&self.store.resource)["spec"];
            let Ok(spec) = FaultSpec::deserialize(spec) else {
                continue;
            };

            let is_known = gone.get(&name).is_some_and(|fault| fault.uid == uid);
            let mut fault = is_known.then(|| gone.remove(&name)).flatten().unwrap_or_else(|| {
                new.push(name.clone());
                ActiveFault::begin(
                    &name,
                    uid,
                    &spec,
                    self.controller.clone(),
                    Arc::clone(&self.changed),
                )
            });
            fault.set_spec(spec);
            state.faults.insert(name, fault);
        }

        if gone.is_empty() && new.is_empty() {
            return;
        }
        for (caller, slot) in state.watches.values() {
            let is_gone =
                |claim: &mut WatchClaim| gone.values().any(|fault| fault.owns(&claim.held));
            slot.send_if_modified(|claim| claim.take_if(is_gone).is_some());
            if slot.borrow().is_none() {
                self.claim(
                    state.faults.iter_mut().filter(|(name, _)| new.contains(name)),
                    caller,
                    slot,
                );
            }
        }
    }

    /// Writes each status that has changed.
    pub(crate) async fn publish(&self) {
        let _alone = self.publishing.lock().await;
        let changed: Vec<_> = {
            let state = self.state.lock();
            let faults = state.faults.iter();
            faults
                .filter_map(|(name, fault)| {
                    Some((name.clone(), fault.uid.clone(), fault.unpublished()?))
                })
                .collect()
        };
        for (name, uid, status) in changed {
            write_status(&self.store, &name, &uid, &status).await;
            if let Some(fault) =
                self.state.lock().faults.get_mut(&name).filter(|fault| fault.uid == uid)
            {
                fault.published = (status.matched, status.holding, status.message);
            }
        }
    }
}

/// The opened store of Faults. It becomes a `Rehearsal` once the flow controller exists.
pub struct Opened {
    /// The store, which the caller adds to its catalog.
    pub store: Arc<ObjectStore>,
    backend: Arc<dyn Backend>,
    clock: Arc<dyn Clock>,
}

impl Opened {
    /// Builds the `Rehearsal`. `controller` is `None` if API Priority and Fairness is disabled.
    #[must_use]
    pub fn with(self, controller: Option<Arc<FlowController>>) -> Rehearsal {
        let Self { store, backend, clock } = self;
        let (state, changed, publishing) = Default::default();
        Rehearsal { store, backend, clock, controller, state, changed, publishing }
    }
}

async fn write_status(store: &ObjectStore, name: &str, uid: &str, status: &FaultStatus) {
    let key = store.resource.key("", name);
    // A conflict means that a client has changed the Fault meanwhile.
    while let Some(entry) = store.cache.peek(&key).filter(|entry| entry.object.metadata.uid == uid)
    {
        let mut fault = entry.object.value(&store.resource);
        fault["status"] = serde_json::json!(status);
        match store.update(&key, &fault, RawTexts::default(), entry.modified).await {
            Err(storage::Error::Conflict { .. }) => tokio::task::yield_now().await,
            _ => return,
        }
    }
}
