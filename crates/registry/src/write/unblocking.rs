//! Recognizes an update that only lets an object be deleted.
//!
//! An object that an earlier version of this server stored may break a newer rule in an immutable
//! field. If validation rejected every update of that object, its finalizers could never be removed.

use api::json::Fields as _;
use custom::Schema;
use custom::internal::EMBEDDED_METADATA;
use serde_json::Value;
use validation::field::ErrorList;

use super::WriteContext;
use crate::objects::metadata;

impl WriteContext<'_> {
    /// Whether the update removes finalizers or owner references, or unblocks an owner's deletion,
    /// and changes nothing else. A custom resource qualifies only if all `errors` are about metadata:
    /// its other rules are its CRD's, which an administrator can change.
    pub(super) fn only_unblocks_deletion(
        &self,
        object: &Value,
        live: &Value,
        errors: &ErrorList,
    ) -> bool {
        // A Namespace's `spec.finalizers` block its deletion. In a custom resource that is an ordinary
        // field, which must not change.
        let [new, old] = [object, live].map(|each| each.member("spec").member("finalizers"));
        if !self.resource.is_typed() && (new != old || !are_about_metadata(errors)) {
            return false;
        }
        let new = blockers(object);
        let old = blockers(live);
        if new == old || !is_subsequence(&new, &old) {
            return false;
        }
        self.without_blockers(object) == self.without_blockers(live)
    }

    /// The object without its blockers and bookkeeping, and with the defaults that a stored one may lack.
    fn without_blockers(&self, object: &Value) -> Value {
        let mut object = object.clone();
        self.resource.apply_defaults(&mut object);
        for field in
            ["finalizers", "ownerReferences", "managedFields", "resourceVersion", "generation"]
        {
            metadata::set(&mut object, field, Value::Null);
        }
        if let Some(spec) = object.get_mut("spec") {
            spec.take_member("finalizers");
        }
        self.resource.drop_empty(&mut object);
        object
    }
}

/// Whether all errors are in the metadata of the object or of an embedded resource. One more may say
/// that the CEL rules were skipped because of them.
fn are_about_metadata(errors: &ErrorList) -> bool {
    let others = errors.iter().filter(|error| {
        error.field.split('.').next() != Some("metadata") && error.origin != EMBEDDED_METADATA
    });
    others.count() <= usize::from(Schema::skipped_rules(errors))
}

/// All that delays the deletion of an object or of its owners. A namespace has finalizers in its spec.
fn blockers(object: &Value) -> Vec<(&'static str, Value)> {
    let metadata = object.member("metadata");
    let mut blockers = Vec::new();
    for (place, holder) in [("metadata", metadata), ("spec", object.member("spec"))] {
        blockers.extend(holder.items("finalizers").iter().map(|name| (place, name.clone())));
    }
    for reference in metadata.items("ownerReferences") {
        let mut owner = reference.clone();
        let blocks = owner.take_member("blockOwnerDeletion").is_some_and(|blocks| blocks == true);
        if blocks {
            blockers.push(("blocked owner", owner.clone()));
        }
        blockers.push(("owner", owner));
    }
    blockers
}

fn is_subsequence<T: PartialEq>(part: &[T], whole: &[T]) -> bool {
    let mut whole = whole.iter();
    part.iter().all(|item| whole.any(|other| other == item))
}
