//! Recognizes an update that only removes finalizers or owner references, so that a deletion can
//! finish.
//!
//! An object that an earlier version of this server stored may break a newer rule in an immutable
//! field. If validation rejected every update of that object, its finalizers could never be
//! removed. The exception does not cover an object that this version accepted under other flags,
//! because it can be deleted by running with those flags again.

use std::collections::BTreeSet;

use api::json::Fields as _;
use features::{Features, Gate, Release};
use serde_json::Value;
use validation::field::{Error, ErrorList};
use validation::flowcontrol::Context;
use validation::lifecycle::Silent;

use super::WriteContext;
use crate::objects::{ObjectEntry, metadata};

impl WriteContext<'_> {
    /// Whether the validation `errors` can be ignored. They can if the update only removes deletion
    /// blockers such as finalizers, and the stored object already had these errors because it is
    /// older than the rules. This never applies to a custom resource, which can be repaired by an
    /// update or by changing its CRD.
    pub(super) fn only_unblocks_deletion(
        &self,
        object: &Value,
        existing: &ObjectEntry,
        live: &Value,
        errors: &ErrorList,
    ) -> bool {
        self.resource.is_typed()
            && self.only_removes_blockers(object, live)
            && self.errors_predate_update(errors, object, live)
            && (self.registry.catalog.predates_upgrade(live)
                || self.is_invalid_under_all_flags(existing))
    }

    /// Whether the stored object is invalid under every configuration. This validates a no-op
    /// update for each Kubernetes version with default gates, all gates on, and all gates off. An
    /// object that always fails must come from an import or from a replica that runs an older
    /// server, so its creation time does not matter.
    fn is_invalid_under_all_flags(&self, existing: &ObjectEntry) -> bool {
        // Use the stored object and not `live`, because `live` lacks the fields that exist only in
        // other Kubernetes versions.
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
            .filter_map(|features| self.resource.rebuild_for_features(features))
            .all(|other| !other.strategy.validate_update("", &stored, &stored, context).is_empty())
    }

    /// Whether `errors` come from the stored object and not from this update: the stored object
    /// could not be created today, and a no-op update would get the same errors.
    fn errors_predate_update(&self, errors: &ErrorList, object: &Value, live: &Value) -> bool {
        let context = Context { observer: &Silent, ..self.registry.validation() };
        let mut unchanged = object.clone();
        unchanged["metadata"] = live["metadata"].clone();
        let has_all_defaults = unchanged == *live;
        if has_all_defaults && self.resource.strategy.validate_create(live, context).is_empty() {
            return false;
        }
        let (inherited, _) =
            self.resource.strategy.check_update(self.subresource.name, &unchanged, live, context);
        // Compare field paths without their list indexes, because removing an item shifts the
        // others.
        let rule =
            |error: &Error| (error.field.replace(char::is_numeric, ""), error.detail.clone());
        let broken: BTreeSet<_> = inherited.iter().map(rule).collect();
        errors.iter().all(|error| broken.contains(&rule(error)))
    }

    /// Whether the update removes finalizers or owner references, or unblocks an owner's deletion,
    /// and changes nothing else.
    fn only_removes_blockers(&self, object: &Value, live: &Value) -> bool {
        let new = deletion_blockers(object);
        let old = deletion_blockers(live);
        if new == old || !is_subsequence(&new, &old) {
            return false;
        }
        self.without_blockers(object) == self.without_blockers(live)
    }

    /// Prepares a copy for comparison: removes finalizers, owner references and the metadata that
    /// each write changes, and adds the defaults that a stored object may lack.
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

/// Lists the finalizers and owner references that can delay the deletion of an object or of its
/// owners. A Namespace also has finalizers in its spec.
fn deletion_blockers(object: &Value) -> Vec<(&'static str, Value)> {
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Subresource;
    use crate::testing::TestCluster;

    #[tokio::test]
    async fn each_kind_of_blocker_may_be_removed_but_not_added() {
        let TestCluster { registry, .. } = TestCluster::start().await;
        let served = registry.served();
        let store = served.stores.find("", "namespaces").unwrap();
        let write = WriteContext::internal(&registry, store, "test", ("", "a"), Subresource::NONE);
        let owner = |uid: &str, blocks: bool| {
            json!({"apiVersion": "v1", "kind": "Node", "name": "n", "uid": uid,
                "blockOwnerDeletion": blocks})
        };
        let blocked = json!({"apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": "a", "finalizers": ["a.io/a", "a.io/b"],
                "ownerReferences": [owner("1", true), owner("2", false)]},
            "spec": {"finalizers": ["kubernetes", "a.io/a"]}});
        assert!(!write.only_removes_blockers(&blocked, &blocked));

        for (pointer, fewer) in [
            ("/metadata/finalizers", json!(["a.io/b"])),
            ("/spec/finalizers", json!(["kubernetes"])),
            ("/metadata/ownerReferences", json!([owner("1", true)])),
            ("/metadata/ownerReferences", json!([owner("2", false)])),
            ("/metadata/ownerReferences/0/blockOwnerDeletion", json!(false)),
        ] {
            let mut unblocked = blocked.clone();
            *unblocked.pointer_mut(pointer).unwrap() = fewer;
            assert!(write.only_removes_blockers(&unblocked, &blocked), "{unblocked}");
            assert!(!write.only_removes_blockers(&blocked, &unblocked), "{unblocked}");
        }
    }
}
