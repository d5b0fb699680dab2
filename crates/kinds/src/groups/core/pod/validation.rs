//! Validation of pods.

pub(crate) mod affinity;
mod container;
mod env;
mod mounts;
pub(super) mod pod_annotations;
mod pod_os;
mod pod_security;
pub(crate) mod pod_spec;
mod probe;
mod profile_annotations;
mod projected;
pub(super) mod resize;
pub(crate) mod resources;
mod restart;
mod scheduling_gates;
mod volume;
pub(crate) mod volume_source;

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Detail, Error, Path};

use crate::common::Errors;
use crate::common::annotations::MIRROR;
use crate::common::{checks, go_types};

const MUTABLE_FIELDS_MESSAGE: &str = "pod updates may not change fields other than \
    `spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,\
    `spec.tolerations` (only additions to existing tolerations),\
    `spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)";

/// Upstream: `ValidatePodCreate`.
pub(super) fn validate_pod(errors: &mut Errors, pod: &Value) {
    let spec = pod.member("spec");
    let path = Path::new("spec");
    validate(errors, pod);
    if !spec.is_blank("schedulingGates") && !spec.is_blank("nodeName") {
        let detail = "cannot be set until all schedulingGates have been cleared";
        errors.push(Error::forbidden(&path.child("nodeName"), detail));
    }
    if !spec.is_blank("ephemeralContainers") {
        let detail = "cannot be set on create";
        errors.push(Error::forbidden(&path.child("ephemeralContainers"), detail));
    }
    profile_annotations::validate(errors, pod, &path);
}

/// Upstream: `ValidatePodUpdate`.
pub(super) fn validate_pod_update(errors: &mut Errors, pod: &Value, old: &Value) {
    validate(errors, pod);
    pod_annotations::validate_update(errors, pod, old, &Path::new("metadata").child("annotations"));

    let spec = pod.member("spec");
    let old = old.member("spec");
    let path = Path::new("spec");
    for list in ["containers", "initContainers"] {
        let path = path.child(list);
        if spec.items(list).len() != old.items(list).len() {
            errors.push(Error::forbidden(&path, "pod updates may not add or remove containers"));
            return;
        }
    }

    let before = errors.iter().count();
    validate_deadline_update(errors, spec, old, &path);
    if errors.iter().count() > before && spec.has("activeDeadlineSeconds") {
        return;
    }

    validate_tolerations_update(errors, spec, old, &path);
    scheduling_gates::validate_update(errors, spec, old, &path);

    let unchanged = reset_mutable_fields(spec, old);
    if !checks::is_same(&unchanged, old) {
        let difference = go_types::difference(errors.release(), "PodSpec", old, &unchanged);
        let text = format!("{MUTABLE_FIELDS_MESSAGE}\n{difference}");
        errors.push(Error::forbidden(&path, Detail::with_rule(text, MUTABLE_FIELDS_MESSAGE)));
    }
}

/// Ephemeral containers can only be added. Upstream: `ValidatePodEphemeralContainersUpdate`.
pub(super) fn ephemeral_containers_update(errors: &mut Errors, pod: &Value, old: &Value) {
    const LIST: &str = "ephemeralContainers";
    let spec = pod.member("spec");
    let old = old.member("spec");
    let path = Path::new("spec").child(LIST);
    pod_spec::validate(errors, spec, &Path::new("spec"));
    not_in_static_pod(errors, pod, LIST, "ephemeral containers");

    // Reversed, so that the first container with each name wins.
    let by_name: BTreeMap<_, _> =
        spec.items(LIST).iter().rev().map(|now| (now.text("name"), now)).collect();
    for container in old.items(LIST) {
        let name = container.text("name");
        let why = match by_name.get(name).copied() {
            None => "removed\n".to_owned(),
            Some(now) if now != container => {
                "changed\n".to_owned()
                    + &go_types::difference(errors.release(), "EphemeralContainer", container, now)
            }
            Some(_) => continue,
        };
        let text = format!("existing ephemeral containers {name:?} may not be {why}");
        let detail = Detail::with_rule(text, "existing containers may not be changed or removed");
        errors.push(Error::forbidden(&path, detail));
    }
}

/// The checks shared by create and update. Upstream: `validatePodMetadataAndSpec`.
fn validate(errors: &mut Errors, pod: &Value) {
    let spec = pod.member("spec");
    let path = Path::new("spec");
    pod_annotations::validate(errors, pod, &Path::new("metadata").child("annotations"));
    pod_spec::validate(errors, spec, &path);
    not_in_static_pod(errors, pod, "resourceClaims", "resource claims");
    volume::validate_generated_claims(errors, pod, &path.child("volumes"));
    if spec.is_blank("serviceAccountName") {
        forbid_token_projections(errors, spec, &path.child("volumes"));
    }
    for list in ["containers", "initContainers"] {
        forbid_padded_images(errors, spec.items(list), &path.child(list));
    }
}

fn forbid_padded_images(errors: &mut Errors, containers: &[Value], path: &Path) {
    for (index, image) in containers.iter().map(|container| container.text("image")).enumerate() {
        if image.trim() != image {
            let detail = "must not have leading or trailing whitespace";
            errors.push(Error::invalid(&path.index(index).child("image"), image, detail));
        }
    }
}

fn not_in_static_pod(errors: &mut Errors, pod: &Value, list: &str, what: &str) {
    if !pod.member("spec").is_blank(list)
        && pod.member("metadata").member("annotations").has(MIRROR)
    {
        // kube-apiserver uses an empty field path, which prints as `[]`.
        errors
            .push(Error::forbidden(&Path::new("[]"), format!("static pods do not support {what}")));
    }
}

fn forbid_token_projections(errors: &mut Errors, spec: &Value, path: &Path) {
    for (index, volume) in spec.items("volumes").iter().enumerate() {
        let sources = volume.member("projected").items("sources").iter().enumerate();
        for (position, _) in sources.filter(|(_, source)| source.has("serviceAccountToken")) {
            let path = path.index(index).child("projected").child("sources").index(position);
            let detail = "must not be specified when serviceAccountName is not set";
            errors.push(Error::forbidden(&path.child("serviceAccountToken"), detail));
        }
    }
}

/// `activeDeadlineSeconds` can be set or lowered, but not raised or removed.
fn validate_deadline_update(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) {
    let path = path.child("activeDeadlineSeconds");
    let new = spec.int("activeDeadlineSeconds");
    let old = old.int("activeDeadlineSeconds");
    match (new, old) {
        (Some(new), _) if !(0..=i64::from(i32::MAX)).contains(&new) => {
            let detail = "must be between 0 and 2147483647, inclusive";
            errors.push(Error::invalid(&path, new, detail));
        }
        (Some(new), Some(old)) if new > old => {
            let detail = "must be less than or equal to previous value";
            errors.push(Error::invalid(&path, new, detail));
        }
        (None, Some(_)) => {
            let null = validation::field::Shown::null();
            let detail = "must not update from a positive integer to nil value";
            errors.push(Error::invalid(&path, null, detail));
        }
        _ => {}
    }
}

/// Upstream: `validateOnlyAddedTolerations`.
fn validate_tolerations_update(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) {
    let without_seconds = |toleration: &Value| {
        let mut toleration = toleration.clone();
        toleration.take_member("tolerationSeconds");
        toleration.sort_all_objects();
        toleration.to_string()
    };
    let now: BTreeSet<String> = spec.items("tolerations").iter().map(without_seconds).collect();
    if !old.items("tolerations").iter().map(without_seconds).all(|each| now.contains(&each)) {
        let detail = "existing toleration can not be modified except its tolerationSeconds";
        errors.push(Error::forbidden(&path.child("tolerations"), detail));
    }
}

/// Returns `spec` with its mutable fields reset to their old values, for comparison with `old`.
fn reset_mutable_fields(spec: &Value, old: &Value) -> Value {
    let mut spec = spec.clone();
    for list in ["containers", "initContainers"] {
        for (container, old) in spec.items_mut(list).zip(old.items(list)) {
            container.set("image", old.member("image").clone());
        }
    }
    for field in ["activeDeadlineSeconds", "tolerations", "schedulingGates"] {
        put_back(&mut spec, old, field);
    }
    let negative = old.int("terminationGracePeriodSeconds").is_some_and(|seconds| seconds < 0);
    if negative && spec.member("terminationGracePeriodSeconds") == &json!(1) {
        put_back(&mut spec, old, "terminationGracePeriodSeconds");
    }
    if !old.is_blank("schedulingGates") {
        put_back(&mut spec, old, "nodeSelector");
        put_back_node_affinity(&mut spec, old);
    }
    spec
}

pub(crate) fn put_back_node_affinity(spec: &mut Value, old: &Value) {
    put_back(spec.ensure("affinity"), old.member("affinity"), "nodeAffinity");
    if !old.has("affinity") && spec.is_blank("affinity") {
        spec.take_member("affinity");
    }
}

pub(crate) fn put_back(spec: &mut Value, old: &Value, field: &str) {
    if old.has(field) {
        spec.set(field, old.member(field).clone());
    } else {
        spec.take_member(field);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing;
    use crate::common::testing::messages;

    fn errors_of(change: impl Fn(&mut Value)) -> Vec<String> {
        let mut old = json!({"spec": {"nodeName": "n", "activeDeadlineSeconds": 5,
            "schedulingGates": [{"name": "g"}],
            "tolerations": [{"key": "a", "operator": "Exists"}],
            "containers": [{"name": "c", "image": "i:1"}]}});
        testing::built_in("", "Pod").fill_defaults(&mut old);
        let mut new = old.clone();
        change(&mut new["spec"]);
        messages(|errors| validate_pod_update(errors, &new, &old))
    }

    #[test]
    fn images_deadlines_gates_and_more_tolerations_may_change() {
        let unchanged = errors_of(|spec| {
            spec["containers"][0]["image"] = "i:2".into();
            spec["activeDeadlineSeconds"] = 4.into();
            spec["schedulingGates"] = json!([]);
            spec["tolerations"] = json!([{"key": "a", "operator": "Exists"}, {"key": "b"}]);
        });
        assert_eq!(unchanged, Vec::<String>::new());
    }

    #[test]
    fn nothing_else_may_change() {
        let texts_of = |change: fn(&mut Value)| errors_of(change).join(" ");
        let text = texts_of(|spec| spec["nodeName"] = "m".into());
        assert!(text.starts_with("spec: Forbidden: pod updates may not change fields other"));
        let text = texts_of(|spec| spec["containers"] = json!([]));
        assert_eq!(
            text,
            "spec.containers: Required value \
             spec.containers: Forbidden: pod updates may not add or remove containers"
        );
        let text = texts_of(|spec| spec["activeDeadlineSeconds"] = 6.into());
        assert!(text.ends_with("6: must be less than or equal to previous value"));
        let text = texts_of(|spec| spec["tolerations"] = json!([]));
        assert!(text.starts_with("spec.tolerations: Forbidden: existing toleration"));
    }

    #[test]
    fn ephemeral_containers_can_only_be_added() {
        let pod = |ephemeral: Value| {
            let containers = json!([{"name": "c", "image": "c:1"}]);
            let mut pod =
                json!({"spec": {"containers": containers, "ephemeralContainers": ephemeral}});
            testing::built_in("", "Pod").fill_defaults(&mut pod);
            pod
        };

        let old = pod(json!([{"name": "d", "image": "d:1"}]));
        let errors_of = |ephemeral: Value| {
            messages(|errors| ephemeral_containers_update(errors, &pod(ephemeral), &old))
        };

        let more = json!([{"name": "d", "image": "d:1"}, {"name": "e", "image": "e:1"}]);
        assert_eq!(errors_of(more), Vec::<String>::new());
        let text =
            "spec.ephemeralContainers: Forbidden: existing ephemeral containers \"d\" may not be";
        assert_eq!(errors_of(json!([])), [format!("{text} removed\n")]);
        let changed = errors_of(json!([{"name": "d", "image": "d:2"}])).concat();
        let difference = " {\n  \"Name\": \"d\",\n- \"Image\": \"d:1\",\n+ \"Image\": \"d:2\",\n";
        assert!(changed.starts_with(&format!("{text} changed\n@@ -1,6 +1,6 @@\n{difference}")));

        let twice = json!([{"name": "d", "image": "d:1"}, {"name": "c"}]);
        assert_eq!(
            errors_of(twice),
            [
                "spec.ephemeralContainers[1].image: Required value",
                "spec.ephemeralContainers[1].name: Duplicate value: \"c\"",
            ]
        );
    }
}
