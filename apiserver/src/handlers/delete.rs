//! Deleting.

use std::sync::Arc;

use api::status::{Details, GroupResource, Status};
use api::time::Timestamp;
use auth::authorize::node::restriction::Operation;
use serde::Deserialize as _;
use serde_json::{Value, json};
use storage::Error;

use super::admission::Deleter;
use super::allocation::release_all;
use super::options::{DeleteOptions, ListOptions, Propagation, delete_options_of_query};
use super::{Call, body_type, failure, versions};
use crate::codec::raw::RawTexts;
use crate::codec::{accept, body};
use crate::objects::{Object, ObjectEntry, ObjectStore, metadata};
use crate::reply::Reply;
use crate::request::read_body;
use crate::resources::Resource;
use crate::server::Server;

const ORPHAN: &str = "orphan";
const FOREGROUND: &str = "foregroundDeletion";

/// The members of options, in their order.
const TOLD_OPTIONS: [&str; 6] = [
    "gracePeriodSeconds",
    "preconditions",
    "orphanDependents",
    "propagationPolicy",
    "dryRun",
    "ignoreStoreReadErrorWithClusterBreakingPotential",
];

/// How often a deletion is tried against others who write.
const CONFLICT_TRIES: u32 = 100;

/// What a deletion did.
pub(crate) enum Deleted {
    /// The object is gone; so it was at last.
    Gone(Box<Object>),
    /// The object waits for its finalizers.
    Waiting(Box<Object>),
}

pub(super) async fn delete(mut call: Call<'_>) -> Result<Reply, Status> {
    let accepted = call.negotiate(&accept::OBJECT)?;
    let options = call.delete_options().await?;
    if options.propagation.is_none()
        && let Some(warning) = call.resource.strategy.deletion_warning()
    {
        call.request.record.warn(warning.to_owned());
    }
    call.check_node("", Operation::Delete, &Value::Null)?;
    let key = call.resource.key(&call.namespace, &call.name);
    match call.deletion().ask_and_delete(&key, &call.name, &options, call.deleter()).await? {
        Deleted::Gone(object) if !call.resource.described.returns_deleted_object => {
            let details = Details {
                uid: object.metadata.uid.clone(),
                ..call.resource.group_resource().details(&call.name)
            };
            Ok(Reply::Status(Box::new(Status::success(details)), accepted))
        }
        Deleted::Gone(object) => {
            let object = versions::one_as_served(call.server, &call.resource, object).await?;
            call.presenter(accepted)?.object(200, &object)
        }
        Deleted::Waiting(object) => {
            // Only who asked for it in the older way is told that it takes longer.
            let code = if options.orphans_asked == Some(false) { 202 } else { 200 };
            let object = versions::one_as_served(call.server, &call.resource, object).await?;
            call.presenter(accepted)?.object(code, &object)
        }
    }
}

pub(super) async fn delete_collection(mut call: Call<'_>) -> Result<Reply, Status> {
    let accepted = call.negotiate(&accept::OBJECT)?;
    let options = call.delete_options().await?.for_many()?;
    let mut list_options = ListOptions::read(&call.request.query, false)?;
    // kube-apiserver reads page by page, and pages are of one version.
    list_options.limit.get_or_insert(usize::MAX);
    call.check_fields(&list_options)?;
    let page = call.page(&list_options).await?;
    if !page.entries.is_empty() {
        // A path that leaves the namespace out leads to the objects of all, but to none of them.
        call.check_namespaced()?;
    }
    for entry in page.entries.iter() {
        let name = &entry.object.metadata.name;
        let deletion = call.deletion();
        match deletion.ask_and_delete(entry.key.as_str(), name, &options, call.deleter()).await {
            Ok(_) => {}
            // Somebody else was quicker.
            Err(status) if status.code == 404 => {}
            Err(status) => return Err(status),
        }
    }
    call.presenter(accepted)?.list(&page.entries, &page.meta)
}

/// Options as the audit log shows them: in the version in which kube-apiserver keeps them.
fn audited(options: &Value) -> bytes::Bytes {
    let mut told = json!({ "kind": "DeleteOptions", "apiVersion": "meta.k8s.io/__internal" });
    for member in TOLD_OPTIONS {
        if let Some(value) = options.get(member).filter(|value| !value.is_null()) {
            told[member] = value.clone();
        }
    }
    codec::json::to_vec(&told).into()
}

impl Call<'_> {
    /// The options in the body or, if there is none, in the query.
    async fn delete_options(&mut self) -> Result<DeleteOptions, Status> {
        let text = read_body(&mut self.request.body).await?;
        if text.is_empty() {
            return DeleteOptions::check(delete_options_of_query(&self.request.query)?);
        }
        let media_type = body_type(&self.request.parts.headers)?;
        let value = body::read_delete_options(&text, media_type).map_err(Status::bad_request)?;
        self.request.record.audit.note_request_text(|| audited(&value));
        DeleteOptions::read(value)
    }

    fn deleter(&self) -> Deleter<'_> {
        Deleter { user: &self.request.user, record: &self.request.record }
    }

    pub(super) fn deletion(&self) -> Deletion<'_> {
        Deletion { server: self.server, resource: &self.resource, store: &self.store }
    }
}

/// Deletes objects of a kind, for clients and for the server itself.
pub(crate) struct Deletion<'a> {
    pub(crate) server: &'a Server,
    pub(crate) resource: &'a Arc<Resource>,
    pub(crate) store: &'a ObjectStore,
}

impl Deletion<'_> {
    /// Deletes an object, or marks it if something holds it. Nobody is asked.
    pub(crate) async fn delete(
        &self,
        key: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<Deleted, Status> {
        self.delete_for(key, name, options, None).await
    }

    /// Deletes an object if webhooks and policies have nothing against it.
    async fn ask_and_delete(
        &self,
        key: &str,
        name: &str,
        options: &DeleteOptions,
        deleter: Deleter<'_>,
    ) -> Result<Deleted, Status> {
        self.delete_for(key, name, options, Some(deleter)).await
    }

    async fn delete_for(
        &self,
        key: &str,
        name: &str,
        options: &DeleteOptions,
        deleter: Option<Deleter<'_>>,
    ) -> Result<Deleted, Status> {
        let lasting = self.server.admission.plugins.has("NamespaceLifecycle");
        if let Some(why) = self.resource.strategy.deletion_refusal(name).filter(|_| lasting) {
            return Err(Status::forbidden(self.resource.group_resource(), name, why));
        }
        for _ in 0..CONFLICT_TRIES {
            let found = self.store.cache.get(key, storage::cache::Freshness::Consistent).await;
            let Some(entry) = found.map_err(|error| failure::read(&error))? else {
                return Err(Status::not_found(self.resource.group_resource(), name));
            };
            if options.only_unreadable {
                return Err(self.is_readable(key, name));
            }
            self.check_preconditions(&entry, name, options)?;
            if let Some(deleter) = deleter {
                self.admit(deleter, &entry, options).await?;
            }
            match self.try_delete(key, &entry, options).await {
                Ok(deleted) => return Ok(deleted),
                Err(Error::Conflict(_) | Error::KeyNotFound) => {}
                Err(error) => return Err(failure::storage(&error)),
            }
        }
        Err(Status::conflict(self.resource.group_resource(), name, failure::MODIFIED))
    }

    /// What is at hand can be read: nothing else is ever served.
    fn is_readable(&self, key: &str, name: &str) -> Status {
        // kube-apiserver keeps groups in one place.
        let group = format!("/{}/", self.resource.kind.group);
        let is_apart = self.resource.is_typed() && !self.resource.kind.group.is_empty();
        let key = if is_apart { key.replacen(&group, "/", 1) } else { key.to_owned() };
        let why = format!(
            "StorageError: invalid object, Code: 4, Key: {key}, ResourceVersion: 0, \
             AdditionalErrorMsg: unsafe deletion is not allowed because the object is decodable \
             from storage"
        );
        Status::conflict(self.resource.group_resource(), name, &why)
    }

    async fn try_delete(
        &self,
        key: &str,
        entry: &ObjectEntry,
        options: &DeleteOptions,
    ) -> Result<Deleted, Error> {
        let strategy = &self.resource.strategy;
        let mut object = entry.object.value(self.resource);
        let raw = entry.object.raw();
        let before = metadata::finalizers(&object);
        let mut finalizers = self.finalizers_after(before.clone(), options.propagation);
        if let Some(own) = strategy.finalizer()
            && !metadata::is_being_deleted(&object)
            && !finalizers.iter().any(|finalizer| finalizer == own)
        {
            finalizers.push(own.to_owned());
        }
        let grace = strategy.deletion_grace_seconds(&object, options.grace_period_seconds);
        let ends_at_once = grace.unwrap_or(0) == 0;
        if finalizers.is_empty() && ends_at_once && !strategy.holds(&object) {
            if grace.is_some() {
                self.mark_deleted(&mut object, 0);
            }
            if !options.dry_run {
                let gone = self.store.delete(key, entry.modified).await?;
                metadata::set_resource_version(&mut object, gone.0);
                release_all(self.server, self.resource, &object).await;
            }
            return Ok(Deleted::Gone(self.unstored(object, raw)));
        }
        let hurries = grace.is_some_and(|grace| {
            object["metadata"]["deletionGracePeriodSeconds"].as_i64().is_some_and(|g| grace < g)
        });
        if metadata::is_being_deleted(&object) && finalizers == before && !hurries {
            return Ok(Deleted::Waiting(self.unstored(object, raw)));
        }
        let finalizers = if finalizers.is_empty() { Value::Null } else { json!(finalizers) };
        metadata::set(&mut object, "finalizers", finalizers);
        self.mark_deleted(&mut object, grace.unwrap_or(0));
        if options.dry_run {
            return Ok(Deleted::Waiting(self.unstored(object, raw)));
        }
        let written = self.resource.to_stored(object.clone());
        let stored = self.store.update(key, &written, raw.clone(), entry.modified).await?;
        metadata::set_resource_version(&mut object, stored.modified.0);
        Ok(Deleted::Waiting(self.unstored(object, raw)))
    }

    fn unstored(&self, object: Value, raw: RawTexts) -> Box<Object> {
        let stored = self.resource.to_stored(object);
        Box::new(Object::with_raw(stored, None, self.resource.layout, raw))
    }

    /// Writes down that the object is to be gone in `grace` seconds, if not sooner.
    fn mark_deleted(&self, object: &mut Value, grace: i64) {
        let was = object["metadata"]["deletionGracePeriodSeconds"].as_i64();
        let begun = metadata::is_being_deleted(object);
        if begun && was.is_none_or(|was| was <= grace) {
            return;
        }
        let now = self.server.clock.timestamp();
        // A shorter period counts from when the first began, and ends no sooner than now.
        let due = Timestamp::deserialize(&object["metadata"]["deletionTimestamp"]).ok().zip(was);
        let since =
            due.map_or(now.unix_seconds(), |(due, was)| due.unix_seconds().saturating_sub(was));
        let at = since.saturating_add(grace).max(now.unix_seconds());
        let at = Timestamp::from_unix_seconds(at).unwrap_or(now);
        metadata::set(object, "deletionTimestamp", json!(at.to_string()));
        // What the kind itself holds has as long as that takes, and is as wanted as before.
        let strategy = &self.resource.strategy;
        let held = strategy.finalizer().is_some() || strategy.holds(object);
        if !held {
            metadata::set(object, "deletionGracePeriodSeconds", json!(grace));
        }
        if begun {
            return;
        }
        strategy.begin_deletion(object);
        if held {
            return;
        }
        if let Some(generation) = object["metadata"]["generation"].as_i64().filter(|g| *g > 0) {
            metadata::set(object, "generation", json!(generation + 1));
        }
    }

    /// The finalizers once it is said what becomes of dependents, by the client or the kind.
    fn finalizers_after(&self, before: Vec<String>, asked: Option<Propagation>) -> Vec<String> {
        let says = before.iter().any(|finalizer| finalizer == ORPHAN || finalizer == FOREGROUND);
        let usual = self.resource.strategy.orphans_by_default() && !says;
        finalizers_after(before, asked.or(usual.then_some(Propagation::Orphan)))
    }

    /// Conflicts of deletions name the kind, all others the resource.
    pub(super) fn check_preconditions(
        &self,
        entry: &ObjectEntry,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<(), Status> {
        let kind: GroupResource<'_> = self.resource.group_kind();
        let uid = &entry.object.metadata.uid;
        if let Some(wanted) = options.uid.as_ref().filter(|wanted| *wanted != uid) {
            let why = format!(
                "the UID in the precondition ({wanted}) does not match the UID in record ({uid}). \
                 The object might have been deleted and then recreated"
            );
            return Err(Status::conflict(kind, name, &why));
        }
        let version = entry.modified.to_string();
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

/// The finalizers once it was said what becomes of dependents.
fn finalizers_after(mut finalizers: Vec<String>, propagation: Option<Propagation>) -> Vec<String> {
    let Some(propagation) = propagation else { return finalizers };
    finalizers.retain(|finalizer| finalizer != ORPHAN && finalizer != FOREGROUND);
    match propagation {
        Propagation::Background => {}
        Propagation::Foreground => finalizers.push(FOREGROUND.to_owned()),
        Propagation::Orphan => finalizers.push(ORPHAN.to_owned()),
    }
    finalizers
}
