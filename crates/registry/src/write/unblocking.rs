//! Recognizes an update that only lets an object be deleted.
//!
//! An object that an earlier version of this server stored may break a newer rule in an immutable
//! field. If validation rejected every update of that object, its finalizers could never be removed.
//! An object that this version has let in under other flags is not excused: those flags can let it go.

use std::collections::BTreeSet;

use api::json::Fields as _;
use features::{Features, Gate, Release};
use serde_json::Value;
use validation::field::{Error, ErrorList};
use validation::flowcontrol::Context;
use validation::lifecycle::Silent;

use super::WriteContext;
use crate::internal::predates_upgrade;
use crate::objects::{ObjectEntry, metadata};

impl WriteContext<'_> {
    /// Whether the update only unblocks a deletion, and has inherited all its `errors` from an outdated
    /// object. A custom resource never qualifies, because an update or a change of its CRD can repair it.
    pub(super) fn only_unblocks_deletion(
        &self,
        object: &Value,
        existing: &ObjectEntry,
        live: &Value,
        errors: &ErrorList,
    ) -> bool {
        self.resource.is_typed()
            && self.only_removes_blockers(object, live)
            && self.are_inherited(errors, object, live)
            && (predates_upgrade(&self.registry.catalog, live)
                || self.is_invalid_under_all_flags(existing))
    }

    /// Whether every Kubernetes version would reject even an unchanged update, with default gates,
    /// with all gates on and with all off. Such an object comes from an import or from an older
    /// replica, whatever its age.
    fn is_invalid_under_all_flags(&self, existing: &ObjectEntry) -> bool {
        // Unlike the live object, the stored one has the fields that only other Kubernetes versions
        // know.
        let stored = existing.object.value(self.resource);
        let context = Context { observer: &Silent, ..self.registry.validation() };
        let variants = |defaults: Features| {
            let all =
                |on| Gate::ALL.iter().fold(defaults, |features, gate| features.with(*gate, on));
            [defaults, all(true), all(false)]
        };
        Release::all()
            .map(Features::of)
            .flat_map(variants)
            .filter_map(|features| self.resource.under_features(features))
            .all(|other| !other.strategy.validate_update(&stored, &stored, context).is_empty())
    }

    /// Whether the stored object could not be created today, and an update without changes has these errors too.
    fn are_inherited(&self, errors: &ErrorList, object: &Value, live: &Value) -> bool {
        let context = Context { observer: &Silent, ..self.registry.validation() };
        let mut unchanged = object.clone();
        unchanged["metadata"] = live["metadata"].clone();
        let has_all_defaults = unchanged == *live;
        if has_all_defaults && self.resource.strategy.validate_create(live, context).is_empty() {
            return false;
        }
        let (inherited, _) =
            self.resource.check_update(self.subresource.name, &unchanged, live, context);
        // Removing an item changes the indexes of the others.
        let rule =
            |error: &Error| (error.field.replace(char::is_numeric, ""), error.detail.clone());
        let broken: BTreeSet<_> = inherited.iter().map(rule).collect();
        errors.iter().all(|error| broken.contains(&rule(error)))
    }

    /// Whether the update removes finalizers or owner references, or unblocks an owner's deletion,
    /// and changes nothing else.
    fn only_removes_blockers(&self, object: &Value, live: &Value) -> bool {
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
