//! Handles empty lists and maps in an update. For most kinds they count as equal to absent ones,
//! but a few validation rules reject them.

use std::collections::BTreeSet;

use api::meta::ObjectMeta;
use api::schema::Described as _;
use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::Context;
use validation::lifecycle::Silent;

use super::WriteContext;
use crate::objects::metadata;

impl WriteContext<'_> {
    /// Drops empty lists and maps, unless this is a subresource write or the kind tells them from
    /// absent ones. If validation may reject one of them, returns a copy of the object that still
    /// has them.
    pub(super) fn drop_empty(&self, object: &mut Value) -> Option<Value> {
        let strategy = &self.resource.strategy;
        let has_empty = |object: &Value| strategy.has_empty(self.resource.type_def(), object);
        if !self.subresource.is_none()
            || self.resource.traits.tells_empty_from_absent
            || !has_empty(object)
        {
            return None;
        }
        // Most empty lists are in the metadata, as after the removal of the last finalizer, and no
        // rule rejects them there.
        if let Some((type_def, metadata)) = ObjectMeta::type_def().zip(object.get_mut("metadata")) {
            type_def.prune(metadata);
        }
        let with_empty = (self.resource.is_typed() && has_empty(object)).then(|| object.clone());
        self.resource.drop_empty(object);
        with_empty
    }

    /// Whether an update sets `deletionTimestamp` to the zero time, which is decoded as `null`.
    pub(super) fn has_zero_deletion_time(&self, object: &Value, live: &Value) -> bool {
        object["metadata"].get("deletionTimestamp").is_some_and(Value::is_null)
            && self.resource.is_typed()
            && !metadata::is_being_deleted(live)
            && (self.subresource.is_none() || self.subresource.checks_deletion_time(self.resource))
    }

    /// Validates the object with and without its empty lists and maps, and adds the errors that
    /// occur only with them.
    pub(super) fn add_errors_from_empty_collections(
        &self,
        errors: &mut ErrorList,
        mut object: Value,
        live: &Value,
    ) {
        let strategy = &self.resource.strategy;
        let context = Context { observer: &Silent, ..self.registry.validation() };
        strategy.drop_disabled(&mut object, live);
        let with = strategy.validate_create(&object, context);
        if with.is_empty() {
            return;
        }
        self.resource.drop_empty(&mut object);
        let without = strategy.validate_create(&object, context);
        let known: BTreeSet<_> =
            without.iter().chain(errors.iter()).map(|error| error.field.clone()).collect();
        errors.extend(with.into_iter().filter(|error| !known.contains(&error.field)));
    }
}

/// Replaces a `null` deletionTimestamp with Go's zero time, in `metadata` and in a claim template's
/// `spec.metadata`. Call this before decoding an object a second time: the first decoding turned
/// the zero time into `null`, and the second would drop that `null`.
pub(super) fn restore_zero_deletion_times(object: &mut Value) {
    for path in [&["metadata"][..], &["spec", "metadata"]] {
        let metadata = path.iter().try_fold(&mut *object, |parent, name| parent.get_mut(*name));
        if let Some(time @ Value::Null) =
            metadata.and_then(|metadata| metadata.get_mut("deletionTimestamp"))
        {
            *time = api::decode::ZERO_TIME.into();
        }
    }
}
