//! Deletion: preconditions, admission, finalizers and grace periods.

use std::sync::Arc;

use api::status::Status;
use api::time::Timestamp;
use auth::User;
use codec::raw::RawTexts;
use futures_util::future::BoxFuture;
use serde::Deserialize as _;
use serde_json::{Value, json};
use storage::Error;

use super::committing::Committing;
use super::lossy;
use super::preconditions::{precondition_failure, storage_conflict};
use crate::admission::{Attributes, Operation, Recorder};
use crate::internal::CONFLICT_TRIES;
use crate::objects::{Object, ObjectEntry, ObjectStore, metadata};
use crate::options::{DeleteOptions, Propagation};
use crate::resources::Resource;
use crate::{Registry, conversion, errors};

const ORPHAN: &str = "orphan";
const FOREGROUND: &str = "foregroundDeletion";

/// The result of a deletion.
pub enum Deleted {
    /// The object was removed. This is its last state.
    Gone(Box<Object>),
    /// The object waits for its finalizers or grace period.
    Waiting(Box<Object>),
}

/// The client that deletes.
#[derive(Clone, Copy)]
pub struct Deleter<'a> {
    /// The user.
    pub user: &'a User,
    /// Takes warnings and audit annotations.
    pub recorder: &'a dyn Recorder,
    /// The request is for a collection, so admission gets no name.
    pub of_collection: bool,
}

/// Deletes objects of a kind, for clients and for the server itself.
pub struct Deletion<'a> {
    /// The registry.
    pub registry: &'a Registry,
    /// The resource, in the version of the request.
    pub resource: &'a Arc<Resource>,
    /// The store of its objects.
    pub store: &'a ObjectStore,
}

impl Deletion<'_> {
    /// Deletes an object as the server itself, or marks it for deletion if it has to wait.
    pub async fn delete(
        &self,
        key: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<Deleted, Status> {
        self.delete_for(key, name, options, None).await
    }

    /// Like [`Self::delete`], on behalf of `deleter` if there is one.
    pub async fn delete_for(
        &self,
        key: &str,
        name: &str,
        options: &DeleteOptions,
        deleter: Option<Deleter<'_>>,
    ) -> Result<Deleted, Status> {
        self.deleting(key, name, options, deleter).await
    }

    #[inline(never)]
    fn deleting<'a>(
        &'a self,
        key: &'a str,
        name: &'a str,
        options: &'a DeleteOptions,
        deleter: Option<Deleter<'a>>,
    ) -> BoxFuture<'a, Result<Deleted, Status>> {
        Box::pin(self.admit_and_delete(key, name, options, deleter))
    }

    async fn admit_and_delete(
        &self,
        key: &str,
        name: &str,
        options: &DeleteOptions,
        deleter: Option<Deleter<'_>>,
    ) -> Result<Deleted, Status> {
        let scope = key.strip_prefix(self.resource.key_prefix()).unwrap_or_default();
        let (namespace, _) = scope.split_once('/').unwrap_or_default();
        let request = Attributes {
            user: deleter.map(|deleter| deleter.user),
            recorder: deleter.map(|deleter| deleter.recorder),
            dry_run: options.dry_run,
            delete_options: Some(options),
            ..Attributes::new(self.registry, self.resource, Operation::Delete, namespace, name)
        };
        if let Some(why) = self.resource.strategy.deletion_refusal(name) {
            return Err(request.forbidden(&Value::Null, why));
        }
        self.registry.admission.restrict_async(&request, &Value::Null).await?;
        let conflict = |why: &str| storage_conflict(self.resource, (namespace, name), false, why);
        for _ in 0..CONFLICT_TRIES {
            let found = self.store.cache.get(key, storage::cache::Freshness::Consistent).await;
            let Some(entry) = found.map_err(|error| errors::read(&error))? else {
                return Err(Status::not_found(self.resource.group_resource(), name));
            };
            // A client deletes only what it can read in its version; a collection was just listed.
            // The server itself must still be able to delete an object that cannot be converted.
            if deleter.is_some_and(|by| !by.of_collection) && !self.resource.is_typed() {
                let read = vec![Arc::clone(&entry)];
                Box::pin(conversion::as_served(self.registry, self.resource, read)).await?;
            }
            if options.only_unreadable {
                // Every cached object counts as decodable.
                return Err(conflict(
                    "unsafe deletion is not allowed because the object is decodable from storage",
                ));
            }
            self.check_preconditions(&entry, name, options)?;
            // kube-apiserver does not store an object that loses its last finalizer, and continues with an
            // empty object: a resourceVersion precondition fails, and a dry run returns that object.
            let skips_update = deleter.is_some() && self.removes_last_finalizer(&entry, options);
            if skips_update
                && !options.dry_run
                && let Some(version) = &options.resource_version
                && let Some(why) = precondition_failure("ResourceVersion", Some(""), version)
            {
                return Err(conflict(&why));
            }
            if self.registry.admission.handles_unstored(&request)
                && !self.is_pending(&entry.object.value(self.resource), options)
            {
                let name = if deleter.is_some_and(|by| by.of_collection) { "" } else { name };
                Box::pin(self.admit(Attributes { name, ..request }, &entry)).await?;
            }
            if skips_update && options.dry_run {
                return Ok(Deleted::Gone(self.unstored(self.resource.zero(), RawTexts::default())));
            }
            // A client that leaves between the two writes must not strand a marked pod.
            let _committing = deleter.map(|by| Committing::begin(by.recorder));
            match self.try_delete(key, &entry, options, deleter).await {
                Ok(deleted) => return Ok(deleted),
                Err(Error::Conflict(_) | Error::KeyNotFound) => {}
                Err(error) => return Err(errors::storage(&error)),
            }
        }
        Err(Status::conflict(self.resource.group_resource(), name, errors::MODIFIED))
    }

    /// Whether this repeats a delete without shortening the wait. It then skips admission, and its
    /// propagation policy is ignored.
    fn is_pending(&self, object: &Value, options: &DeleteOptions) -> bool {
        let keeps_waiting = current_grace(object)
            .is_some_and(|waits| requested_grace(options).is_none_or(|asked| asked >= waits));
        metadata::is_being_deleted(object)
            && (keeps_waiting || self.resource.strategy.holds(object))
    }

    /// A `deletecollection` bypasses the kind's own first step, so it leaves a CRD's objects stored.
    fn marks_first(&self, deleter: Option<Deleter<'_>>) -> bool {
        self.resource.strategy.traits().marks_first && deleter.is_none_or(|by| !by.of_collection)
    }

    /// Whether the propagation policy alone lets the object go at once.
    fn removes_last_finalizer(&self, entry: &ObjectEntry, options: &DeleteOptions) -> bool {
        let (strategy, before) = (&self.resource.strategy, &entry.object.metadata.finalizers);
        if before.is_empty()
            || !self.finalizers_after(before.clone(), options.propagation).is_empty()
        {
            return false;
        }
        let object = entry.object.value(self.resource);
        if metadata::is_being_deleted(&object) {
            return !strategy.holds(&object)
                && object["metadata"]["deletionGracePeriodSeconds"].as_i64().unwrap_or(0) == 0;
        }
        !strategy.traits().marks_first && strategy.deletion_grace_seconds(&object, None).is_none()
    }

    /// Runs admission on the stored object, which may call a conversion webhook.
    async fn admit(&self, request: Attributes<'_>, entry: &ObjectEntry) -> Result<(), Status> {
        let served = vec![Arc::clone(entry)];
        let served = conversion::as_served(self.registry, self.resource, served).await?;
        let old = served.first().unwrap_or(entry).object.value(self.resource);
        let request = Attributes { old: Some(&old), ..request };
        self.registry.admission.admit_unstored(&request, &Value::Null).await.map(drop)
    }

    async fn try_delete(
        &self,
        key: &str,
        entry: &ObjectEntry,
        options: &DeleteOptions,
        deleter: Option<Deleter<'_>>,
    ) -> Result<Deleted, Error> {
        let strategy = &self.resource.strategy;
        let mut object = entry
            .object
            .undecorated(self.resource)
            .unwrap_or_else(|| entry.object.value(self.resource));
        let raw = entry.object.raw();
        let (waits, asked) = (current_grace(&object), requested_grace(options));
        if self.is_pending(&object, options) {
            return Ok(Deleted::Waiting(self.unstored(object, raw)));
        }
        let before = metadata::finalizers(&object);
        let marks_first = self.marks_first(deleter);
        let only_marks = marks_first && !metadata::is_being_deleted(&object);
        let finalizers = match strategy.traits().finalizer.filter(|_| only_marks).map(str::to_owned)
        {
            Some(own) if before.contains(&own) => before.clone(),
            Some(own) => before.iter().cloned().chain([own]).collect(),
            None if only_marks && options.orphans_asked == Some(false) => {
                finalizers_after(before.clone(), Some(Propagation::Foreground))
            }
            None => self.finalizers_after(before.clone(), options.propagation),
        };
        let grace = match waits {
            Some(_) => asked,
            None if metadata::is_being_deleted(&object) => None,
            None => strategy.deletion_grace_seconds(&object, asked),
        };
        let ends_at_once = grace.unwrap_or(0) == 0;
        if finalizers.is_empty() && ends_at_once && !only_marks && !strategy.holds(&object) {
            let mut revision = entry.modified;
            if grace.is_some() {
                metadata::set(&mut object, "finalizers", Value::Null);
                self.mark_deleted(&mut object, 0, marks_first);
                if !options.dry_run {
                    // Watchers see the mark on a kind with a grace period, even if that is 0.
                    let marked = self.resource.to_stored(object.clone());
                    match self.store.update(key, &marked, raw.clone(), revision).await {
                        // A full store still takes the deletion.
                        Err(Error::NoSpace) => {}
                        marked => revision = marked?.modified,
                    }
                    if waits.is_none() && deleter.is_some_and(|by| !by.of_collection) {
                        self.registry.hooks.before_removal(self.resource).await;
                    }
                }
            }
            if !options.dry_run {
                let gone = self.store.delete(key, revision).await?;
                metadata::set_resource_version(&mut object, gone.0);
                self.registry.hooks.after_delete(self.registry, self.resource, &object).await;
            }
            let object =
                if self.resource.is_typed() { strategy.read_stored(object) } else { object };
            return Ok(Deleted::Gone(self.unstored(object, raw)));
        }
        if !object["metadata"]["deletionGracePeriodSeconds"].is_null()
            && finalizers == before
            && grace.is_none()
        {
            return Ok(Deleted::Waiting(self.unstored(object, raw)));
        }
        let finalizers = if finalizers.is_empty() { Value::Null } else { json!(finalizers) };
        metadata::set(&mut object, "finalizers", finalizers);
        self.mark_deleted(&mut object, grace.unwrap_or(0), marks_first);
        if options.dry_run {
            return Ok(Deleted::Waiting(self.unstored(object, raw)));
        }
        let mut written = self.resource.to_stored(object.clone());
        lossy::restore(self.resource, &["spec", "status"], &mut written, &entry.object);
        let stored = self.store.update(key, &written, raw.clone(), entry.modified).await?;
        metadata::set_resource_version(&mut object, stored.modified.0);
        Ok(Deleted::Waiting(self.unstored(object, raw)))
    }

    fn unstored(&self, object: Value, raw: RawTexts) -> Box<Object> {
        let stored = self.resource.to_stored(object);
        Box::new(Object::with_raw(stored, None, self.resource.layout, raw))
    }

    /// Sets the deletionTimestamp `grace` seconds ahead. An existing period can only shrink.
    fn mark_deleted(&self, object: &mut Value, grace: i64, marks_first: bool) {
        let was = object["metadata"]["deletionGracePeriodSeconds"].as_i64();
        let begun = metadata::is_being_deleted(object);
        if begun && was.is_none_or(|was| was <= grace) {
            metadata::set(object, "deletionGracePeriodSeconds", json!(was.unwrap_or(0)));
            return;
        }
        let now = self.registry.clock.timestamp();
        // A shorter period counts from the start of the first, and ends no sooner than now.
        let due = Timestamp::deserialize(&object["metadata"]["deletionTimestamp"]).ok().zip(was);
        let since =
            due.map_or(now.unix_seconds(), |(due, was)| due.unix_seconds().saturating_sub(was));
        let at = since.saturating_add(grace).max(now.unix_seconds());
        // A period that is already over shrinks to the shortest graceful one.
        let grace = if at == now.unix_seconds() { grace.min(1) } else { grace };
        let at = Timestamp::from_unix_seconds(at).unwrap_or(now);
        metadata::set(object, "deletionTimestamp", json!(at.to_string()));

        let strategy = &self.resource.strategy;
        let held = marks_first || strategy.holds(object);
        if !held {
            metadata::set(object, "deletionGracePeriodSeconds", json!(grace));
        }
        if begun {
            return;
        }
        if held {
            return strategy.begin_deletion(object);
        }
        if let Some(generation) = object["metadata"]["generation"].as_i64().filter(|g| *g > 0) {
            metadata::set(object, "generation", json!(generation + 1));
        }
    }

    /// The finalizers under the requested propagation policy, or else the kind's default.
    fn finalizers_after(&self, before: Vec<String>, requested: Option<Propagation>) -> Vec<String> {
        if self.resource.strategy.traits().ignores_propagation {
            return finalizers_after(before, Some(Propagation::Background));
        }
        let has_policy =
            before.iter().any(|finalizer| finalizer == ORPHAN || finalizer == FOREGROUND);
        let orphans = self.resource.strategy.traits().orphans_by_default && !has_policy;
        finalizers_after(before, requested.or(orphans.then_some(Propagation::Orphan)))
    }

    /// Checks the uid and resourceVersion. Most of these conflicts name the kind, not the
    /// resource.
    pub fn check_preconditions(
        &self,
        entry: &ObjectEntry,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<(), Status> {
        let kind = self.store.resource.group_kind();
        let (uid, version) = (&entry.object.metadata.uid, entry.modified.to_string());
        if self.resource.strategy.traits().marks_first {
            let failure = precondition_failure("UID", options.uid.as_deref(), uid).or_else(|| {
                precondition_failure(
                    "ResourceVersion",
                    options.resource_version.as_deref(),
                    &version,
                )
            });
            let is_lower = self.resource.kind.group == "apiextensions.k8s.io"
                && self.registry.catalog.features().has(features::Change::CrdPreconditionWording);
            return failure.map_or(Ok(()), |why| {
                let why = if is_lower { why.replacen('P', "p", 1) } else { why };
                Err(Status::conflict(self.resource.group_resource(), name, &why))
            });
        }
        if let Some(wanted) = options.uid.as_ref().filter(|wanted| *wanted != uid) {
            let why = format!(
                "the UID in the precondition ({wanted}) does not match the UID in record ({uid}). \
                 The object might have been deleted and then recreated"
            );
            return Err(Status::conflict(kind, name, &why));
        }
        if let Some(wanted) = options.resource_version.as_ref().filter(|wanted| **wanted != version)
        {
            let why = format!(
                "the ResourceVersion in the precondition ({wanted}) does not match the \
                 ResourceVersion in record ({version}). The object might have been modified"
            );
            return Err(Status::conflict(kind, name, &why));
        }
        Ok(())
    }
}

fn current_grace(object: &Value) -> Option<i64> {
    object["metadata"]["deletionGracePeriodSeconds"].as_i64().filter(|seconds| *seconds > 0)
}

fn requested_grace(options: &DeleteOptions) -> Option<i64> {
    options.grace_period_seconds.map(|seconds| if seconds < 0 { 1 } else { seconds })
}

/// The finalizers under a propagation policy.
fn finalizers_after(mut finalizers: Vec<String>, propagation: Option<Propagation>) -> Vec<String> {
    let Some(propagation) = propagation else { return finalizers };
    let wanted = match propagation {
        Propagation::Background => None,
        Propagation::Foreground => Some(FOREGROUND),
        Propagation::Orphan => Some(ORPHAN),
    };
    let is_policy = |finalizer: &String| finalizer == ORPHAN || finalizer == FOREGROUND;
    if !finalizers.iter().filter(|finalizer| is_policy(finalizer)).eq(wanted) {
        finalizers.retain(|finalizer| !is_policy(finalizer));
        finalizers.extend(wanted.map(str::to_owned));
    }
    finalizers
}
