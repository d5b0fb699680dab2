//! Collects the objects on aggregated API servers whose owners are gone. A *sweep* judges the
//! objects of one periodic list. Each resource has its own, so a slow server delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::json::Fields as _;
use parking_lot::Mutex;
use registry::objects::metadata;
use serde_json::Value;
use tokio::time::Instant;

use super::RECHECK;
use super::act::Actor;
use super::remote_dependents::{StepError, judge_afresh, log_failure, owner_states, references};
use super::remote_lists::{RemoteObject, RemoteResource};
use super::verdict::OwnerState;

#[derive(Default)]
pub(super) struct Sweeps {
    /// The APIService and plural of each running sweep.
    running: Mutex<BTreeSet<(String, String)>>,
    /// When an APIService was deleted, by its `apiVersion`.
    deleted_versions: Mutex<BTreeMap<String, Instant>>,
}

impl Sweeps {
    /// Postpones the dependents of owners in this APIService's version, as for local dependents.
    pub(super) fn note_deleted_api_service(&self, name: &str) {
        let (version, group) = name.split_once('.').unwrap_or_default();
        let mut deleted = self.deleted_versions.lock();
        deleted.retain(|_, at| at.elapsed() < RECHECK);
        deleted.insert(format!("{group}/{version}"), Instant::now());
    }

    fn is_postponed(&self, object: &RemoteObject) -> bool {
        let deleted = self.deleted_versions.lock();
        references(object).iter().any(|owner| {
            deleted.get(owner.text("apiVersion")).is_some_and(|at| at.elapsed() < RECHECK)
        })
    }
}

/// Starts a sweep of `listed`, unless the sweep of an earlier list is still running.
pub(super) fn start(actor: &Arc<Actor>, source: &Arc<RemoteResource>, listed: &[Value]) {
    let key = source.key();
    if listed.is_empty() || !actor.sweeps.running.lock().insert(key.clone()) {
        return;
    }

    let live = listed.iter().filter(|value| !metadata::is_being_deleted(value));
    let objects = Vec::from_iter(live.map(|value| RemoteObject::new(source, value.clone())));
    let shared = Arc::clone(actor);
    actor.client.spawn(async move {
        sweep(&shared, &objects).await;
        shared.sweeps.running.lock().remove(&key);
    });
}

async fn sweep(actor: &Actor, objects: &[RemoteObject]) {
    // Objects with the same owners share one lookup.
    let mut by_owners = BTreeMap::<_, Vec<_>>::new();
    for object in objects {
        let namespace = metadata::text(&object.value, "namespace");
        let owners = Vec::from_iter(references(object).iter().map(Value::to_string));
        by_owners.entry((namespace, owners)).or_default().push(object);
    }

    for siblings in by_owners.values() {
        match has_lost_owner(actor, siblings[0]).await {
            Ok(true) => judge_each(actor, siblings).await,
            Ok(false) => {}
            Err(error) => log_failure(actor, siblings[0], &error),
        }
    }
}

async fn has_lost_owner(actor: &Actor, object: &RemoteObject) -> Result<bool, StepError> {
    let states = owner_states(actor, object).await?;
    Ok(states.iter().any(|(_, it)| matches!(it, OwnerState::Absent | OwnerState::Orphaning)))
}

async fn judge_each(actor: &Actor, objects: &[&RemoteObject]) {
    for object in objects {
        if !actor.sweeps.is_postponed(object)
            && let Err(error) = Box::pin(judge_afresh(actor, object)).await
        {
            log_failure(actor, object, &error);
        }
    }
}
