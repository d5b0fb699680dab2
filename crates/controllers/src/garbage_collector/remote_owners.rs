//! Polls the owners that are on aggregated API servers. Checks only read the results, so they do
//! not wait for a slow poll. A polled owner counts as existing until its server says otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::meta::OwnerReference;
use delegation::aggregation::RemoteNamespace;
use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use registry::objects::metadata;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::RECHECK;
use super::events::{FOREGROUND, ORPHAN};
use super::graph::Uid;
use super::verdict::OwnerState;
use crate::Client;

/// The pause between two rounds of polling one server. Each owner adds `PAUSE_PER_OWNER`.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_PER_OWNER: Duration = Duration::from_millis(20);
const CALLS_MAX: usize = 4;
/// An owner is no longer polled once no job has asked for it for this long. The jobs of its
/// dependents ask at every recheck, so such an owner has no dependents left.
const UNWANTED_AFTER: Duration = RECHECK.saturating_mul(3);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct OwnerKey {
    kind: String,
    /// The dependent's namespace.
    namespace: String,
    name: String,
    uid: String,
}

impl OwnerKey {
    fn new(reference: &OwnerReference, namespace: &str) -> Self {
        let OwnerReference { kind, name, uid, .. } = reference.clone();
        Self { kind, namespace: namespace.to_owned(), name, uid }
    }
}

struct PolledOwner {
    state: OwnerState,
    wanted_at: Instant,
}

pub(super) struct RemoteOwners {
    client: Client,
    /// The polled owners, by APIService name. One polling task runs for each APIService.
    servers: Mutex<BTreeMap<String, BTreeMap<OwnerKey, PolledOwner>>>,
    /// The owners whose state has changed, so that their dependents must be checked again.
    changed: Mutex<BTreeSet<Uid>>,
    has_changed: Notify,
}

impl RemoteOwners {
    pub(super) fn new(client: &Client) -> Arc<Self> {
        Arc::new(Self {
            client: client.clone(),
            servers: Mutex::default(),
            changed: Mutex::default(),
            has_changed: Notify::new(),
        })
    }

    /// Waits for owners whose dependents need another check. Cancel-safe.
    pub(super) async fn next_changes(&self) -> BTreeSet<Uid> {
        self.has_changed.notified().await;
        std::mem::take(&mut *self.changed.lock())
    }

    /// The last known state of an owner, which is polled from now on.
    pub(super) fn state(
        self: &Arc<Self>,
        api_service: String,
        reference: &OwnerReference,
        namespace: &str,
    ) -> OwnerState {
        let owner = OwnerKey::new(reference, namespace);
        let mut servers = self.servers.lock();
        let owners = servers.entry(api_service).or_insert_with_key(|api_service| {
            self.client.spawn(Arc::clone(self).poll(api_service.clone()));
            BTreeMap::new()
        });
        let state = owners.get(&owner).map_or(OwnerState::Aggregated, |known| known.state);
        owners.insert(owner, PolledOwner { state, wanted_at: Instant::now() });
        state
    }

    /// Fetches an owner's state from its server. That can be slow, so call this only from a task
    /// that runs in a lane.
    pub(super) async fn current_state(
        &self,
        api_service: &str,
        reference: &OwnerReference,
        namespace: &str,
    ) -> OwnerState {
        self.read(api_service, &OwnerKey::new(reference, namespace))
            .await
            .unwrap_or(OwnerState::Unknown)
    }

    async fn poll(self: Arc<Self>, api_service: String) {
        // Let the job that started the polling end first, or its task would miss the notification.
        tokio::time::sleep(PAUSE).await;
        while let Some(owners) = self.wanted(&api_service) {
            let count = u32::try_from(owners.len()).unwrap_or(u32::MAX);
            let calls = stream::iter(owners).map(|owner| self.refresh(&api_service, owner));
            calls.buffer_unordered(CALLS_MAX).collect::<()>().await;
            tokio::time::sleep(PAUSE + PAUSE_PER_OWNER * count).await;
        }
    }

    /// Drops the owners that no job asks for any more, and returns the rest. `None` means that no
    /// owner is left, and ends the polling task.
    fn wanted(&self, api_service: &str) -> Option<Vec<OwnerKey>> {
        let mut servers = self.servers.lock();
        let owners = servers.get_mut(api_service)?;
        owners.retain(|_, known| known.wanted_at.elapsed() < UNWANTED_AFTER);
        if owners.is_empty() {
            servers.remove(api_service);
            return None;
        }
        Some(owners.keys().cloned().collect())
    }

    async fn refresh(&self, api_service: &str, owner: OwnerKey) {
        let state = self.read(api_service, &owner).await.unwrap_or(OwnerState::Aggregated);
        let mut servers = self.servers.lock();
        let known = servers.get_mut(api_service).and_then(|owners| owners.get_mut(&owner));
        let is_new = known.is_some_and(|known| std::mem::replace(&mut known.state, state) != state);
        if is_new && state != OwnerState::Aggregated {
            self.changed.lock().insert(Uid::from(owner.uid.as_str()));
            self.has_changed.notify_one();
        }
    }

    async fn read(&self, api_service: &str, owner: &OwnerKey) -> Option<OwnerState> {
        let aggregator = &self.client.aggregator;
        let (plural, is_namespaced) =
            aggregator.resource_of_kind(api_service, &|kind| kind == owner.kind)?;
        if is_namespaced && owner.namespace.is_empty() {
            return Some(OwnerState::Unresolvable);
        }
        let listing = aggregator.listing();
        let remote = RemoteNamespace {
            remote: listing.remote(api_service)?,
            services: &*self.client.catalog,
            user: self.client.acting_as.user(),
            name: if is_namespaced { &owner.namespace } else { "" },
        };
        match remote.get(&plural, &owner.name).await.ok()? {
            None => Some(OwnerState::Absent),
            Some(object) => state_of(&object, &owner.uid),
        }
    }
}

/// The state of the owner with `uid`, given the object that has its name. `None` if the response
/// has no uid, and so is not a valid object.
fn state_of(object: &Value, uid: &str) -> Option<OwnerState> {
    let waits_for = |finalizer: &str| {
        metadata::is_being_deleted(object)
            && metadata::finalizers(object).iter().any(|it| it == finalizer)
    };
    match metadata::text(object, "uid") {
        "" => None,
        found if found != uid => Some(OwnerState::Absent),
        _ if waits_for(ORPHAN) => Some(OwnerState::Orphaning),
        _ if waits_for(FOREGROUND) => Some(OwnerState::Waiting),
        _ => Some(OwnerState::Aggregated),
    }
}
