//! Update.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::status::Status;
use codec::raw::RawTexts;
use futures_util::future::BoxFuture;
use kinds::raw::RawMember;
use patch::managed::keep_times_if_unchanged;
use serde_json::{Value, json};
use storage::Revision;
use storage::cache::Freshness;
use validation::field::{Error, ErrorList, Shown};

use super::committing::Committing;
use super::reservations::Reserved;
use super::{StoreError, UpdatedObject, WriteContext, Written, raw, store_error};
use crate::admission::{Mutated, Phase};
use crate::internal::CONFLICT_TRIES;
use crate::objects::{Object, ObjectEntry, metadata};
use crate::{conversion, errors, work};

/// The new object on its way through the steps of an update.
struct Draft {
    object: Value,
    raw: RawTexts,
    /// The raw JSON fields that differ from the stored ones; known once the object is prepared.
    changed_raw: Vec<&'static RawMember>,
    /// The object before its empty lists and maps were dropped, if those need validation.
    with_empty: Option<Value>,
    /// The request sets a deletionTimestamp to the zero time, which is dropped like an empty list.
    has_zero_deletion_time: bool,
}

/// The object that an attempt starts from.
struct Base {
    entry: ObjectEntry,
    /// False if another replica may have changed it before the request began.
    is_current: bool,
}

/// How an attempt ends, decided before the object is touched.
enum Decision<'c> {
    /// A dry run, or an update that changes nothing.
    Respond(Written),
    Remove(Value, RawTexts),
    Store(Value, RawTexts, Reserved<'c>),
}

impl<'c> WriteContext<'c> {
    /// Replaces the stored object with the result of `propose`, and retries after a concurrent
    /// write. A result with a stale resourceVersion is rejected.
    pub async fn update(
        &self,
        propose: impl Fn(&Value) -> Result<UpdatedObject, Status>,
    ) -> Result<Written, Status> {
        let key = self.resource.key(self.namespace, self.name);
        for attempt in 0..CONFLICT_TRIES {
            let base = self.base(&key, attempt == 0).await?;
            let live = self.in_this_release(&base.entry.object);
            let updated = self.converting(|| propose(&live)).await.flatten();
            match self.storing(&key, &base, live, updated).await {
                Ok(written) => return Ok(written),
                // If the client set a resourceVersion, the retry rejects it.
                Err(StoreError::Conflict) => work::give_up_turn().await,
                Err(StoreError::Rejected(status)) => return Err(*status),
            }
        }
        Err(Status::conflict(self.resource.group_resource(), self.name, errors::MODIFIED))
    }

    /// As in kube-apiserver, a client's first attempt starts from the cache and does not ask etcd:
    /// the commit fails if the object has changed. It would not if a hook's role or namespace has.
    async fn base(&self, key: &str, is_first: bool) -> Result<Base, Status> {
        if is_first
            && self.options.user.is_some()
            && !self.options.dry_run
            && !self.registry.hooks.has_hook(self)
            && self.store.follows_shared_store()
            && let Some(cached) = self.store.cache.peek(key)
            && let Ok(mut served) =
                conversion::as_served(self.registry, self.resource, vec![cached]).await
            && let Some(entry) = served.pop()
        {
            return Ok(Base { entry, is_current: false });
        }
        let missing = || Status::not_found(self.resource.group_resource(), self.name);
        Ok(Base { entry: self.existing(key).await?.ok_or_else(missing)?, is_current: true })
    }

    /// Decodes an object that another release may have stored, as kube-apiserver does on each read.
    /// Otherwise its unknown fields and missing defaults would count as changes by the client.
    pub(crate) fn in_this_release(&self, object: &Object) -> Value {
        let stored =
            object.undecorated(self.resource).unwrap_or_else(|| object.value(self.resource));
        if !self.resource.is_typed() || !self.registry.catalog.has_other_releases {
            return stored;
        }
        let Ok((mut object, _)) = self.decode(stored.clone()) else { return stored };
        self.resource.drop_empty(&mut object);
        object
    }

    #[inline(never)]
    fn storing<'a>(
        &'a self,
        key: &'a str,
        base: &'a Base,
        old: Value,
        updated: Result<UpdatedObject, Status>,
    ) -> BoxFuture<'a, Result<Written, StoreError>> {
        Box::pin(self.store_changed(key, base, old, updated))
    }

    /// One attempt. The order of the calls in these steps shows in responses.
    async fn store_changed(
        &self,
        key: &str,
        Base { entry: existing, is_current }: &Base,
        live: Value,
        updated: Result<UpdatedObject, Status>,
    ) -> Result<Written, StoreError> {
        let decided = async {
            let mut draft = self.track(updated?, existing, &live).await?;
            self.mutate(&mut draft, existing, &live).await?;
            self.prepare(&mut draft, existing, &live).await?;
            self.validate(&mut draft, existing, &live).await?;
            self.decide(draft, key, existing, &live).await
        };
        let decided = decided.await;
        // No commit will check what these outcomes rest on.
        if !is_current && matches!(decided, Ok(Decision::Respond(_)) | Err(StoreError::Rejected(_)))
        {
            let current = self.store.cache.get(key, Freshness::Consistent).await;
            let current = current.map_err(|error| errors::read(&error))?;
            if current.is_none_or(|current| current.modified != existing.modified) {
                return Err(StoreError::Conflict);
            }
        }
        self.commit(decided?, key, existing.modified, live).await
    }

    /// Checks the preconditions, and updates managedFields before any of the request is reset.
    async fn track(
        &self,
        updated: UpdatedObject,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<Draft, StoreError> {
        let UpdatedObject { mut object, applied: is_tracked, uid } = updated;
        self.check_uid(live, uid.as_deref())?;
        self.check_version(&object, existing.modified)?;
        let raw = if is_tracked && self.keeps_raw_texts(&object, live) {
            existing.object.raw()
        } else {
            self.raw_texts(&mut object, Some(&existing.object))
        };
        self.ensure_namespace(&mut object)?;
        if !is_tracked {
            let mut changed = self.changed_raw((&object, &raw), (live, &existing.object.raw()));
            changed.retain(|_| self.subresource.is_none());
            self.update_managed_fields(&mut object, &raw::masked(live, &changed)).await;
        }
        let has_zero_deletion_time = self.has_zero_deletion_time(&object, live);
        Ok(Draft { object, raw, changed_raw: Vec::new(), with_empty: None, has_zero_deletion_time })
    }

    /// Runs mutating admission, and leaves only the changes that this request may make.
    async fn mutate(
        &self,
        draft: &mut Draft,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<(), StoreError> {
        let Draft { object, raw, with_empty, .. } = draft;
        let (admission, request) =
            (&self.registry.admission, self.attributes(self.name, Some(live)));
        // NodeRestriction, webhooks and policies also see the fields that the write will reset.
        if !self.subresource.is_none() {
            self.restrict(object, live).await?;
        }
        let sent = admission.shows_object(Phase::Mutate, &request).then(|| object.clone());
        self.reset_unwritable(object, live)?;
        *with_empty = self.drop_empty(object);
        let is_as_sent = sent.is_some();
        if let Some(sent) = sent {
            *object = sent;
            self.resource.drop_empty(object);
        }
        let is_mutated = admission.mutate(&request, object).await? == Mutated::Changed;
        if is_mutated {
            (*raw, *with_empty) = (raw.compacted(), None);
            self.check_version(object, existing.modified)?;
            self.drop_repeated_owners(object);
        }
        if is_mutated || is_as_sent || self.subresource.is_defaulted_by_admission() {
            self.reset_unwritable(object, live)?;
        }
        Ok(())
    }

    /// Lets the strategy and the hook set their fields, runs the restricting plugins, and counts
    /// the generation.
    async fn prepare(
        &self,
        draft: &mut Draft,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<(), Status> {
        let Draft { object, raw, changed_raw, .. } = draft;
        if self.subresource.is_none() {
            self.resource.strategy.prepare_update(object, live);
        } else {
            self.resource.strategy.drop_disabled(object, live);
        }
        self.registry.hooks.prepare(self, object, Some(live)).await?;
        self.restrict(object, live).await?;
        self.count_generation(object, live);
        raw.keep_to(object);
        *changed_raw = self.changed_raw((object, raw), (live, &existing.object.raw()));
        self.count_raw_change(changed_raw, object, live);
        Ok(())
    }

    /// Runs validation, then validating admission.
    async fn validate(
        &self,
        draft: &mut Draft,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<(), Status> {
        let Draft { object, raw, changed_raw, with_empty, has_zero_deletion_time } = draft;
        let (strategy, context) = (&self.resource.strategy, self.registry.validation());
        let before = raw::masked(live, changed_raw);
        let (mut errors, warnings) =
            self.resource.check_update(self.subresource.name, object, &before, context);
        if let Some(with_empty) = with_empty.take() {
            self.add_errors_of_empty(&mut errors, with_empty, live);
        }
        if *has_zero_deletion_time {
            errors.push(Error::invalid(
                &"metadata.deletionTimestamp",
                Shown::null(),
                raw::IMMUTABLE,
            ));
        }
        if !errors.is_empty() && self.only_releases(object, live, &errors) {
            errors = ErrorList::default();
        }
        raw::check(changed_raw, (object, raw), live, &mut errors);
        let errors = self.registry.hooks.with_errors(self, object, Some(live), errors);
        if let Some(recorder) = self.options.recorder.as_ref().filter(|_| !errors.is_empty()) {
            let warnings = strategy.rejection_warnings(object, live, &errors);
            warnings.into_iter().for_each(|warning| recorder.warn(warning));
        }
        errors::invalid_object(self.resource, object, self.name, &errors)?;
        self.registry.hooks.validate(self, object, Some(live)).await?;
        self.warn(|| warnings.unwrap_or_else(|| strategy.warnings(object, Some(live))));
        metadata::set_resource_version(object, existing.modified.0);
        let request = self.attributes(self.name, Some(live));
        self.registry.admission.validate(&request, &self.round_tripped(object)).await
    }

    /// Takes the reservations, unless the update deletes the object, changes nothing or is a dry run.
    async fn decide(
        &self,
        draft: Draft,
        key: &str,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<Decision<'c>, StoreError> {
        let Draft { mut object, raw, changed_raw, .. } = draft;
        self.resource.drop_empty(&mut object);
        self.resource.strategy.normalize(&mut object);
        // `selfLink` is never stored.
        metadata::set(&mut object, "selfLink", Value::Null);
        keep_times_if_unchanged(live, &mut object);
        if self.should_delete(&object) {
            self.preview_allocation(&mut object, Some(live)).await?;
            return Ok(Decision::Remove(object, raw));
        }
        // A converted object may differ from the stored one even if the client changed nothing, and the reverse.
        let is_converted = self.resource.reviewed.is_some()
            || self.resource.crd_versions.are_several()
            || self.resource.is_lossy()
            || existing.object.is_outdated();
        // kube-apiserver compares with its cached object first, which has the defaults of a read.
        let may_be_stored = is_converted
            && (!self.resource.is_typed() || self.resource.is_lossy() || object == *live);
        let is_unchanged = !is_converted && changed_raw.is_empty() && object == *live;
        if is_unchanged && !self.store.is_stale(key).await {
            return Ok(Decision::Respond(Written::Stored(Arc::clone(existing))));
        }
        let request = self.attributes(self.name, Some(live));
        if self.options.dry_run {
            self.reserve(&request, &mut object).await?.cancel().await;
            return Ok(Decision::Respond(self.dry_run_result(object, raw).await?));
        }
        let mut stored = self.stored(object).await?;
        self.keep_unwritten(&mut stored, &existing.object);
        if may_be_stored && self.store.holds(key, existing.modified, &stored).await {
            return Ok(Decision::Respond(Written::Stored(Arc::clone(existing))));
        }
        let reserved = self.reserve(&request, &mut stored).await?;
        Ok(Decision::Store(stored, raw, reserved))
    }

    async fn commit(
        &self,
        decision: Decision<'_>,
        key: &str,
        expected: Revision,
        old: Value,
    ) -> Result<Written, StoreError> {
        match decision {
            Decision::Respond(written) => Ok(written),
            Decision::Remove(object, raw) => {
                self.remove(key, expected, &old).await?;
                Ok(self.unstored(object, raw))
            }
            Decision::Store(stored, raw, reserved) => {
                drop(old);
                let conditions = reserved.conditions();
                let updated =
                    self.store.write(key, stored, (&raw, None), Some(expected), conditions).await;
                reserved.settle(updated.as_ref().err()).await;
                Ok(self.written(updated.map_err(|error| store_error(&error))?).await?)
            }
        }
    }

    async fn restrict(&self, object: &Value, live: &Value) -> Result<(), Status> {
        let (admission, request) =
            (&self.registry.admission, self.attributes(self.name, Some(live)));
        if !admission.restricts(&request) {
            return Ok(());
        }
        admission.restrict_async(&request, &self.resource.without_empty(object)).await
    }

    async fn update_managed_fields(&self, object: &mut Value, live: &Value) {
        let track = || self.managed_fields(Some(live), object);
        // A failed conversion for managedFields does not fail the update.
        let managed_fields = self.converting(track).await.unwrap_or_else(|_| track());
        metadata::set(object, "managedFields", managed_fields);
    }

    /// Whether the object is being deleted and nothing blocks its removal.
    pub(super) fn should_delete(&self, object: &Value) -> bool {
        let grace = object["metadata"]["deletionGracePeriodSeconds"].as_i64().unwrap_or(0);
        metadata::is_being_deleted(object)
            && metadata::finalizers(object).is_empty()
            && grace == 0
            && !self.resource.strategy.holds(object)
    }

    /// Deletes the object once its last finalizer is removed.
    async fn remove(&self, key: &str, expected: Revision, live: &Value) -> Result<(), StoreError> {
        if !self.options.dry_run {
            // A client that leaves must not keep a Service's addresses allocated.
            let _committing = self.options.recorder.as_deref().map(Committing::begin);
            self.store.delete(key, expected).await.map_err(|error| store_error(&error))?;
            self.registry.hooks.after_delete(self.registry, self.resource, live).await;
        }
        Ok(())
    }

    /// Restores from `live` what this request may not write.
    fn reset_unwritable(&self, object: &mut Value, live: &Value) -> Result<(), Status> {
        self.ensure_namespace(object)?;
        if !self.subresource.is_none() {
            self.subresource.take(self.resource, object, live);
            let now = self.registry.clock.timestamp().to_string();
            self.resource.strategy.prepare_part_update(self.subresource.name, object, live, &now);
            return Ok(());
        }
        self.reset_status(object, Some(live));
        let old = &live["metadata"];
        metadata::set(object, "generation", old["generation"].clone());
        for field in ["creationTimestamp", "deletionTimestamp"] {
            if !old[field].is_null() {
                metadata::set(object, field, old[field].clone());
            }
        }
        for field in ["uid", "deletionGracePeriodSeconds"] {
            if object["metadata"][field].is_null() {
                metadata::set(object, field, old[field].clone());
            }
        }
        Ok(())
    }

    /// The generation counts changes of everything but metadata and status.
    pub(super) fn count_generation(&self, object: &mut Value, live: &Value) {
        if self.subresource.is_status() || !self.resource.strategy.traits().counts_every_change {
            return;
        }
        let desired = self.resource.without_empty(object);
        let has_status = self.resource.has_status;
        if desired_state(&desired, has_status) != desired_state(live, has_status) {
            let generation = live["metadata"]["generation"].as_i64().unwrap_or(0);
            metadata::set(object, "generation", json!(generation + 1));
        }
    }
}

/// All fields except `metadata`, and except `status` if that is a subresource.
pub(super) fn desired_state(object: &Value, has_status: bool) -> BTreeMap<&str, &Value> {
    let fields = object.as_object().into_iter().flatten();
    let fields = fields.map(|(name, value)| (name.as_str(), value));
    fields.filter(|(name, _)| *name != "metadata" && !(has_status && *name == "status")).collect()
}
