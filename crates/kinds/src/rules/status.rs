//! What controllers and signers may say through `status` and `approval`.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

use super::{
    checks, claim_status, conditions, csi, job_status, load_balancer, pod_status, quota, signing,
    storage,
};

/// The numbers in a status: none is negative, and some are no larger than another.
struct Counts {
    numbers: &'static [&'static str],
    /// A number, the one that it is a part of, and what that is called.
    parts: &'static [(&'static str, &'static str, &'static str)],
}

const ALL: (&str, &str) = ("replicas", "status.replicas");

const REPLICAS: Counts = Counts {
    numbers: &[
        "replicas",
        "fullyLabeledReplicas",
        "readyReplicas",
        "availableReplicas",
        "observedGeneration",
    ],
    parts: &[
        ("fullyLabeledReplicas", ALL.0, ALL.1),
        ("readyReplicas", ALL.0, ALL.1),
        ("availableReplicas", ALL.0, ALL.1),
        ("availableReplicas", "readyReplicas", "readyReplicas"),
    ],
};

const DEPLOYMENT: Counts = Counts {
    numbers: &[
        "observedGeneration",
        "replicas",
        "updatedReplicas",
        "readyReplicas",
        "availableReplicas",
        "unavailableReplicas",
        "collisionCount",
    ],
    parts: &[
        ("updatedReplicas", ALL.0, ALL.1),
        ("readyReplicas", ALL.0, ALL.1),
        ("availableReplicas", ALL.0, ALL.1),
        ("availableReplicas", "readyReplicas", "readyReplicas"),
    ],
};

const STATEFUL_SET: Counts = Counts {
    numbers: &[
        "replicas",
        "readyReplicas",
        "currentReplicas",
        "updatedReplicas",
        "availableReplicas",
        "observedGeneration",
        "collisionCount",
    ],
    parts: &[
        ("readyReplicas", ALL.0, ALL.1),
        ("currentReplicas", ALL.0, ALL.1),
        ("updatedReplicas", ALL.0, ALL.1),
        ("availableReplicas", ALL.0, ALL.1),
        ("availableReplicas", "readyReplicas", "status.readyReplicas"),
    ],
};

/// The errors of a status; `None` for kinds of which nothing is known here.
pub(super) fn validate(
    (group, kind): (&str, &str),
    object: &Value,
    old: &Value,
) -> Option<ErrorList> {
    let mut errors = ErrorList::default();
    let (status, path) = (object.member("status"), Path::new("status"));
    match (group, kind) {
        ("", "ReplicationController") | ("apps", "ReplicaSet") => {
            count(&mut errors, object, &REPLICAS);
        }
        ("apps", "Deployment") => count(&mut errors, object, &DEPLOYMENT),
        ("apps", "StatefulSet") => count(&mut errors, object, &STATEFUL_SET),
        ("apps", "DaemonSet") | ("autoscaling", "HorizontalPodAutoscaler") => {}
        ("batch", "Job") => job_status::update(&mut errors, object, old),
        ("", "Pod") => pod_status::update(&mut errors, object, old),
        ("", "Service") => load_balancer::of_service(&mut errors, object, old),
        ("networking.k8s.io", "Ingress") => load_balancer::of_ingress(&mut errors, object, old),
        ("", "PersistentVolumeClaim") => storage::claim_status(&mut errors, status, &path),
        ("", "ResourceQuota") => quota::status(&mut errors, status, &path),
        ("resource.k8s.io", "ResourceClaim") => claim_status::update(&mut errors, object, old),
        ("policy", "PodDisruptionBudget")
        | ("admissionregistration.k8s.io", "ValidatingAdmissionPolicy")
        | ("resource.k8s.io", "DeviceTaintRule") => {
            conditions::validate(&mut errors, status, &path);
        }
        ("apiextensions.k8s.io", "CustomResourceDefinition") => {
            custom::validate_status_update(object, &mut errors);
        }
        // The tags say all.
        ("apiregistration.k8s.io", "APIService") => {}
        ("storage.k8s.io", "VolumeAttachment") => {
            csi::attachment_status(&mut errors, status, &path);
        }
        ("", "Namespace") => phase(&mut errors, object),
        ("certificates.k8s.io", "CertificateSigningRequest") => {
            signing::decisions(&mut errors, object, old);
            signing::no_new_decisions(&mut errors, object, old);
            signing::certificate(&mut errors, object, old);
        }
        _ => return None,
    }
    let collisions = status.int("collisionCount");
    if group == "apps" && collisions < old.member("status").int("collisionCount") {
        errors.push(Error::invalid(
            &path.child("collisionCount"),
            collisions.unwrap_or(0),
            "cannot be decremented",
        ));
    }
    Some(errors)
}

fn count(errors: &mut ErrorList, object: &Value, counts: &Counts) {
    let (status, path) = (object.member("status"), Path::new("status"));
    checks::not_negative(errors, status, &path, counts.numbers);
    for (part, whole, called) in counts.parts {
        let [part_count, whole] = [part, whole].map(|name| status.int(name).unwrap_or(0));
        if part_count > whole {
            let detail = format!("cannot be greater than {called}");
            errors.push(Error::invalid(&path.child(part), part_count, detail));
        }
    }
}

/// A namespace ends when it is deleted, and not otherwise.
fn phase(errors: &mut ErrorList, namespace: &Value) {
    let phase = namespace.member("status").text("phase");
    let (expected, when) = if namespace.member("metadata").has("deletionTimestamp") {
        ("Terminating", "is not empty")
    } else {
        ("Active", "is empty")
    };
    if phase != expected {
        let detail = format!("may only be '{expected}' if `deletionTimestamp` {when}");
        errors.push(Error::invalid(&Path::new("status").child("Phase"), phase, detail));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn said(kind: (&str, &str), status: Value, old: Value) -> Vec<String> {
        let [object, old] = [status, old].map(|status| json!({ "metadata": {}, "status": status }));
        let errors = validate(kind, &object, &old).unwrap();
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn no_more_replicas_are_ready_than_there_are() {
        let status = json!({ "replicas": 2, "readyReplicas": 3, "updatedReplicas": -1 });
        assert_eq!(
            said(("apps", "Deployment"), status, json!({})),
            [
                "status.updatedReplicas: Invalid value: -1: must be greater than or equal to 0",
                "status.readyReplicas: Invalid value: 3: cannot be greater than status.replicas",
            ]
        );
    }

    #[test]
    fn a_namespace_is_active_until_it_is_deleted() {
        assert!(said(("", "Namespace"), json!({ "phase": "Active" }), json!({})).is_empty());
        assert_eq!(
            said(("", "Namespace"), json!({ "phase": "Terminating" }), json!({})),
            ["status.Phase: Invalid value: \"Terminating\": may only be 'Active' if \
              `deletionTimestamp` is empty"]
        );
    }
}
