//! Prevents requests from being handled with an outdated version of a CRD.
//!
//! After a CRD is changed, the controller compiles it, waits for the writes that are already on
//! their way to the store, and fills a new cache. That can take seconds. Only then is the CRD *in
//! force*, meaning that the catalog serves it. Until then, requests for that resource wait. Writes
//! do not wait if the change cannot affect them.

mod write_rules;

use std::collections::BTreeMap;

use api::status::Status;
use parking_lot::Mutex;
use serde_json::Value;
use storage::Revision;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, timeout_at};

pub(crate) use self::write_rules::WriteRules;
use crate::catalog::Catalog;
use crate::errors::try_again_later;
use crate::objects::{Abridged, ObjectEntry, ObjectStore, metadata};
use crate::resources::Resource;

/// How many requests may wait for CRDs at once. Most of them hold no APF seats, so flow control
/// does not limit them.
const MAX_WAITING_REQUESTS: usize = 1024;

/// Identifies one definition of a custom resource. A write to the CRD's status or labels does not
/// change this identity.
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

    fn matches_stored_crd(&self, stored: &ObjectEntry) -> bool {
        let metadata = &stored.object.metadata;
        self.modified == stored.modified
            || (self.uid == metadata.uid
                && self.is_being_deleted == metadata.deletion_timestamp.is_some()
                && self.generation == metadata.parse_field::<i64>("generation"))
    }
}

/// The state of each CRD that the CRD controller has applied to the catalog, including CRDs that
/// cannot be served.
#[derive(Debug)]
pub(crate) struct CrdsInForce {
    /// The applied state of each CRD, by name; `None` until the controller has made its first pass.
    states: watch::Sender<Option<BTreeMap<String, CrdState>>>,
    waiting: Semaphore,
    /// Caches the `WriteRules` of stored CRDs, by name. Writes fill it on demand, and each
    /// pass of the controller clears it.
    stored_rules: Mutex<BTreeMap<String, (Revision, WriteRules)>>,
}

impl Default for CrdsInForce {
    fn default() -> Self {
        Self {
            states: watch::Sender::new(None),
            waiting: Semaphore::new(MAX_WAITING_REQUESTS),
            stored_rules: Mutex::default(),
        }
    }
}

/// Records, by name, which state of each CRD the catalog now serves, and wakes the requests that
/// wait for a CRD.
pub fn set_in_force(catalog: &Catalog, states: BTreeMap<String, CrdState>) {
    catalog.crds_in_force.states.send_replace(Some(states));
    catalog.crds_in_force.stored_rules.lock().clear();
}

/// Whether the catalog reflects the latest change to the named CRD, including its deletion. Also
/// true before the CRD controller has made its first pass.
fn is_in_force(catalog: &Catalog, name: &str) -> bool {
    let stored =
        catalog.peek().stores.peek("apiextensions.k8s.io", "customresourcedefinitions", "", name);
    let states = catalog.crds_in_force.states.borrow();
    let Some(states) = &*states else { return true };
    // Treat a corrupt CRD as absent. It is cached with an empty name, so the controller never
    // reports a state for it under `name`.
    match (stored.filter(|stored| stored.object.metadata.name == name), states.get(name)) {
        (Some(stored), Some(state)) => state.matches_stored_crd(&stored),
        (None, None) => true,
        (Some(_), None) | (None, Some(_)) => false,
    }
}

/// Returns the `WriteRules` of the stored CRD; `None` if the CRD is gone or being deleted.
fn write_rules_of_stored_crd(catalog: &Catalog, name: &str) -> Option<WriteRules> {
    let served = catalog.now();
    let crds = served.stores.find("apiextensions.k8s.io", "customresourcedefinitions")?;
    let stored = crds.cache.peek(&crds.resource.key("", name))?;
    if stored.object.metadata.deletion_timestamp.is_some() {
        return None;
    }
    let known = &catalog.crds_in_force.stored_rules;
    if let Some((modified, rules)) = known.lock().get(name)
        && *modified == stored.modified
    {
        return Some(rules.clone());
    }
    let crd = Abridged::of(&stored.object, &crds.resource, "versions");
    let rules = WriteRules::of(&crd.value, crd.versions_json());
    known.lock().insert(name.to_owned(), (stored.modified, rules.clone()));
    Some(rules)
}

/// Whether `resource` and `store` would validate and store an object in the same way as the latest
/// stored CRD does.
fn has_current_write_rules(catalog: &Catalog, resource: &Resource, store: &ObjectStore) -> bool {
    resource.write_rules.is_some()
        && resource.write_rules == store.resource.write_rules
        && resource.write_rules == write_rules_of_stored_crd(catalog, &crd_name(resource))
}

/// Which part of its CRD must be up to date before a request can proceed.
#[derive(Debug, Clone, Copy)]
pub enum CrdRequirement<'a> {
    /// The whole definition.
    All,
    /// Only the parts that decide whether and how an object is stored, such as the schema.
    WriteRules {
        /// The request's version.
        version: &'a str,
    },
}

/// Waits until the catalog serves the newest stored CRD of a resource, or at least the part of it
/// that `needs` names. If the CRD was deleted, waits until the catalog has dropped it. Returns at
/// once if the resource never had a CRD.
///
/// # Errors
///
/// Returns a 429 with `Retry-After` if the deadline `give_up` passes, or if too many requests are
/// already waiting.
pub async fn wait_for_crd(
    catalog: &Catalog,
    group: &str,
    plural: &str,
    needs: CrdRequirement<'_>,
    give_up: Instant,
) -> Result<(), Status> {
    let name = [plural, ".", group].concat();

    let is_unaffected = || {
        let CrdRequirement::WriteRules { version } = needs else { return false };
        let served = catalog.now();
        let Some(resource) = served.resources.find(group, version, plural) else { return false };
        served
            .stores
            .of(resource)
            .is_some_and(|store| has_current_write_rules(catalog, resource, store))
    };

    let may_go_on = || is_in_force(catalog, &name) || is_unaffected();
    if may_go_on() {
        return Ok(());
    }

    let CrdsInForce { states, waiting, .. } = &catalog.crds_in_force;
    let _place = waiting.try_acquire().map_err(|_| crd_changed_error(&name))?;
    let in_force = async {
        let mut changes = states.subscribe();
        while !may_go_on() && changes.changed().await.is_ok() {}
    };
    Box::pin(timeout_at(give_up, in_force)).await.map_err(|_| crd_changed_error(&name))
}

/// Whether a write failed because its CRD changed meanwhile. Such a write has stored nothing, and
/// can be repeated. The public write functions return no typed error, so the whole Status is
/// compared.
#[must_use]
pub fn was_overtaken(failure: &Status, group: &str, plural: &str) -> bool {
    failure.code == 429 && *failure == crd_changed_error(&[plural, ".", group].concat())
}

/// Checks, just before a write is committed, that the CRD's rules have not changed since it began.
/// The object would otherwise be stored without the new fields, or in the former storage version.
pub(crate) fn check_crd_unchanged(
    catalog: &Catalog,
    resource: &Resource,
    store: &ObjectStore,
) -> Result<(), Status> {
    if resource.is_typed() {
        return Ok(());
    }
    let name = crd_name(resource);
    // `is_in_force` must be checked first, because the controller marks the old definition as
    // outdated before it reports the new one as in force.
    let is_unchanged =
        is_in_force(catalog, &name) && !resource.is_outdated() && !store.resource.is_outdated();
    if is_unchanged || has_current_write_rules(catalog, resource, store) {
        return Ok(());
    }
    Err(crd_changed_error(&name))
}

/// Fails if the deletion of the CRD has begun since this create started. The controller that
/// deletes the CRD's objects could otherwise miss the new object.
pub(crate) fn check_crd_not_terminating(
    catalog: &Catalog,
    resource: &Resource,
) -> Result<(), Status> {
    if resource.is_typed() {
        return Ok(());
    }
    let served = catalog.peek();
    let now = served.resources.of_kind(resource.api_version(), &resource.kind.kind);
    match now.and_then(|now| now.strategy.creation_refusal()) {
        Some(_) => Err(crd_changed_error(&crd_name(resource))),
        None => Ok(()),
    }
}

/// The name of a custom resource's CRD.
#[must_use]
pub fn crd_name(resource: &Resource) -> String {
    [&resource.described.plural, ".", &resource.kind.group].concat()
}

/// Marks a store as outdated because its CRD has changed or is gone. Its watches end, and its
/// writes are checked against the stored CRD.
pub fn retire(store: &ObjectStore) {
    store.resource.set_outdated(true);
    store.cache.end_watches();
}

/// Closes the store's watches if the store is outdated. Call this after starting a watch, because
/// the watch may have started just after [`retire`] closed the existing watches.
pub fn end_watches_if_retired(store: &ObjectStore) {
    if store.resource.is_outdated() {
        store.cache.end_watches();
    }
}

fn crd_changed_error(name: &str) -> Status {
    try_again_later(&format!("the CustomResourceDefinition {name:?} has just changed"))
}

#[cfg(test)]
mod tests;
