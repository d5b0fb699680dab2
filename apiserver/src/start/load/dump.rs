//! Adapts objects dumped with `kubectl get -o yaml`, by removing or replacing values that were
//! valid only in their original cluster.

use std::collections::BTreeSet;

use api::json::Fields as _;
use controllers::Controller;
use kinds::services::{addresses, node_ports};
use registry::objects::metadata;
use serde_json::Value;

use super::order::{POD, RBAC_GROUP};
use super::{Manifest, ManifestLoader, references};

const CLAIM: (&str, &str) = ("", "PersistentVolumeClaim");
const VOLUME: (&str, &str) = ("", "PersistentVolume");
/// The API groups of RBAC and admission configuration. An invalid update of such an object aborts
/// startup instead of being skipped, because the stored version may be more permissive.
const RULE_GROUPS: [&str; 2] = [RBAC_GROUP, admission::dynamic::GROUP];
const ANNOTATIONS: &str = "/metadata/annotations";
const ACCOUNT_UID: &str = "kubernetes.io/service-account.uid";
const JOB_LABELS: [&str; 2] = ["batch.kubernetes.io/controller-uid", "controller-uid"];
const BINDING_ANNOTATIONS: [&str; 3] = [
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
    "volume.kubernetes.io/selected-node",
];

/// For a pod or a PVC, returns the kind that it binds to (Node or PersistentVolume), and the spec
/// field that holds that object's name.
fn bound_kind_and_field(manifest: &Manifest) -> Option<(&'static str, &'static str)> {
    match manifest.group_kind() {
        POD => Some(("Node", "nodeName")),
        CLAIM => Some((VOLUME.1, "volumeName")),
        _ => None,
    }
}

/// Marks each pod or claim whose node or volume is also among the manifests.
pub(super) fn mark_bound_pods_and_claims(manifests: &mut [Manifest]) {
    let key = |kind: &str, name: &str| (kind.to_owned(), name.to_owned());
    let core = manifests.iter().filter(|manifest| manifest.group_kind().0.is_empty());
    let loaded = BTreeSet::from_iter(core.map(|manifest| key(manifest.kind(), manifest.name())));
    for manifest in manifests {
        let spec = manifest.object.member("spec");
        manifest.is_bound_to_loaded = bound_kind_and_field(manifest)
            .is_some_and(|(kind, field)| loaded.contains(&key(kind, spec.text(field))));
    }
}

/// Returns the manifest adapted to this server, or `None` if it must not be applied.
pub(super) async fn adapt(loader: &ManifestLoader<'_>, manifest: &Manifest) -> Option<Manifest> {
    let mut manifest = references::resolve(loader, manifest);
    if manifest.old_uid.is_none() {
        return Some(manifest);
    }

    let stored =
        loader.find(manifest.api_version(), manifest.kind(), manifest.namespace(), manifest.name());
    unbind_from_missing_node_or_volume(loader, &mut manifest);
    match manifest.group_kind() {
        // Only a subresource can add ephemeral containers.
        POD => remove_fields(&mut manifest, "/spec", &["ephemeralContainers"]),
        VOLUME => update_claim_ref(loader, &mut manifest, stored.as_ref()),
        // Skip the dumped CA of the old cluster: pods must trust this server's CA.
        ("", "ConfigMap")
            if manifest.name() == "kube-root-ca.crt"
                && loader.controllers.has(Controller::RootCertificate) =>
        {
            return None;
        }
        ("", "Secret") => update_service_account_uid(loader, &mut manifest),
        ("", "Service") => {
            drop_unusable_ips_and_ports(loader, &mut manifest, stored.is_none()).await;
        }
        // Remove the Job's generated selector and labels, so that the server regenerates them.
        ("batch", "Job") if stored.is_none() && !manifest.object["spec"].flag("manualSelector") => {
            for labels in ["/spec/selector/matchLabels", "/spec/template/metadata/labels"] {
                remove_fields(&mut manifest, labels, &JOB_LABELS);
            }
        }
        _ => {}
    }

    // Skip a dumped object that is not a valid update of the stored one. This happens, for example,
    // if a StatefulSet has replaced its pod since the last startup.
    if stored.is_some()
        && !RULE_GROUPS.contains(&manifest.group_kind().0)
        && let Some(why) = loader.validation_error(&manifest).await
    {
        tracing::warn!("{}: the stored object stays as it is: {why}", manifest.location);
        return None;
    }
    Some(manifest)
}

fn remove_fields(manifest: &mut Manifest, parent: &str, fields: &[&str]) {
    if let Some(parent) = manifest.object.pointer_mut(parent) {
        for field in fields {
            parent.take_member(field);
        }
    }
}

/// Removes the binding to a missing node or volume, so that the simulation chooses another.
/// Otherwise a pod would wait forever, and a claim would be `Lost`.
fn unbind_from_missing_node_or_volume(loader: &ManifestLoader<'_>, manifest: &mut Manifest) {
    let Some((kind, field)) = bound_kind_and_field(manifest) else { return };
    let name = manifest.object["spec"].text(field);
    if name.is_empty() || manifest.is_bound_to_loaded || loader.simulation.is_none() {
        return;
    }
    // A simulated node counts as existing, although it may not have been created yet.
    let is_simulated = kind == "Node" && loader.simulation.is_some_and(|it| it.has_node(name));
    if !is_simulated && loader.find("v1", kind, "", name).is_none() {
        let location = &manifest.location;
        tracing::warn!(
            "{location}: loaded without spec.{field}, because the {kind} {name:?} is missing"
        );
        remove_fields(manifest, "/spec", &[field]);
        remove_fields(manifest, ANNOTATIONS, &BINDING_ANNOTATIONS);
    }
}

/// Points a PersistentVolume's `claimRef` at the claim in this cluster. With the old uid, the
/// volume would become `Released` and might be deleted.
fn update_claim_ref(loader: &ManifestLoader<'_>, volume: &mut Manifest, stored: Option<&Value>) {
    let name = volume.name().to_owned();
    let claim_of = |volume: &Value| {
        let reference = &volume["spec"]["claimRef"];
        let claim =
            loader.find("v1", CLAIM.1, reference.text("namespace"), reference.text("name"))?;
        ["", name.as_str()].contains(&claim["spec"].text("volumeName")).then_some(claim)
    };
    if let Some(stored) = stored.filter(|volume| claim_of(volume).is_some())
        && let Some(reference) = volume.object.pointer_mut("/spec/claimRef")
    {
        reference.clone_from(&stored["spec"]["claimRef"]);
    }
    if !matches!(volume.object["status"].text("phase"), "Released" | "Failed") {
        let claim = claim_of(&volume.object);
        replace_uid(volume, "/spec/claimRef", "uid", claim.as_ref());
    }
}

/// Gives a token Secret the uid that its service account has in this cluster. With the old uid, the
/// Secret would be deleted.
fn update_service_account_uid(loader: &ManifestLoader<'_>, secret: &mut Manifest) {
    let name = secret.object["metadata"]["annotations"].text("kubernetes.io/service-account.name");
    let account = loader.find("v1", "ServiceAccount", secret.namespace(), name);
    replace_uid(secret, ANNOTATIONS, ACCOUNT_UID, account.as_ref());
    // Remove the dumped token, which contains the old uid and would overwrite a working token. The
    // simulation issues a new one.
    if loader.simulation.is_some() && secret.object["metadata"]["annotations"].has(ACCOUNT_UID) {
        remove_fields(secret, "/data", &["token"]);
    }
}

/// Replaces the uid in `field` with the uid of `target`, or removes the field if there is no
/// target.
fn replace_uid(manifest: &mut Manifest, parent: &str, field: &str, target: Option<&Value>) {
    if let Some(parent) = manifest.object.pointer_mut(parent)
        && parent.take_member(field).is_some()
        && let Some(uid) = target.and_then(metadata::uid)
    {
        parent.set(field, uid);
    }
}

/// Removes a Service's cluster IPs or node ports if they are taken or out of range in this cluster,
/// so that the server allocates new ones.
async fn drop_unusable_ips_and_ports(
    loader: &ManifestLoader<'_>,
    service: &mut Manifest,
    is_new: bool,
) {
    // Check for allocated IPs and out-of-range node ports here, because a dry run detects neither.
    let is_taken = addresses(&service.object).iter().any(|address| {
        loader.find("networking.k8s.io/v1", "IPAddress", "", &address.to_string()).is_some()
    });
    let range = loader.server.settings.generic.service_node_ports;
    let is_out_of_range = node_ports(&service.object).iter().any(|port| !range.offers(*port));

    if (is_new && is_taken) || loader.validation_error(service).await.is_some() {
        tracing::warn!("{}: the server chooses the Service's cluster IP", service.location);
        remove_fields(service, "/spec", &["ipFamilies"]);
        if service.object["spec"]["clusterIP"] != "None" {
            remove_fields(service, "/spec", &["clusterIP", "clusterIPs"]);
        }
    }
    if is_out_of_range || loader.validation_error(service).await.is_some() {
        tracing::warn!("{}: the server chooses the Service's node ports", service.location);
        remove_fields(service, "/spec", &["healthCheckNodePort"]);
        for at in 0..service.object["spec"].items("ports").len() {
            remove_fields(service, &format!("/spec/ports/{at}"), &["nodePort"]);
        }
    }
}
