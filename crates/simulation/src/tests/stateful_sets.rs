//! What a StatefulSet does while it is blocked or being deleted.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use super::statuses::settled;
use crate::{Id, Resource, new_storage_class};

const RETENTION: &str = "persistentVolumeClaimRetentionPolicy";

fn with_claims(policy: &str, replicas: i64) -> Value {
    let claim = json!({ "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1" } } });
    json!({ "podManagementPolicy": policy, "replicas": replicas,
        "volumeClaimTemplates": [{ "metadata": { "name": "d" }, "spec": claim }] })
}

impl ClusterModel {
    fn names(&self, resource: Resource) -> Vec<String> {
        self.cluster.ids(resource).iter().map(|id| id.name.to_string()).collect()
    }

    fn owner_of_claim(&self, name: &str) -> Option<Resource> {
        self.cluster.get(Resource::Claim, "n", name).unwrap().controller()?.resource
    }

    fn delete_claims(&mut self, set: &Id, when: &str) {
        self.edit(set, |it| it["spec"][RETENTION].set(when, "Delete"));
    }

    fn hold_and_delete(&mut self, id: &Id, finalizer: &str) {
        self.edit(id, |it| it["metadata"].set("finalizers", json!([finalizer])));
        self.delete(id, false);
    }
}

#[test]
fn a_refused_claim_does_not_hold_up_the_pods_that_have_theirs() {
    let mut model = ClusterModel::new(0);
    model.admission = |it| !matches!(it.object["metadata"].text("name"), "d-a-5" | "d-a-6");
    model.add_workload(Resource::StatefulSet, with_claims("Parallel", 9));
    model.wait(30_000);
    assert_eq!(model.names(Resource::Pod), ["a-0", "a-1", "a-2", "a-3", "a-4"]);
}

#[test]
fn a_taken_name_stops_only_the_later_batches() {
    for taken in ["a-1", "a-2"] {
        let mut model = ClusterModel::new(0);
        model.add(Resource::Pod, taken, &json!({ "containers": [{ "name": "c", "image": "0" }] }));
        let spec = json!({ "podManagementPolicy": "Parallel", "replicas": 5 });
        model.add_workload(Resource::StatefulSet, spec);
        model.wait(30_000);
        assert_eq!(model.names(Resource::Pod), ["a-0", "a-1", "a-2"]);
    }
}

/// A set of running pods, whose claims are bound.
fn running(policy: &str, replicas: i64, rules: &str) -> (ClusterModel, Id) {
    let mut model = ClusterModel::new(0);
    model.cluster.rules = rules.parse().unwrap();
    model.create(Resource::StorageClass, new_storage_class(&[]).unwrap());
    let set = model.add_workload(Resource::StatefulSet, with_claims(policy, replicas));
    model.wait(5000);
    assert_eq!(model.count_pods(|pod| pod.phase() == "Running"), replicas);
    (model, set)
}

#[test]
fn a_new_retention_policy_waits_for_a_running_ordered_pod_to_be_available() {
    for (policy, owner) in [("OrderedReady", None), ("Parallel", Some(Resource::StatefulSet))] {
        let (mut model, set) = running(policy, 1, "unready");
        model.delete_claims(&set, "whenDeleted");
        model.settle(&|_| ());
        assert_eq!(model.owner_of_claim("d-a-0"), owner);

        model.delete(&model.first(Resource::Pod), false);
        model.settle(&|_| ());
        assert_eq!(model.owner_of_claim("d-a-0"), Some(Resource::StatefulSet));
    }
}

#[test]
fn the_claim_of_a_pending_or_refused_pod_follows_the_retention_policy() {
    for is_refused in [false, true] {
        // Without a StorageClass, no pod starts.
        let mut model = ClusterModel::new(0);
        if is_refused {
            model.admission = |it| it.resource != Resource::Pod;
        }
        let set = model.add_workload(Resource::StatefulSet, with_claims("OrderedReady", 1));
        for (policy, owner) in [("Delete", Some(Resource::StatefulSet)), ("Retain", None)] {
            model.edit(&set, |it| it["spec"][RETENTION].set("whenDeleted", policy));
            model.wait(30_000);
            assert_eq!(model.owner_of_claim("d-a-0"), owner);
        }
    }
}

#[test]
fn scaling_up_again_rescues_the_claim_of_a_terminating_parallel_pod() {
    let (mut model, set) = running("Parallel", 2, "ready stops in 20s");
    model.delete_claims(&set, "whenScaled");
    for (replicas, owner) in [(1, Some(Resource::Pod)), (2, None)] {
        model.edit(&set, |it| it["spec"].set("replicas", replicas));
        model.wait(1000);
        assert_eq!(model.owner_of_claim("d-a-1"), owner);
    }
}

#[test]
fn an_existing_claim_stays_unowned_if_its_pod_is_foreign_or_the_update_is_refused() {
    for is_foreign in [true, false] {
        let mut model = ClusterModel::new(0);
        let spec = with_deleted_claim();
        model.add(Resource::Claim, "d-a-0", &spec["volumeClaimTemplates"][0]["spec"]);
        if is_foreign {
            model.add(Resource::Pod, "a-0", &json!({ "containers": [{ "name": "c" }] }));
        } else {
            model.admission = |it| it.resource != Resource::Claim;
        }
        model.add_workload(Resource::StatefulSet, spec);
        model.wait(30_000);
        assert_eq!(model.owner_of_claim("d-a-0"), None);
        assert_eq!(model.names(Resource::Pod), ["a-0"]);
    }
}

/// The spec of a set with one pod, whose claim `d-a-0` goes with the set.
fn with_deleted_claim() -> Value {
    let mut spec = with_claims("OrderedReady", 1);
    spec[RETENTION] = json!({ "whenDeleted": "Delete" });
    spec
}

#[test]
fn an_existing_claim_stays_unowned_while_another_of_its_pod_is_refused() {
    let mut model = ClusterModel::new(0);
    let mut spec = with_deleted_claim();
    let claim = spec["volumeClaimTemplates"][0]["spec"].clone();
    model.add(Resource::Claim, "d-a-0", &claim);
    spec.push_item("volumeClaimTemplates", json!({ "metadata": { "name": "e" }, "spec": claim }));
    model.admission = |it| it.object["metadata"]["name"] != "e-a-0";
    model.add_workload(Resource::StatefulSet, spec);
    model.wait(30_000);
    assert_eq!(model.owner_of_claim("d-a-0"), None);
}

#[test]
fn a_new_claim_is_not_the_sets_if_it_has_a_controller_or_its_pod_is_foreign() {
    for is_foreign in [true, false] {
        let mut model = ClusterModel::new(0);
        let mut spec = with_deleted_claim();
        if is_foreign {
            model.add(Resource::Pod, "a-0", &json!({ "containers": [{ "name": "c" }] }));
        } else {
            let owner = json!({ "apiVersion": "example.com/v1", "kind": "Widget", "name": "w",
                "uid": "w", "controller": true });
            spec["volumeClaimTemplates"][0]["metadata"].push_item("ownerReferences", owner);
        }
        model.add_workload(Resource::StatefulSet, spec);
        model.wait(30_000);
        let claim = model.cluster.get(Resource::Claim, "n", "d-a-0").unwrap();
        assert_eq!(claim.metadata().items("ownerReferences").len(), usize::from(!is_foreign));
    }
}

#[test]
fn a_pod_waits_only_for_a_claim_that_goes_with_its_predecessor() {
    for (owner, pods) in [("a-0", 0), ("other", 1)] {
        let mut model = ClusterModel::new(0);
        let spec = with_claims("OrderedReady", 1);
        let claim = model.add(Resource::Claim, "d-a-0", &spec["volumeClaimTemplates"][0]["spec"]);
        let owner = json!({ "apiVersion": "v1", "kind": "Pod", "name": owner, "uid": "p",
            "controller": true });
        model.edit(&claim, |it| it["metadata"].push_item("ownerReferences", owner));
        model.add_workload(Resource::StatefulSet, spec);
        model.wait(1000);
        assert_eq!(model.count_pods(|_| true), pods);
    }
}

#[test]
fn an_excess_pod_gets_no_claim_and_no_label_while_a_replica_is_blocked() {
    let (mut model, set) = settled(Resource::StatefulSet, with_claims("Parallel", 2), "");
    model.edit(&Resource::Pod.id("n", "a-0"), |it| it["metadata"]["labels"].set("app", "debug"));
    model.delete_claims(&set, "whenScaled");
    model.edit(&set, |it| it["spec"].set("replicas", 1));
    let excess = Resource::Pod.id("n", "a-1");
    let label = "statefulset.kubernetes.io/pod-name";
    model.edit(&excess, |it| it["metadata"]["labels"].set(label, "other"));
    model.wait(30_000);
    assert_eq!(model.owner_of_claim("d-a-1"), None);
    assert_eq!(model.cluster.object(&excess).unwrap().labels().text(label), "other");
}

#[test]
fn the_status_follows_the_pods_of_a_foreground_deletion() {
    let (mut model, set) = settled(Resource::StatefulSet, json!({}), "ready stops in 20s");
    model.hold_and_delete(&set, "foregroundDeletion");
    model.delete(&model.first(Resource::Revision), false);
    model.delete(&model.first(Resource::Pod), true);
    model.wait(1000);
    assert_eq!(model.counts(&set, ["replicas", "currentReplicas", "updatedReplicas"]), [1, 0, 0]);
}

#[test]
fn a_held_set_still_trims_its_history() {
    let (mut model, set) = settled(Resource::StatefulSet, json!({ "revisionHistoryLimit": 0 }), "");
    model.hold_and_delete(&set, "example.com/hold");
    for image in ["1", "2"] {
        model.set_image(&set, image);
        model.settle(&|_| ());
    }
    assert_eq!(model.names(Resource::Revision).len(), 2);
}

#[test]
fn only_the_removal_of_a_claim_makes_the_set_run() {
    let (mut model, _) = settled(Resource::StatefulSet, with_claims("Parallel", 1), "");
    let claim = model.first(Resource::Claim);
    model.delete(&model.first(Resource::Revision), false);
    model.edit(&claim, |it| {
        it["metadata"].set("finalizers", json!(["example.com/hold"]));
        it["metadata"].set("deletionTimestamp", "2027-01-01T00:00:00Z");
    });
    let affected = model.due.iter().any(|(id, _)| id.resource == Resource::StatefulSet);
    assert!(!affected);

    model.update_cluster(&claim, None);
    model.wait(1000);
    assert_eq!(model.names(Resource::Claim), ["d-a-0"]);
}
