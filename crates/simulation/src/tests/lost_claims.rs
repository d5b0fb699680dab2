//! Claims that have been bound, and whose volume changes or disappears.

use api::json::Fields;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::{Id, Resource};

/// A model with the claim `data`, which was restored with its annotations, and its volume `v`.
fn restore(volume_fields: &Value) -> (ClusterModel, Id, Id) {
    let mut model = ClusterModel::new(0);
    let modes = ["ReadWriteOnce"];
    let mut spec = volume_fields.clone();
    spec.set("accessModes", json!(modes));
    spec.set("capacity", json!({ "storage": "1Gi" }));
    model.create(Resource::Volume, json!({ "metadata": { "name": "v" }, "spec": spec }));

    let annotations = json!({ "pv.kubernetes.io/bind-completed": "yes" });
    let metadata = json!({ "namespace": "n", "name": "data", "annotations": annotations });
    let resources = json!({ "requests": { "storage": "1Gi" } });
    let spec = json!({ "volumeName": "v", "accessModes": modes, "resources": resources });
    model.create(Resource::Claim, json!({ "metadata": metadata, "spec": spec }));
    model.settle(&|_| ());
    (model, Resource::Claim.id("n", "data"), Resource::Volume.id("", "v"))
}

#[test]
fn a_claim_takes_back_a_free_volume_of_another_class_and_mode() {
    let (model, claim, volume) =
        restore(&json!({ "storageClassName": "other", "volumeMode": "Block" }));
    assert_eq!([claim, volume].map(|id| model.status(&id).text("phase")), ["Bound"; 2]);
}

#[test]
fn a_claim_is_misbound_if_its_volume_names_it_without_its_uid() {
    for (uid, volume_phase) in [(json!("older"), "Released"), (Value::Null, "Available")] {
        let reference = json!({ "namespace": "n", "name": "data", "uid": uid });
        let (model, claim, volume) = restore(&json!({ "claimRef": reference }));
        let phases = [claim, volume].map(|id| model.status(&id).text("phase"));
        assert_eq!(phases, ["Lost", volume_phase]);
        let reasons = Vec::from_iter(model.events.values().map(|event| event.text("reason")));
        assert_eq!(reasons, ["ClaimMisbound"]);
    }
}

#[test]
fn a_terminating_claim_is_lost_with_its_volume() {
    let (mut model, claim, volume) = restore(&json!({}));
    model.delete_but_keep(&claim);
    model.delete(&volume, false);
    model.settle(&|_| ());
    assert_eq!(model.status(&claim)["phase"], "Lost");
    let message = "Bound claim has lost its PersistentVolume. Data on the volume is lost!";
    assert_eq!(
        model.event_messages("ClaimLost"),
        [format!("persistentvolume-controller: {message}")]
    );
}
