//! Binds claims to volumes, and stands in for the provisioner of every StorageClass, except for
//! `kubernetes.io/no-provisioner`.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeSet;

use api::json::Fields;
use api::quantity::Quantity;
use api::selector::Selector;
use serde_json::{Value, json};

use crate::ReconcilePass;
use crate::cluster::object::{Id, Object, Resource};
use crate::cluster::references::ReferenceKind::AttributesClass;
use crate::cluster::{Cluster, Index};
use crate::scheduler::placement::NodeSelector;
use crate::volumes::local_path;
use crate::volumes::reclaim::{self, PROVISIONED_BY, ReclaimOutcome};

pub(crate) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";
const BOUND_BY_CONTROLLER: &str = "pv.kubernetes.io/bound-by-controller";
const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";
const IS_DEFAULT: &str = "storageclass.kubernetes.io/is-default-class";
const BETA_CLASS: &str = "volume.beta.kubernetes.io/storage-class";
const ATTRIBUTES_CLASS: &str = "volumeAttributesClassName";
pub(crate) const DRIVER: &str = "simulation.apiserver.test";

/// Builds a default StorageClass to create. Returns `None` if `classes` already has a default.
#[must_use]
pub fn new_storage_class(classes: &[Value]) -> Option<Value> {
    let metadata = json!({ "name": "standard", "annotations": { IS_DEFAULT: "true" } });
    (!classes.iter().any(is_default))
        .then(|| json!({ "metadata": metadata, "provisioner": DRIVER }))
}

/// Like [`new_storage_class`], but with the local-path provisioner that kind clusters use.
#[must_use]
pub fn new_local_path_class(classes: &[Value]) -> Option<Value> {
    let mut class = new_storage_class(classes)?;
    class.set("provisioner", local_path::PROVISIONER);
    class.set("volumeBindingMode", "WaitForFirstConsumer");
    Some(class)
}

fn is_default(class: &Value) -> bool {
    class["metadata"]["annotations"][IS_DEFAULT] == "true"
}

pub(crate) fn claim_of(volume: &Object) -> Option<Id> {
    let claim = volume.spec().get("claimRef")?;
    Some(Resource::Claim.id(claim.text("namespace"), claim.text("name")))
}

pub(crate) fn is_bound(claim: &Object) -> bool {
    claim.status().text("phase") == "Bound"
}

/// Whether this is a `WaitForFirstConsumer` claim that can be bound once its pod is scheduled.
/// Returns false if `spec.volumeName` refers to a missing or unusable volume.
pub(crate) fn binds_after_scheduling(cluster: &Cluster, claim: &Object) -> bool {
    waits_for_consumer(cluster, claim)
        && (!claim.spec().has("volumeName") || bound_or_prebound_volume(cluster, claim).is_some())
}

/// Whether an unbound claim is being bound, or has a class whose provisioner is simulated.
pub(crate) fn is_getting_volume(cluster: &Cluster, claim: &Object) -> bool {
    match bound_or_prebound_volume(cluster, claim) {
        Some(volume) => may_bind_prebound(claim, volume),
        None => !claim.spec().has("volumeName") && provisioner(cluster, claim).is_some(),
    }
}

/// Unless the claim sets `volumeName`, it is bound only if the VolumeAttributesClass matches. This
/// applies even to a volume that was provisioned for this claim.
fn may_bind_prebound(claim: &Object, volume: &Object) -> bool {
    claim.spec().has("volumeName") || attributes_class(volume) == attributes_class(claim)
}

fn waits_for_consumer(cluster: &Cluster, claim: &Object) -> bool {
    class(cluster, claim)
        .is_some_and(|class| class.value()["volumeBindingMode"] == "WaitForFirstConsumer")
}

/// Whether a pod on `node` can mount this claim, with either its current volume or a volume that it
/// can still get.
pub(crate) fn can_mount(cluster: &Cluster, claim: &Object, node: &Object) -> bool {
    match bound_or_prebound_volume(cluster, claim) {
        Some(volume) => is_reachable(volume, node),
        None if is_bound(claim) => true,
        None => {
            let can_serve = |node: &Object| {
                can_provision(cluster, claim, node)
                    || best_matching_volume(cluster, claim, Some(node), &BTreeSet::new()).is_some()
            };
            let selected = claim.annotation(SELECTED_NODE);
            let selected = selected.and_then(|name| cluster.get(Resource::Node, "", name));
            // Do not change the claim's selected node while that node is usable. Otherwise pods
            // that need different nodes would keep overwriting the annotation.
            match selected.filter(|selected| can_serve(selected)) {
                Some(selected) => selected.id == node.id,
                None => can_serve(node),
            }
        }
    }
}

/// Whether the claim's class creates volumes for this node.
pub(crate) fn can_provision(cluster: &Cluster, claim: &Object, node: &Object) -> bool {
    let allowed = class(cluster, claim).and_then(allowed_nodes).unwrap_or_default();
    provisioner(cluster, claim).is_some() && NodeSelector::new(&allowed).matches(node)
}

/// Converts a StorageClass's `allowedTopologies` to a NodeSelector.
fn allowed_nodes(class: &Object) -> Option<Value> {
    let topologies = class.value().items("allowedTopologies");
    let terms = topologies.iter().map(|term| {
        let labels = term.items("matchLabelExpressions").iter();
        let labels =
            labels.map(|it| json!({ "key": it["key"], "operator": "In", "values": it["values"] }));
        json!({ "matchExpressions": Vec::from_iter(labels) })
    });
    (!topologies.is_empty()).then(|| json!({ "nodeSelectorTerms": Vec::from_iter(terms) }))
}

/// Binds a claim to a matching volume, or requests that a volume be provisioned.
/// Upstream: `PersistentVolumeController.syncClaim`.
pub(crate) fn bind(pass: &mut ReconcilePass<'_>) {
    let cluster = pass.cluster;
    let claim = pass.object;
    if let Some(volume) = bound_or_prebound_volume(cluster, claim) {
        if may_bind_prebound(claim, volume) {
            bind_to(pass, volume);
        }
        return;
    }

    if claim.annotation(BIND_COMPLETED).is_some() {
        return report_lost(pass);
    }

    let selected = claim.annotation(SELECTED_NODE);
    if claim.spec().has("volumeName") {
        return warn_about_named_volume(pass);
    }
    if selected.is_none() && waits_for_consumer(cluster, claim) {
        return report_waiting(pass);
    }

    if let Some(volume) = best_matching_volume(
        cluster,
        claim,
        selected.and_then(|node| cluster.get(Resource::Node, "", node)),
        &BTreeSet::new(),
    ) {
        bind_to(pass, volume);
    } else if let Some(provisioner) = provisioner(cluster, claim) {
        pass.update(claim, |claim| {
            for key in [PROVISIONER, "volume.beta.kubernetes.io/storage-provisioner"] {
                claim["metadata"].ensure("annotations").set(key, provisioner);
            }
        });
        pass.event(
            "ExternalProvisioning",
            format!(
                "Waiting for a volume to be created either by the external provisioner \
                 '{provisioner}' or manually by the system administrator. If volume creation is \
                 delayed, please verify that the provisioner is running and correctly registered."
            ),
        );
    } else if !claim.spec().has("storageClassName")
        && class_name(claim).is_empty()
        && let Some(default) = cluster
            .list(Resource::StorageClass, "")
            .filter(|class| is_default(class.value()))
            .max_by_key(|class| class.created())
    {
        pass.update(claim, |claim| claim["spec"].set("storageClassName", default.name()));
    } else if class_name(claim).is_empty() {
        pass.event_once(
            "FailedBinding",
            "no persistent volumes available for this claim and no storage class is set",
        );
    } else if class(cluster, claim).is_none() {
        pass.warn(
            "ProvisioningFailed",
            format!("storageclass.storage.k8s.io {:?} not found", class_name(claim)),
        );
    }
}

/// Marks a claim whose volume is gone, or belongs to another claim. Upstream: `syncBoundClaim`.
fn report_lost(pass: &mut ReconcilePass<'_>) {
    let (reason, message) = match pass.object.spec().text("volumeName") {
        "" => (
            "ClaimLost",
            "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!",
        ),
        name if pass.cluster.get(Resource::Volume, "", name).is_none() => {
            ("ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!")
        }
        _ => (
            "ClaimMisbound",
            "Two claims are bound to the same volume, this one is bound incorrectly",
        ),
    };
    pass.set_status(json!({ "phase": "Lost" }));
    pass.warn(reason, message);
}

/// Says why the claim cannot have the volume that it names. As in Kubernetes, a volume that does not
/// exist yet causes no event. Upstream: `syncUnboundClaim`.
fn warn_about_named_volume(pass: &mut ReconcilePass<'_>) {
    let claim = pass.object;
    let name = claim.spec().text("volumeName");
    let Some(volume) = pass.cluster.get(Resource::Volume, "", name) else { return };
    if volume.spec().has("claimRef") {
        pass.warn("FailedBinding", format!("volume {name:?} already bound to a different claim."));
    } else if let Some(why) = mismatch(volume, claim, class_name(claim)) {
        pass.warn("VolumeMismatch", format!("Cannot bind to requested volume {name:?}: {why}"));
    }
}

/// Records an event that says what a `WaitForFirstConsumer` claim is waiting for.
/// Upstream: `emitEventForUnboundDelayBindingClaim`.
fn report_waiting(pass: &mut ReconcilePass<'_>) {
    let cluster = pass.cluster;
    let claim = pass.object;
    let mut pods =
        cluster.find(&Index::Mounting(claim.id.namespace.clone(), claim.name().to_owned()));
    match pods.find(|pod| pod.is_active() && pod.pod.is_unschedulable) {
        Some(pod) => pass.event_once(
            "WaitForPodScheduled",
            format!("waiting for pod {} to be scheduled", pod.name()),
        ),
        None => {
            pass.plan.awaits_consumer = true;
            pass.event_once(
                "WaitForFirstConsumer",
                "waiting for first consumer to be created before binding",
            );
        }
    }
}

/// Performs the next step of binding the claim to `volume`. The volume is updated first, so that if
/// two claims choose the same volume, the second update conflicts.
fn bind_to(pass: &mut ReconcilePass<'_>, volume: &Object) {
    let claim = pass.object;
    if volume.spec()["claimRef"].is_blank("uid") {
        pass.update(volume, |volume| {
            if !volume["spec"].has("claimRef") {
                volume["metadata"].ensure("annotations").set(BOUND_BY_CONTROLLER, "yes");
            }
            volume["spec"].set("claimRef", claim.reference());
        });
    } else if claim.annotation(BIND_COMPLETED).is_none() || !claim.spec().has("volumeName") {
        pass.update(claim, |claim| {
            if !claim["spec"].has("volumeName") {
                claim["metadata"].ensure("annotations").set(BOUND_BY_CONTROLLER, "yes");
            }
            claim["metadata"].ensure("annotations").set(BIND_COMPLETED, "yes");
            claim["spec"].set("volumeName", volume.name());
        });
    } else if is_bound(claim) {
        let mut status = claim.status().clone();
        status.set("accessModes", volume.spec()["accessModes"].clone());
        pass.set_status(status);
        pass.warn_not_simulated_if(requested_storage(claim) > capacity(volume), "volume expansion");
        pass.warn_not_simulated_if(
            attributes_class(claim).is_some_and(|asked| attributes_class(volume) != Some(asked)),
            "a change of spec.volumeAttributesClassName",
        );
    } else if is_bound(volume) {
        let spec = volume.spec();
        let mut status = json!({ "phase": "Bound", "accessModes": spec["accessModes"], "capacity": spec["capacity"] });
        if let Some(attributes) = attributes_class(volume) {
            status.set("currentVolumeAttributesClassName", attributes);
        }
        pass.set_status(status);
    }
}

/// Updates a volume's phase to match the state of its claim.
/// Upstream: `PersistentVolumeController.syncVolume`.
pub(crate) fn set_phase(pass: &mut ReconcilePass<'_>) {
    let volume = pass.object;
    let claim = claim_of(volume).and_then(|claim| pass.cluster.object(&claim));
    let phase = match volume.spec()["claimRef"].text("uid") {
        "" => "Available",
        uid if claim.is_some_and(|claim| {
            claim.uid() == uid && ["", volume.name()].contains(&claim.spec().text("volumeName"))
        }) =>
        {
            "Bound"
        }
        _ if volume.phase() == "Failed" => "Failed",
        _ => "Released",
    };
    if volume.status().text("phase") != phase {
        pass.set_status(json!({ "phase": phase }));
    } else if phase == "Released"
        && let ReclaimOutcome::Failed(message) = reclaim::outcome_for(volume)
    {
        pass.set_status(json!({ "phase": "Failed", "message": message }));
        pass.warn("VolumeFailedDelete", message);
    }
}

/// Creates a volume for a claim that has the `storage-provisioner` annotation, as an external
/// provisioner does. The simulated binder or a real kube-controller-manager sets that annotation.
/// Upstream: `ProvisionController.provisionClaimOperation`.
pub(crate) fn provision(pass: &mut ReconcilePass<'_>) {
    let cluster = pass.cluster;
    let claim = pass.object;
    let spec = pass.object.spec();
    let Some((named, class)) = claim.annotation(PROVISIONER).zip(class(cluster, claim)) else {
        return;
    };

    // Check the annotation against the StorageClass, because it may have been copied from another
    // claim. For an in-tree plugin they may differ: the annotation then names the CSI driver.
    let is_asked = provisioner(cluster, claim)
        .is_some_and(|own| own == named || own.starts_with("kubernetes.io/"))
        && (claim.annotation(SELECTED_NODE).is_some() || !waits_for_consumer(cluster, claim));
    if !is_asked
        || claim.is_deleted
        || spec.has("volumeName")
        || bound_or_prebound_volume(cluster, claim).is_some()
    {
        return;
    }

    // A real provisioner appends its pod's name to the event source. There is no pod here, so
    // append `simulated`.
    pass.plan.source = Some(format!("{named}_simulated"));
    let selected = claim.annotation(SELECTED_NODE).filter(|_| named == local_path::PROVISIONER);
    if selected.is_some() && spec["volumeMode"] == "Block" {
        let why = format!("{named} does not support block volume provisioning");
        return pass.warn("ProvisioningFailed", why);
    }

    pass.event_once(
        "Provisioning",
        format!(
            "External provisioner is provisioning volume for claim \"{}/{}\"",
            claim.id.namespace,
            claim.name()
        ),
    );
    let failed = format!("failed to provision volume with StorageClass {:?}: ", class.name());
    pass.warn_not_simulated_if(spec.has("dataSourceRef"), "spec.dataSource");

    let name = format!("pvc-{}", claim.uid());
    let mut volume = json!({
        "metadata": { "name": name, "annotations": { PROVISIONED_BY: named } },
        "spec": {
            "capacity": { "storage": spec["resources"]["requests"]["storage"] },
            "accessModes": spec["accessModes"],
            "volumeMode": spec["volumeMode"],
            "claimRef": claim.reference(),
            "storageClassName": class.name(),
            "persistentVolumeReclaimPolicy": class.value()["reclaimPolicy"],
            "mountOptions": class.value()["mountOptions"],
        },
    });
    if let Some(allowed) = allowed_nodes(class) {
        volume["spec"].set("nodeAffinity", json!({ "required": allowed }));
    }

    match selected {
        None => {
            volume["spec"].set("csi", json!({ "driver": DRIVER, "volumeHandle": name }));
            if let Some(attributes) = attributes_class(claim) {
                if let Some(why) = attributes_class_error(cluster, attributes, named) {
                    return pass.warn("ProvisioningFailed", failed + why.as_str());
                }
                volume["spec"].set(ATTRIBUTES_CLASS, attributes);
            }
        }
        Some(_) if let Some(why) = local_path::unsupported_reason(claim) => {
            return pass.warn("ProvisioningFailed", failed + why);
        }
        Some(selected) => match cluster.get(Resource::Node, "", selected) {
            Some(node) => local_path::pin_volume_to_node(&mut volume, claim, node),
            // The node is gone. Wait until it comes back or the scheduler selects another.
            None => return,
        },
    }

    pass.set_rejection_event("ProvisioningFailed", failed);
    pass.create(Resource::Volume, volume)
        .event("ProvisioningSucceeded", "Successfully provisioned volume {name}");
}

/// Returns an error message if the VolumeAttributesClass belongs to another driver, or is missing
/// although the server serves that kind.
/// Upstream: `prepareProvision`.
fn attributes_class_error(cluster: &Cluster, name: &str, driver: &str) -> Option<String> {
    let Some(class) = cluster.references.get(AttributesClass, "", name) else {
        let why = format!("volumeattributesclasses.storage.k8s.io {name:?} not found");
        return cluster.references.is_served(AttributesClass).then_some(why);
    };
    let wanted = class.text("driverName");
    // Accept any `driverName` for the simulated driver and for in-tree plugins, because they
    // substitute for CSI drivers with other names.
    let is_stand_in = driver == DRIVER || driver.starts_with("kubernetes.io/");
    (wanted != driver && !is_stand_in).then(|| {
        format!(
            "VAC {name} referenced in PVC is for driver {wanted} which does not match driver name \
             {driver}"
        )
    })
}

/// Returns the volume that is bound or pre-bound to this claim, through the claim's `volumeName` or
/// the volume's `claimRef`. If only one of them names the other, and not by uid, the volume must
/// also satisfy the claim. A claim that has been bound takes back its volume whatever that is like,
/// but only if the volume is free or has the claim's uid.
pub(crate) fn bound_or_prebound_volume<'a>(
    cluster: &'a Cluster,
    claim: &Object,
) -> Option<&'a Object> {
    let was_bound = claim.annotation(BIND_COMPLETED).is_some();
    let is_for_claim = |volume: &&Object| match volume.spec()["claimRef"].text("uid") {
        "" if was_bound => !volume.spec().has("claimRef"),
        "" => match claim_of(volume) {
            // A claim and a volume that name each other are bound even if they do not fit.
            Some(named) if claim.spec().has("volumeName") => named == claim.id,
            Some(named) => named == claim.id && satisfies_claim(volume, claim),
            None => class_name(volume) == class_name(claim) && satisfies_claim(volume, claim),
        },
        uid => uid == claim.uid(),
    };
    match claim.spec().text("volumeName") {
        "" if was_bound => None,
        "" => cluster.find(&Index::Claimed(claim.id.clone())).find(is_for_claim),
        name => cluster.get(Resource::Volume, "", name).filter(is_for_claim),
    }
}

/// Finds the best unbound volume that satisfies the claim and is not in `taken`. The binder prefers
/// the fewest access modes, and then the smallest size. The scheduler, which passes a `node`, looks
/// only at the size. Upstream: `findBestMatchForClaim` and `findMatchingVolumes`.
pub(crate) fn best_matching_volume<'a>(
    cluster: &'a Cluster,
    claim: &Object,
    node: Option<&Object>,
    taken: &BTreeSet<&str>,
) -> Option<&'a Object> {
    let selector = Selector::from_json(&claim.spec()["selector"]);
    let rank = |volume: &Object| {
        let modes = if node.is_some() { 0 } else { access_modes(volume.spec()).len() };
        (modes, capacity(volume))
    };
    cluster
        .find(&Index::Unbound(Resource::Volume))
        .filter(|volume| !taken.contains(volume.name()))
        .filter(|volume| class_name(volume) == class_name(claim) && satisfies_claim(volume, claim))
        .filter(|volume| {
            selector.matches(volume.labels()) && node.is_none_or(|node| is_reachable(volume, node))
        })
        .min_by(|left, right| rank(left).partial_cmp(&rank(right)).unwrap_or(Ordering::Equal))
}

/// Whether the volume has the size, modes and attributes class that the claim requests.
fn satisfies_claim(volume: &Object, claim: &Object) -> bool {
    mismatch(volume, claim, class_name(volume)).is_none()
}

/// The first way in which the volume differs from the claim, or from the StorageClass `class`.
/// Upstream: `checkVolumeSatisfyClaim`.
fn mismatch(volume: &Object, claim: &Object, class: &str) -> Option<Cow<'static, str>> {
    let offered = volume.spec();
    let asked = claim.spec();
    let why = if volume.is_deleted {
        return Some(format!("the volume is marked for deletion {:?}", volume.name()).into());
    } else if capacity(volume) < requested_storage(claim) {
        "requested PV is too small"
    } else if class_name(volume) != class {
        "storageClassName does not match"
    } else if attributes_class(volume) != attributes_class(claim) {
        "volumeAttributesClassName does not match"
    } else if offered["volumeMode"] != asked["volumeMode"] {
        "incompatible volumeMode"
    } else if !access_modes(asked).is_subset(&access_modes(offered)) {
        "incompatible accessMode"
    } else {
        return None;
    };
    Some(why.into())
}

fn attributes_class(object: &Object) -> Option<&str> {
    Some(object.spec().text(ATTRIBUTES_CLASS)).filter(|name| !name.is_empty())
}

fn access_modes(spec: &Value) -> BTreeSet<&str> {
    spec.items("accessModes").iter().filter_map(Value::as_str).collect()
}

fn is_reachable(volume: &Object, node: &Object) -> bool {
    NodeSelector::new(&volume.spec()["nodeAffinity"]["required"]).matches(node)
}

fn capacity(volume: &Object) -> Quantity {
    Quantity::of(&volume.spec()["capacity"]["storage"])
}

pub(crate) fn requested_storage(claim: &Object) -> Quantity {
    Quantity::of(&claim.spec()["resources"]["requests"]["storage"])
}

pub(crate) fn class_name(object: &Object) -> &str {
    object.annotation(BETA_CLASS).unwrap_or(object.spec().text("storageClassName"))
}

fn class<'a>(cluster: &'a Cluster, claim: &Object) -> Option<&'a Object> {
    cluster.get(Resource::StorageClass, "", class_name(claim))
}

pub(crate) fn provisioner<'a>(cluster: &'a Cluster, claim: &Object) -> Option<&'a str> {
    Some(class(cluster, claim)?.value().text("provisioner"))
        .filter(|name| *name != "kubernetes.io/no-provisioner")
}
