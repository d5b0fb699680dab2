//! Keeps requests from being served with an older CRD than the server has seen.
//!
//! After a CRD is changed, the controller compiles it and fills a new cache, which can take seconds. Meanwhile
//! the stored CRD differs from the one in force, and requests for that one resource wait.

use std::collections::BTreeMap;
use std::time::Duration;

use api::status::Status;
use serde_json::Value;
use storage::Revision;
use tokio::sync::{Semaphore, watch};

use crate::catalog::Catalog;
use crate::internal::try_again_later;
use crate::objects::{ObjectEntry, ObjectStore, metadata};
use crate::resources::Resource;

/// How many requests may wait for CRDs at once. Most hold no seats, so nothing else limits them.
const WAITING_MAX: usize = 1024;

/// Identifies one definition of a custom resource. A write to the CRD's status or labels makes no new one.
#[derive(Debug, Clone)]
pub struct CrdState {
    modified: Revision,
    uid: String,
    generation: i64,
    is_being_deleted: bool,
}

impl CrdState {
    /// The state of a CRD that was stored at this revision.
    #[must_use]
    pub fn of(crd: &Value, modified: Revision) -> Self {
        Self {
            modified,
            uid: metadata::text(crd, "uid").to_owned(),
            generation: crd["metadata"]["generation"].as_i64().unwrap_or(0),
            is_being_deleted: metadata::is_being_deleted(crd),
        }
    }

    fn is_that_of(&self, stored: &ObjectEntry) -> bool {
        let metadata = &stored.object.metadata;
        self.modified == stored.modified
            || (self.uid == metadata.uid
                && self.is_being_deleted == metadata.deletion_timestamp.is_some()
                && self.generation == metadata.read_generation())
    }
}

/// The CRDs that the catalog follows, including those that cannot be served.
#[derive(Debug)]
pub(crate) struct CrdsInForce {
    /// By name; `None` until the controller has made its first pass.
    states: watch::Sender<Option<BTreeMap<String, CrdState>>>,
    waiting: Semaphore,
}

impl Default for CrdsInForce {
    fn default() -> Self {
        Self { states: watch::Sender::new(None), waiting: Semaphore::new(WAITING_MAX) }
    }
}

/// Says which CRDs are in force, by name, and wakes the requests that wait for one.
pub fn set_in_force(catalog: &Catalog, states: BTreeMap<String, CrdState>) {
    catalog.crds_in_force.states.send_replace(Some(states));
}

/// Whether the catalog follows the stored CRD of this name, or there is no such CRD in either.
fn is_in_force(catalog: &Catalog, name: &str) -> bool {
    let stored =
        catalog.peek().stores.peek("apiextensions.k8s.io", "customresourcedefinitions", "", name);
    let states = catalog.crds_in_force.states.borrow();
    let Some(states) = &*states else { return true };
    // A damaged CRD is cached without its name, so the controller does not know it by that.
    match (stored.filter(|stored| stored.object.metadata.name == name), states.get(name)) {
        (Some(stored), Some(state)) => state.is_that_of(&stored),
        (None, None) => true,
        (Some(_), None) | (None, Some(_)) => false,
    }
}

/// Waits until the newest CRD of a resource is in force. It returns at once if the resource has no CRD.
///
/// # Errors
///
/// A 429 with `Retry-After`, if that takes longer than `patience` or too many requests wait.
pub async fn wait_for_crd(
    catalog: &Catalog,
    group: &str,
    plural: &str,
    patience: Duration,
) -> Result<(), Status> {
    let name = [plural, ".", group].concat();
    if is_in_force(catalog, &name) {
        return Ok(());
    }
    let CrdsInForce { states, waiting } = &catalog.crds_in_force;
    let _place = waiting.try_acquire().map_err(|_| has_changed(&name))?;
    let in_force = async {
        let mut changes = states.subscribe();
        while !is_in_force(catalog, &name) && changes.changed().await.is_ok() {}
    };
    Box::pin(tokio::time::timeout(patience, in_force)).await.map_err(|_| has_changed(&name))
}

/// Checks, just before a write is committed, that the CRD has not changed since the write began. The
/// object would otherwise be stored without the new fields, or in the former storage version.
pub(crate) fn confirm_crd(
    catalog: &Catalog,
    resource: &Resource,
    store: &ObjectStore,
) -> Result<(), Status> {
    if resource.is_typed() {
        return Ok(());
    }
    let name = name_of(resource);
    // In this order, because the controller retires a definition before it reports the next one.
    if is_in_force(catalog, &name) && !resource.is_outdated() && !store.resource.is_outdated() {
        return Ok(());
    }
    Err(has_changed(&name))
}

/// Checks that the CRD has not begun to terminate since a create began. Its cleanup could miss the object.
pub(crate) fn confirm_creatable(catalog: &Catalog, resource: &Resource) -> Result<(), Status> {
    if resource.is_typed() {
        return Ok(());
    }
    let served = catalog.peek();
    let now = served.resources.of_kind(resource.api_version(), &resource.kind.kind);
    match now.and_then(|now| now.strategy.creation_refusal()) {
        Some(_) => Err(has_changed(&name_of(resource))),
        None => Ok(()),
    }
}

/// The name of a custom resource's CRD.
pub(crate) fn name_of(resource: &Resource) -> String {
    [&resource.described.plural, ".", &resource.kind.group].concat()
}

/// Says that a store's CRD has changed or is gone. Writes that began with it fail, and its watches end.
pub fn retire(store: &ObjectStore) {
    store.resource.set_outdated(true);
    store.cache.end_watches();
}

/// Ends a watch that has subscribed to a store just after [`retire`] ended the others.
pub fn end_watches_if_retired(store: &ObjectStore) {
    if store.resource.is_outdated() {
        store.cache.end_watches();
    }
}

fn has_changed(name: &str) -> Status {
    try_again_later(&format!("the CustomResourceDefinition {name:?} has just changed"))
}

#[cfg(test)]
mod tests;
