//! Updates an object. PUT, PATCH, apply and the controllers come through [`WriteContext::update`].
//! The `scale` subresource calls `update_once` instead, which makes one attempt per call.
//!
//! In this file `existing` is the stored object as the cache holds it, `live` is the same object as
//! a JSON value, and `object` is the new one.
//!
//! The result of a patch or an apply is decoded in place, so only the structs that change are built
//! again. Unchanged fields are still checked, because another version of this server or an import
//! may have stored them. An update that started from the cache and is rejected, or changes nothing,
//! is confirmed by a consistent read.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::json::is_copy;
use api::raw::RawMember;
use api::status::Status;
use bytes::Bytes;
use codec::raw::RawTexts;
use futures_util::future::BoxFuture;
use patch::managed::keep_times_if_unchanged;
use serde_json::{Map, Value, json};
use storage::Revision;
use storage::cache::Freshness;
use validation::field::{Error, ErrorList, Shown};

use super::committing::UncancellableWrite;
use super::reservations::WriteReservations;
use super::size_limit::PutRequest;
use super::{StoreError, UpdatedObject, WriteContext, Written, raw};
use crate::admission::{Mutated, Phase};
use crate::objects::text_search::UnparsedText;
use crate::objects::{Abridged, Object, ObjectEntry, metadata};
use crate::own_writes::{without_admission, write_needs_admission};
use crate::write::CONFLICT_TRIES;
use crate::{conversion, errors, work};

/// The new object, and the state that the steps of an update pass to each other.
struct UpdateDraft {
    object: Value,
    /// The exact text of its `RawExtension` fields.
    raw: RawTexts,
    /// The `RawExtension` fields that differ from the stored ones. [`WriteContext::prepare`] sets
    /// this.
    changed_raw: Vec<&'static RawMember>,
    /// A copy of the object that still has its empty lists and maps. It is set only if validation
    /// may reject them.
    with_empty: Option<Value>,
    /// Whether the request sets deletionTimestamp to Go's zero time. The value is dropped from the
    /// object, but validation must still reject it.
    has_zero_deletion_time: bool,
    /// A mutating webhook or policy matches the request.
    has_webhooks: bool,
    /// A Service's spec before addresses and ports were tentatively filled in. Allocation restarts
    /// from it if another write takes them.
    unallocated_spec: Option<Value>,
}

/// The stored object that an attempt starts from.
struct UpdateBase {
    existing: ObjectEntry,
    /// The object was read earlier, or from the cache without asking etcd, so it may have changed
    /// since.
    may_be_stale: bool,
    /// The name and the text of a list of the `spec` that `live` lacks. It is stored unchanged.
    unparsed_list: Option<(&'static str, Bytes)>,
}

/// What an update attempt will do, decided before the stored object is changed.
enum UpdateDecision<'c> {
    /// Respond without storing: the update is a dry run, or changes nothing.
    Respond(Written),
    /// The update removes the last finalizer of an object that is being deleted.
    Remove(Value, RawTexts),
    /// The object, in its storage version, is written while these reservations are held.
    Store(Value, RawTexts, WriteReservations<'c>),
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
            let base = self.find_object_to_update(&key, attempt == 0).await?;
            let live = self.in_this_release(&base.existing.object);
            let updated = self.with_conversions(|| propose(&live)).await.flatten();
            match self.boxed_attempt(&key, &base, live, updated).await {
                Ok(written) => return Ok(written),
                // Yield to other requests before retrying. If the object has changed and the client
                // sent a resourceVersion, the retry fails with a 409.
                Err(StoreError::Conflict) => work::yield_cpu_slice().await,
                Err(StoreError::Rejected(status)) => return Err(*status),
            }
        }
        Err(Status::conflict(self.resource.group_resource(), self.name, errors::MODIFIED))
    }

    /// Makes one attempt to replace `existing`, and returns `None` if a concurrent write came
    /// first. `live` must be the result of [`Self::in_this_release`] for `existing`.
    pub async fn update_once(
        &self,
        existing: ObjectEntry,
        live: Value,
        updated: UpdatedObject,
    ) -> Result<Option<Written>, Status> {
        let key = self.resource.key(self.namespace, self.name);
        let base = UpdateBase { existing, may_be_stale: true, unparsed_list: None };
        match self.boxed_attempt(&key, &base, live, Ok(updated)).await {
            Ok(written) => Ok(Some(written)),
            Err(StoreError::Conflict) => {
                work::yield_cpu_slice().await;
                Ok(None)
            }
            Err(StoreError::Rejected(status)) => Err(*status),
        }
    }

    /// Makes the server's own update of a built-in object's status, and returns the stored object.
    /// Returns `None` if the object is gone, or if `change` returns `None`.
    ///
    /// `change` must not need the field of the `spec` that is named `large_list`, because that field
    /// is parsed only if the write itself needs it.
    pub async fn update_own_status(
        &self,
        large_list: &'static str,
        change: &(dyn Fn(&Value) -> Option<Value> + Sync),
    ) -> Result<Option<ObjectEntry>, Status> {
        let key = self.resource.key(self.namespace, self.name);
        for _ in 0..CONFLICT_TRIES {
            let Some(existing) = self.read_existing(&key).await? else { return Ok(None) };
            let Abridged { value: live, list } = if self.needs_whole(&existing.object) {
                Abridged { value: self.in_this_release(&existing.object), list: None }
            } else {
                Abridged::of(&existing.object, self.resource, large_list)
            };
            let Some(object) = change(&live) else { return Ok(None) };

            let updated = Ok(UpdatedObject { object, applied: false, uid: None });
            let unparsed_list = list.map(|text| (large_list, text));
            let base = UpdateBase { existing, may_be_stale: false, unparsed_list };
            let attempt = self.boxed_attempt(&key, &base, live, updated);
            let written = match base.unparsed_list {
                // A webhook that takes effect during the attempt must not see a partial object.
                Some(_) => without_admission(attempt).await,
                None => attempt.await,
            };
            match written {
                Ok(Written::Stored(entry)) => return Ok(Some(entry)),
                Ok(Written::Unstored(_)) => return Ok(None),
                Err(StoreError::Conflict) => work::yield_cpu_slice().await,
                Err(StoreError::Rejected(status)) => return Err(*status),
            }
        }
        Err(Status::conflict(self.resource.group_resource(), self.name, errors::MODIFIED))
    }

    /// Whether a status update may show the object's `spec` to anyone, or store it in another form.
    fn needs_whole(&self, existing: &Object) -> bool {
        write_needs_admission(self)
            || self.registry.catalog.options.has_other_releases
            || self.is_converted_on_read(existing)
    }

    /// Finds the object to update: in the cache if that is allowed, otherwise by a consistent read.
    async fn find_object_to_update(
        &self,
        key: &str,
        is_first_attempt: bool,
    ) -> Result<UpdateBase, Status> {
        if is_first_attempt
            && self.may_start_from_cache()
            && let Some(existing) = self.read_from_cache(key).await
        {
            return Ok(UpdateBase { existing, may_be_stale: true, unparsed_list: None });
        }
        let missing = || Status::not_found(self.resource.group_resource(), self.name);
        let mut existing = self.read_existing(key).await?.ok_or_else(missing)?;
        if self.options.user.is_some() {
            existing = errors::unless_unreadable(existing)?;
        }
        Ok(UpdateBase { existing, may_be_stale: false, unparsed_list: None })
    }

    /// Whether the update may skip the read from etcd, as kube-apiserver does. That is safe if the
    /// commit would notice a stale object, because the update is then retried.
    ///
    /// It is not safe for a dry run, which never commits. Nor is it safe for a resource with a
    /// hook, because hooks read other objects, such as roles, that the commit does not check.
    fn may_start_from_cache(&self) -> bool {
        let is_from_client = self.options.user.is_some();
        is_from_client
            && !self.options.dry_run
            && !self.registry.hooks.has_hook(self)
            && self.store.is_shared_and_healthy()
    }

    /// The cached object in the request's version; `None` if it is missing or cannot be converted.
    async fn read_from_cache(&self, key: &str) -> Option<ObjectEntry> {
        let cached = self.store.cache.peek(key).filter(|it| !it.object.is_damaged())?;
        conversion::as_served(self.registry, self.resource, vec![cached]).await.ok()?.pop()
    }

    /// Returns the stored object as a JSON value for the emulated Kubernetes version. A built-in
    /// object is decoded again if it may have been stored under another version or other feature
    /// gates. Without that, dropped fields and new defaults would look like the client's changes.
    pub fn in_this_release(&self, object: &Object) -> Value {
        let stored =
            object.undecorated(self.resource).unwrap_or_else(|| object.value(self.resource));
        if !self.resource.is_typed() || !self.registry.catalog.options.has_other_releases {
            return stored;
        }
        let Ok((mut object, _)) = self.decode(stored.clone()) else { return stored };
        self.resource.drop_empty(&mut object);
        object
    }

    /// Boxes the future of [`Self::attempt`], so that it is compiled once and not for each caller
    /// of `update`.
    #[inline(never)]
    fn boxed_attempt<'a>(
        &'a self,
        key: &'a str,
        base: &'a UpdateBase,
        live: Value,
        updated: Result<UpdatedObject, Status>,
    ) -> BoxFuture<'a, Result<Written, StoreError>> {
        Box::pin(self.attempt(key, base, live, updated))
    }

    /// Makes one attempt at the update. The checks run in the same order as in kube-apiserver,
    /// because the order decides which error a client gets if several checks fail.
    async fn attempt(
        &self,
        key: &str,
        base: &UpdateBase,
        live: Value,
        updated: Result<UpdatedObject, Status>,
    ) -> Result<Written, StoreError> {
        let UpdateBase { existing, may_be_stale, .. } = base;
        let is_apply =
            self.is_apply_or_strategic_patch() && updated.as_ref().is_ok_and(|new| new.applied);

        let steps = async {
            let mut draft =
                self.check_preconditions_and_track_fields(updated?, existing, &live).await?;
            self.mutate(&mut draft, existing, &live).await?;
            self.prepare(&mut draft, existing, &live).await?;
            self.validate(&mut draft, existing, &live).await?;
            self.decide(draft, key, existing, &live).await
        };
        let decided = steps.await;

        // Normally the commit detects that the update started from a stale object. A rejected or
        // no-op update has no commit, so check with a read.
        let has_no_commit =
            matches!(decided, Ok(UpdateDecision::Respond(_)) | Err(StoreError::Rejected(_)));
        if *may_be_stale && has_no_commit {
            self.confirm_is_current(key, existing).await?;
        }

        self.commit(decided?, key, base, live, is_apply).await
    }

    /// Fails with a conflict if a consistent read shows that `existing` has been changed or
    /// deleted.
    async fn confirm_is_current(
        &self,
        key: &str,
        existing: &ObjectEntry,
    ) -> Result<(), StoreError> {
        let current = self.store.cache.get(key, Freshness::Consistent).await;
        match current.map_err(|error| errors::read(&error))? {
            Some(current) if current.modified == existing.modified => Ok(()),
            _ => Err(StoreError::Conflict),
        }
    }

    /// Checks the uid and resourceVersion, and updates managedFields. managedFields must be
    /// computed from the object as it was sent, before later steps reset the fields that the client
    /// may not change.
    async fn check_preconditions_and_track_fields(
        &self,
        updated: UpdatedObject,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<UpdateDraft, StoreError> {
        // An apply has computed its managedFields already.
        let UpdatedObject { mut object, applied: is_tracked, uid } = updated;
        self.check_uid(live, uid.as_deref())?;

        let request = self.attributes(self.name, Some(live));
        let has_webhooks = self.registry.admission.shows_object(Phase::Mutate, &request);
        // Mutating webhooks must be called even if the resourceVersion is stale. So if any webhook
        // matches, `mutate` does this check after calling it.
        if !has_webhooks {
            self.check_sent_resource_version(&object, existing.modified)?;
        }

        let raw = if is_tracked && self.keeps_raw_texts(&object, live) {
            existing.object.raw()
        } else {
            self.raw_texts(&mut object, Some(&existing.object))
        };
        self.ensure_namespace(&mut object)?;

        if !is_tracked {
            // In a write to the main resource, the manager also takes ownership of a `RawExtension`
            // that changed only in its text.
            let mut changed = Vec::new();
            if self.subresource.is_none() {
                changed = self.changed_raw_fields((&object, &raw), (live, &existing.object.raw()));
            }
            self.update_managed_fields(&mut object, &raw::mask_changed_raw_json(live, &changed))
                .await;
        }

        let has_zero_deletion_time = self.has_zero_deletion_time(&object, live);
        Ok(UpdateDraft {
            object,
            raw,
            changed_raw: Vec::new(),
            with_empty: None,
            has_zero_deletion_time,
            has_webhooks,
            unallocated_spec: None,
        })
    }

    /// Runs mutating admission, and resets the fields that this request may not change.
    async fn mutate(
        &self,
        draft: &mut UpdateDraft,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<(), StoreError> {
        let has_webhooks = draft.has_webhooks;
        let UpdateDraft { object, raw, with_empty, .. } = draft;
        let admission = &self.registry.admission;
        let request = self.attributes(self.name, Some(live));

        // Run NodeRestriction early too, so that it sees the fields that later steps reset or drop.
        if !self.subresource.is_none() || request.needs_early_node_restriction(object) {
            self.restrict(object, live).await?;
        }

        // A mutating webhook or policy must see the object as it was sent, so keep a copy for it.
        // The unwritable fields of that copy are reset after admission. The reset below is needed
        // either way, to compute `with_empty`.
        let sent = has_webhooks.then(|| object.clone());
        self.reset_unwritable(object, live)?;
        *with_empty = self.drop_empty(object);
        if let Some(sent) = sent {
            *object = sent;
            self.resource.drop_empty(object);
        }

        let is_mutated = admission.mutate(&request, object).await? == Mutated::Changed;
        if is_mutated {
            // In kube-apiserver a patched object has been encoded and decoded again, which compacts
            // its raw JSON and loses its empty lists.
            *raw = raw.compacted();
            *with_empty = None;
            self.drop_repeated_owners(object);
        }

        if is_mutated || has_webhooks {
            self.check_sent_resource_version(object, existing.modified)?;
        }
        let may_have_unwritable_changes =
            is_mutated || has_webhooks || self.subresource.is_defaulted_by_admission();
        if may_have_unwritable_changes {
            self.reset_unwritable(object, live)?;
        }
        Ok(())
    }

    /// Lets the strategy and the hook set their fields, runs the restricting plugins, and
    /// increments the generation if needed.
    async fn prepare(
        &self,
        draft: &mut UpdateDraft,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<(), Status> {
        let UpdateDraft { object, raw, changed_raw, .. } = draft;
        if self.subresource.is_none() {
            self.resource.strategy.stamp_update(object, live, self.registry.clock.timestamp());
            self.resource.strategy.prepare_update(object, live);
        } else {
            self.resource.strategy.drop_disabled(object, live);
        }
        self.registry.hooks.prepare(self, object, Some(live)).await?;
        self.restrict(object, live).await?;
        self.bump_generation_if_changed(object, live);
        raw.keep_to(object);
        *changed_raw = self.changed_raw_fields((object, raw), (live, &existing.object.raw()));
        self.bump_generation_for_raw_change(changed_raw, object, live);
        Ok(())
    }

    /// Runs validation, then validating admission.
    async fn validate(
        &self,
        draft: &mut UpdateDraft,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<(), Status> {
        let UpdateDraft { object, raw, changed_raw, with_empty, has_zero_deletion_time, .. } =
            draft;
        let strategy = &self.resource.strategy;
        let context = self.registry.validation();

        // In `before`, changed raw JSON inside lists is replaced by a placeholder. Validation then
        // sees a change even if only the text differs.
        let before = raw::mask_changed_raw_json(live, changed_raw);
        let (mut errors, warnings) =
            self.resource.strategy.check_update(self.subresource.name, object, &before, context);
        if let Some(with_empty) = with_empty.take() {
            self.add_errors_from_empty_collections(&mut errors, with_empty, live);
        }
        if *has_zero_deletion_time {
            errors.push(Error::invalid(
                &"metadata.deletionTimestamp",
                Shown::null(),
                raw::IMMUTABLE,
            ));
        }

        // Allow finalizers to be removed from an object that violates a newer validation rule.
        if !errors.is_empty() && self.only_unblocks_deletion(object, existing, live, &errors) {
            errors = ErrorList::default();
        }
        raw::check_immutable_fields(changed_raw, (object, raw), live, &mut errors);

        let errors = self.registry.hooks.prepend_hook_error(self, object, Some(live), errors);
        if !errors.is_empty()
            && let Some(recorder) = &self.options.recorder
        {
            for warning in strategy.rejection_warnings(object, live, &errors) {
                recorder.warn(warning);
            }
        }
        errors::invalid_object(self.resource, object, self.name, &errors)?;

        self.registry.hooks.validate(self, object, Some(live)).await?;
        self.warn(|| warnings.unwrap_or_else(|| strategy.warnings(object, Some(live))));

        metadata::set_resource_version(object, existing.modified.0);
        let request = self.attributes(self.name, Some(live));
        draft.unallocated_spec = self.allocate_tentatively(&request, object).await?;
        self.registry.admission.validate(&request, &self.round_tripped(object)).await
    }

    /// Decides whether the update deletes the object, stores it, or only responds because it
    /// changes nothing or is a dry run. To store it, this takes the reservations of quota and
    /// allocation.
    async fn decide(
        &self,
        draft: UpdateDraft,
        key: &str,
        existing: &ObjectEntry,
        live: &Value,
    ) -> Result<UpdateDecision<'c>, StoreError> {
        let UpdateDraft { mut object, raw, changed_raw, unallocated_spec, .. } = draft;
        let unallocated_spec = unallocated_spec.as_ref();
        self.resource.drop_empty(&mut object);
        self.resource.strategy.normalize(&mut object);
        // `selfLink` is never stored.
        metadata::set(&mut object, "selfLink", Value::Null);
        keep_times_if_unchanged(live, &mut object);

        if self.should_delete(&object) {
            self.check_crd_unchanged()?;
            self.preview_allocation(&mut object, Some(live)).await?;
            return Ok(UpdateDecision::Remove(object, raw));
        }

        // Skip the write for a no-op update, unless the stored bytes need a migration. If the
        // object was converted on read, comparing it with `live` is not enough, so it is compared
        // with the stored object further down.
        let is_converted = self.is_converted_on_read(&existing.object);
        let is_unchanged = !is_converted && changed_raw.is_empty() && is_equal(&object, live);
        let may_equal_stored = is_converted && self.may_be_no_op_after_conversion(&object, live);
        if is_unchanged && !self.store.is_stale(key).await {
            // If the CRD has just changed, this may not be a no-op: the old schema may have pruned
            // the client's change, or a new storage version may need a write.
            self.check_crd_unchanged()?;
            return Ok(UpdateDecision::Respond(Written::Stored(Arc::clone(existing))));
        }

        let request = self.attributes(self.name, Some(live));
        if self.options.dry_run {
            self.reserve_or_reallocate(&request, &mut object, unallocated_spec)
                .await?
                .cancel()
                .await;
            return Ok(UpdateDecision::Respond(self.dry_run_result(object, raw).await?));
        }

        let mut stored = self.to_storage_version(object).await?;
        self.restore_unwritten_part(&mut stored, &existing.object);
        if may_equal_stored && self.store.already_stores(key, existing.modified, &stored).await {
            self.check_crd_unchanged()?;
            return Ok(UpdateDecision::Respond(Written::Stored(Arc::clone(existing))));
        }

        let reserved = self.reserve_or_reallocate(&request, &mut stored, unallocated_spec).await?;
        Ok(UpdateDecision::Store(stored, raw, reserved))
    }

    /// Whether the request's view of the object differs from the stored one, through a conversion
    /// between versions or through defaults that a read adds.
    fn is_converted_on_read(&self, existing: &Object) -> bool {
        let has_conversion_webhook = self.resource.reviewed.is_some();
        has_conversion_webhook
            || self.resource.crd_versions.has_multiple_versions()
            || self.resource.is_lossy()
            || existing.is_outdated()
    }

    /// Whether the update could equal the stored object once it is converted back to the storage
    /// version. For built-in kinds with a lossless conversion, kube-apiserver compares it with the
    /// object as it was read, so any difference from `live` counts as a change.
    fn may_be_no_op_after_conversion(&self, object: &Value, live: &Value) -> bool {
        !self.resource.is_typed() || self.resource.is_lossy() || object == live
    }

    /// Carries out the decision. Storing or deleting the object conflicts if it is no longer at
    /// the revision of `base`.
    async fn commit(
        &self,
        decision: UpdateDecision<'_>,
        key: &str,
        base: &UpdateBase,
        old: Value,
        is_apply: bool,
    ) -> Result<Written, StoreError> {
        let expected = base.existing.modified;
        match decision {
            UpdateDecision::Respond(written) => Ok(written),
            UpdateDecision::Remove(object, raw) => {
                self.remove(key, expected, &old).await?;
                Ok(self.unstored_result(object, raw))
            }
            UpdateDecision::Store(mut stored, raw, reserved) => {
                // A large object need not stay in memory while the write waits for the disk.
                drop(old);

                let mut unparsed = None;
                if let Some((name, text)) = &base.unparsed_list {
                    stored["spec"][name] = json!([]);
                    unparsed = Some(UnparsedText::SpecList(name, text));
                }

                let conditions = reserved.conditions();
                let put =
                    PutRequest { key, raw: &raw, expected: Some(expected), conditions, is_apply };
                let updated = self.commit_object(stored, unparsed, put, reserved).await?;
                Ok(self.stored_result(updated).await?)
            }
        }
    }

    /// Runs the plugins that limit what a user may change, such as NodeRestriction.
    async fn restrict(&self, object: &Value, live: &Value) -> Result<(), Status> {
        let admission = &self.registry.admission;
        let request = self.attributes(self.name, Some(live));
        if !admission.has_restricting_plugin(&request) {
            return Ok(());
        }
        admission.restrict(&request, &self.resource.without_empty_fields(object)).await
    }

    /// Makes the request's field manager the owner of the fields that differ from `live`.
    async fn update_managed_fields(&self, object: &mut Value, live: &Value) {
        let track = || self.managed_fields(Some(live), object);
        // If a conversion webhook fails, the update goes on, and compares the objects unconverted.
        let managed_fields = self.with_conversions(track).await.unwrap_or_else(|_| track());
        metadata::set(object, "managedFields", managed_fields);
    }

    /// Whether the object is being deleted and nothing blocks its removal.
    pub(super) fn should_delete(&self, object: &Value) -> bool {
        let grace = object["metadata"]["deletionGracePeriodSeconds"].as_i64().unwrap_or(0);
        metadata::is_being_deleted(object)
            && metadata::finalizers(object).is_empty()
            && grace == 0
            && !self.resource.strategy.blocks_removal(object)
    }

    /// Deletes the object once its last finalizer is removed.
    async fn remove(&self, key: &str, expected: Revision, live: &Value) -> Result<(), StoreError> {
        if !self.options.dry_run {
            // The deletion and the hook go on for a limited time if the client leaves. Otherwise a
            // deleted Service could keep its addresses.
            let _committing = self.options.recorder.as_deref().map(UncancellableWrite::begin);
            self.store.delete(key, expected).await?;
            self.registry.hooks.after_delete(self.registry, self.resource, live).await;
        }
        Ok(())
    }

    /// Resets the fields that this request may not write to their values in `live`.
    fn reset_unwritable(&self, object: &mut Value, live: &Value) -> Result<(), Status> {
        self.ensure_namespace(object)?;
        if !self.subresource.is_none() {
            self.subresource.take(self.resource, self.registry.features(), object, live);
            let now = self.registry.clock.timestamp();
            self.resource.strategy.prepare_subresource(self.subresource.name, object, live, now);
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

    /// Increments the generation if anything has changed besides the metadata, and besides the
    /// status if that is a subresource. This applies only to kinds with `counts_every_change`, such
    /// as custom resources. Other kinds that have a generation increment it in their strategy.
    pub(super) fn bump_generation_if_changed(&self, object: &mut Value, live: &Value) {
        if self.subresource.is_status() || !self.resource.traits.counts_every_change {
            return;
        }
        let desired = self.resource.without_empty_fields(object);
        if !has_same_desired_state(&desired, live, self.resource.has_status) {
            let generation = live["metadata"]["generation"].as_i64().unwrap_or(0);
            metadata::set(object, "generation", json!(generation + 1));
        }
    }
}

/// Whether all fields are equal except `metadata`, and except `status` if that is a subresource.
pub(super) fn has_same_desired_state(object: &Value, live: &Value, has_status: bool) -> bool {
    let is_desired = |name: &&String| *name != "metadata" && !(has_status && *name == "status");
    let [names, live_names] = [object, live].map(|value| {
        value
            .as_object()
            .into_iter()
            .flat_map(Map::keys)
            .filter(is_desired)
            .collect::<BTreeSet<_>>()
    });
    names == live_names && names.into_iter().all(|name| is_equal(&object[name], &live[name]))
}

/// Like `==`, but faster when `new` is an unchanged copy of `old`, because it then avoids hashing
/// every field name.
fn is_equal(new: &Value, old: &Value) -> bool {
    is_copy(new, old) || new == old
}
