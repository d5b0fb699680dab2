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
use super::remote_dependents::{
    StepError, collectors_finalizer, judge_afresh, log_failure, owner_states, references,
};
use super::remote_lists::{RemoteObject, RemoteResource};
use super::verdict::OwnerState;

#[derive(Default)]
pub(super) struct Sweeps {
    /// The APIService and plural of each running sweep.
    running: Mutex<BTreeSet<(String, String)>>,
    /// When an APIService was deleted, by its `apiVersion`.
    deleted_versions: Mutex<BTreeMap<String, Instant>>,
    /// The uids of the objects for which the log says why they stay terminating, by APIService and
    /// plural.
    explained_waits: Mutex<BTreeMap<(String, String), BTreeSet<String>>>,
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

    let objects = listed.iter().map(|value| RemoteObject::new(source, value.clone()));
    let (terminating, live): (Vec<_>, Vec<_>) =
        objects.partition(|object| metadata::is_being_deleted(&object.value));
    let shared = Arc::clone(actor);
    actor.client.spawn(async move {
        sweep(&shared, &live).await;
        explain_waits(&shared, &key, &terminating).await;
        shared.sweeps.running.lock().remove(&key);
    });
}

/// Logs, once for each object, that it waits for a finalizer which the collector will not remove.
async fn explain_waits(actor: &Actor, key: &(String, String), terminating: &[RemoteObject]) {
    let before = actor.sweeps.explained_waits.lock().remove(key).unwrap_or_default();
    let mut explained = BTreeSet::new();
    for object in terminating {
        let Some(finalizer) = collectors_finalizer(&object.value) else { continue };
        let uid = metadata::text(&object.value, "uid");
        if !before.contains(uid) {
            // The pass of an owner in foreground deletion removes the finalizer.
            let owners = owner_states(actor, object).await.unwrap_or_default();
            if owners.iter().any(|(_, state)| *state == OwnerState::Waiting) {
                continue;
            }
            tracing::warn!(
                api_service = object.source.api_service,
                resource = object.source.plural,
                namespace = metadata::text(&object.value, "namespace"),
                object = metadata::text(&object.value, "name"),
                finalizer,
                "a Foreground or Orphan deletion on an aggregated server waits, because the built-in \
                 garbage collector does not finish it; delete or orphan the object's dependents and \
                 remove the finalizer, or run kube-controller-manager"
            );
        }
        explained.insert(uid.to_owned());
    }
    actor.sweeps.explained_waits.lock().insert(key.clone(), explained);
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
