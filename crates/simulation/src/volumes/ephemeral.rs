//! Creates the claims of a pod's ephemeral volumes.

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::{Object, Resource};
use crate::{Cluster, ReconcilePass};

pub(crate) fn needs_claims(_: &Cluster, pod: &Object) -> bool {
    pod.pod.has_ephemeral_volumes && !pod.is_deleted
}

/// The name of a volume's claim, if the volume is ephemeral.
pub(crate) fn claim_name(pod: &str, volume: &Value) -> Option<String> {
    volume.has("ephemeral").then(|| format!("{pod}-{}", volume.text("name")))
}

/// Creates the next missing PersistentVolumeClaim for the pod's ephemeral volumes.
/// Upstream: `ephemeralController.handleVolume`.
pub(crate) fn sync(pass: &mut ReconcilePass<'_>) {
    let pod = pass.object;
    for volume in pod.spec().items("volumes") {
        let Some(name) = claim_name(pod.name(), volume) else { continue };
        let failed = format!("ephemeral volume {}: ", volume.text("name"));
        if let Some(claim) = pass.get_in_namespace(Resource::Claim, &name) {
            if let Some(why) = ownership_error(pod, claim) {
                return pass.warn("FailedBinding", format!("{failed}{why}"));
            }
            pass.count_as_owned(claim);
            continue;
        }

        let template = &volume["ephemeral"]["volumeClaimTemplate"];
        let metadata = json!({
            "namespace": *pod.id.namespace, "name": name, "ownerReferences": [pod.as_owner()],
            "labels": template["metadata"]["labels"],
            "annotations": template["metadata"]["annotations"],
        });
        pass.set_rejection_event("FailedBinding", format!("{failed}create PVC {name}: "));
        pass.create(Resource::Claim, json!({ "metadata": metadata, "spec": template["spec"] }));
        // Create one claim in each pass, so that a rejection names its volume. The new claim causes
        // the next pass.
        return;
    }
}

/// The names of the claims of the pod's ephemeral volumes.
pub(crate) fn claim_names(pod: &Object) -> impl Iterator<Item = String> {
    let volumes = pod.pod.has_ephemeral_volumes.then(|| pod.spec().items("volumes"));
    volumes.into_iter().flatten().filter_map(|volume| claim_name(pod.name(), volume))
}

pub(crate) fn ownership_error(pod: &Object, claim: &Object) -> Option<String> {
    claim.controller().is_none_or(|owner| owner.uid != pod.uid()).then(|| {
        let namespace = &pod.id.namespace;
        let claim = claim.name();
        let pod = pod.name();
        format!(
            "PVC {namespace}/{claim} was not created for pod {namespace}/{pod} (pod is not owner)"
        )
    })
}
