//! Create.

use api::status::Status;
use api::strconv::parse_uint;
use codec::raw::RawTexts;
use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use validation::field::{Error, ErrorList, Path};

use super::names::{generated_start, random_suffix};
use super::{WriteContext, Written};
use crate::admission::Mutated;
use crate::objects::{Object, metadata};
use crate::{Registry, errors};

/// The maximum number of attempts to generate a free name.
const NAME_TRIES: u32 = 8;

/// Why a new object was not stored.
enum CreateError {
    /// A generated name is tried again.
    NameTaken(Status),
    Rejected(Status),
}

impl From<Status> for CreateError {
    fn from(status: Status) -> Self {
        Self::Rejected(status)
    }
}

impl From<CreateError> for Status {
    fn from((CreateError::NameTaken(status) | CreateError::Rejected(status)): CreateError) -> Self {
        status
    }
}

impl WriteContext<'_> {
    /// Stores a new object.
    pub async fn create(&self, object: Value) -> Result<Written, Status> {
        self.creating(object, false).await
    }

    #[inline(never)]
    fn creating(&self, object: Value, is_applied: bool) -> BoxFuture<'_, Result<Written, Status>> {
        if is_applied {
            Box::pin(self.create_from_apply(object))
        } else {
            Box::pin(self.create_from_body(object))
        }
    }

    async fn create_from_body(&self, mut object: Value) -> Result<Written, Status> {
        let raw = self.raw_texts(&mut object, None);
        self.prepare_create(&mut object)?;
        // The status is dropped later, but field tracking sees it: if a list item in it lacks its
        // key, the object gets no managedFields.
        let fields = self.track_new(&mut object);
        let fields = fields.as_deref();
        let raw = self.admit_new(&mut object, raw).await?;
        if metadata::text(&object, "name").is_empty() {
            if !metadata::text(&object, "generateName").is_empty() {
                return self.create_with_generated_name(object, raw, fields).await;
            }
            if self.resource.strategy.traits().generates_name {
                metadata::set(&mut object, "name", json!(uuid::Uuid::new_v4().to_string()));
            }
        }
        Ok(self.store_new(object, raw, fields).await?)
    }

    /// Creates an object from an apply, which has set its managedFields. A resourceVersion is
    /// ignored, but must parse.
    pub async fn create_applied(&self, object: Value) -> Result<Written, Status> {
        self.creating(object, true).await
    }

    async fn create_from_apply(&self, mut object: Value) -> Result<Written, Status> {
        let version = metadata::text(&object, "resourceVersion");
        if !version.is_empty() {
            parse_uint(version).map_err(Status::other)?;
            metadata::set(&mut object, "resourceVersion", Value::Null);
        }

        let raw = self.raw_texts(&mut object, None);
        self.prepare_create(&mut object)?;
        let raw = self.admit_new(&mut object, raw).await?;
        Ok(self.store_new(object, raw, None).await?)
    }

    pub(super) async fn create_with_generated_name(
        &self,
        object: Value,
        raw: RawTexts,
        fields: Option<&[u8]>,
    ) -> Result<Written, Status> {
        let start = generated_start(metadata::text(&object, "generateName"));
        let mut last = String::new();
        for _ in 0..NAME_TRIES {
            let name = start.clone() + &random_suffix();
            let mut named = object.clone();
            metadata::set(&mut named, "name", json!(name));
            match self.store_new(named, raw.clone(), fields).await {
                Err(CreateError::NameTaken(_)) => last = name,
                created => return Ok(created?),
            }
        }
        Err(Status::generate_name_conflict(self.resource.group_resource(), &last))
    }

    /// Validates and stores. `fields` is the result of [`Self::track_new`].
    async fn store_new(
        &self,
        mut object: Value,
        mut raw: RawTexts,
        fields: Option<&[u8]>,
    ) -> Result<Written, CreateError> {
        let name = metadata::text(&object, "name").to_owned();
        if let Some(recorder) = &self.options.recorder {
            let warnings = self.resource.strategy.early_warnings(&object);
            warnings.into_iter().for_each(|warning| recorder.warn(warning));
        }
        self.resource.strategy.prepare_create(&mut object);
        let Registry { admission, hooks, .. } = self.registry;
        let request = self.attributes(&name, None);
        hooks.prepare(self, &mut object, None).await?;
        admission.restrict_async(&request, &object).await?;
        let found = hooks.with_errors(self, &object, None, self.errors_of_new(&object));
        errors::invalid_object(self.resource, &object, &name, &found)?;
        hooks.validate(self, &object, None).await?;
        self.warn(|| self.resource.strategy.warnings(&object, None));
        let unallocated = self.allocate_tentatively(&request, &mut object).await?;
        admission.validate(&request, &object).await?;
        self.resource.strategy.normalize(&mut object);
        let version = metadata::text(&object, "resourceVersion").to_owned();
        let set_by_client = parse_uint(&version).is_ok_and(|version| version != 0);
        metadata::set(&mut object, "resourceVersion", Value::Null);
        self.resource.drop_empty(&mut object);
        raw.keep_to(&object);
        if self.options.dry_run {
            self.reserve(&request, &mut object).await?.cancel().await;
            let key = self.resource.key(self.namespace, &name);
            return match self.existing(&key).await? {
                Some(existing) => Err(self.name_taken(&name, Some(&existing.object))),
                None => {
                    // A dry run skips the storage check of the resourceVersion, and returns it as
                    // sent.
                    let version = Some(version).filter(|version| !version.is_empty());
                    metadata::set(&mut object, "resourceVersion", version.into());
                    Ok(self.dry_run_result(object, raw).await?)
                }
            };
        }
        if set_by_client {
            return Err(Status::other(
                "resourceVersion should not be set on objects to be created",
            )
            .into());
        }
        let key = self.resource.key(self.namespace, &name);
        let mut stored = self.stored(object).await?;
        let created = loop {
            let spare = self.store.is_shared().then(|| stored.clone());
            let reserved = self.reserve_new(&request, &mut stored, unallocated.clone()).await?;
            let created =
                self.store.write(&key, stored, (&raw, fields), None, reserved.conditions()).await;
            // Before the response is converted, which may wait for a webhook.
            reserved.settle(created.as_ref().err()).await;
            match (created, spare) {
                // Another replica has allocated, or counted quota, meanwhile.
                (Err(storage::Error::Conflict(_)), Some(spare)) => stored = spare,
                (created, _) => break created,
            }
        };
        match created {
            Ok(entry) => Ok(self.written(entry).await?),
            Err(storage::Error::KeyExists(_)) => {
                let existing = self.existing(&key).await?;
                Err(self.name_taken(&name, existing.as_ref().map(|entry| &entry.object)))
            }
            Err(error) => Err(errors::storage(&error).into()),
        }
    }

    /// Validates a new object. A namespace missing from the URL is reported after errors in the
    /// name.
    fn errors_of_new(&self, object: &Value) -> ErrorList {
        let errors = self.resource.strategy.validate_create(object, self.registry.validation());
        if !self.resource.described.namespaced || !self.namespace.is_empty() {
            return errors;
        }
        let path = Path::new("metadata").child("namespace");
        let is_of_name = |error: &Error| {
            matches!(error.field.as_str(), "metadata.generateName" | "metadata.name")
        };
        let (mut all, others): (Vec<Error>, Vec<Error>) = errors.into_iter().partition(is_of_name);
        all.push(Error::required(&path, ""));
        all.into_iter().chain(others).collect()
    }

    fn name_taken(&self, name: &str, existing: Option<&Object>) -> CreateError {
        let mut status = Status::already_exists(self.resource.group_resource(), name);
        if existing.is_some_and(|existing| existing.metadata.deletion_timestamp.is_some()) {
            status.message = format!("object is being deleted: {}", status.message);
        }
        CreateError::NameTaken(status)
    }

    pub(super) fn prepare_create(&self, object: &mut Value) -> Result<(), Status> {
        if let Some(why) = self.resource.strategy.creation_refusal() {
            return Err(self.forbidden(object, why));
        }
        self.clear_metadata(object)
    }

    /// Clears the metadata that neither clients nor webhooks may set, and sets the namespace.
    fn clear_metadata(&self, object: &mut Value) -> Result<(), Status> {
        for field in [
            "creationTimestamp",
            "uid",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "selfLink",
        ] {
            metadata::set(object, field, Value::Null);
        }
        self.ensure_namespace(object)
    }

    /// Runs mutating admission, and only then sets the uid, creationTimestamp and generation.
    pub(super) async fn admit_new(
        &self,
        object: &mut Value,
        mut raw: RawTexts,
    ) -> Result<RawTexts, Status> {
        let name = metadata::text(object, "name").to_owned();
        let request = self.attributes(&name, None);
        if self.registry.admission.mutate(&request, object).await? == Mutated::Changed {
            raw = raw.compacted();
            self.drop_repeated_owners(object);
            self.clear_metadata(object)?;
        }
        self.reset_status(object, None);
        metadata::set(object, "uid", json!(uuid::Uuid::new_v4().to_string()));
        let now = self.registry.clock.timestamp().to_string();
        metadata::set(object, "creationTimestamp", json!(now));
        if self.resource.strategy.traits().counts_every_change {
            metadata::set(object, "generation", json!(1));
        }
        Ok(raw)
    }
}
