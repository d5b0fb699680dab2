//! Validation of the pod `resize` subresource.

use api::json::Fields;
use api::quantity::Quantity;
use features::{Change, Gate};
use serde_json::{Value, json};
use validation::field::{Error, Path, Shown};

use super::{pod_annotations, pod_spec};
use crate::common::Errors;
use crate::common::annotations::MIRROR;
use crate::groups::core::pod::defaults::{qos_class_in, qos_class_of};

const RESIZABLE: [&str; 2] = ["cpu", "memory"];
const RESTART: &str = "RestartContainer";

/// Upstream: `ValidatePodResize`.
pub(crate) fn validate_update(errors: &mut Errors, pod: &Value, old: &Value) {
    let spec = pod.member("spec");
    let path = Path::new("spec");
    let old_spec = old.member("spec");

    let has_own = |spec: &Value| {
        ["limits", "requests"].iter().any(|list| !spec.member("resources").is_blank(list))
    };
    let is_fixed = !errors.features.on(Gate::InPlacePodLevelResourcesVerticalScaling)
        && (has_own(spec) || has_own(old_spec));
    if let Some(why) = is_fixed
        .then_some("pods with pod-level resources cannot be resized")
        .or(unsupported_reason(old))
    {
        *errors = Errors::new(errors.features);
        errors.push(Error::forbidden(&Path::new("[]"), why));
        return;
    }

    pod_annotations::validate(errors, pod, &Path::new("metadata").child("annotations"));
    pod_spec::validate(errors, spec, &path);

    let status = old.member("status");
    if qos_class_of(old) != qos_class_in(spec, &errors.features) {
        let shown = Shown::from(pod.member("status").text("qosClass"));
        let why = "Pod QOS Class may not change as a result of resizing";
        errors.push(Error::invalid(&path, shown, why));
    }

    let mut running = status.items("containerStatuses").iter();
    let running = running.find(|container| container.member("state").has("running"));
    if running.is_some_and(|container| !container.has("resources")) {
        let why = "Pod running on node without support for resize";
        errors.push(Error::forbidden(&path, why));
    }

    validate_pod_level(errors, spec, old_spec, &path);
    if validate_order(errors, spec, old_spec, &path) {
        return;
    }

    for list in ["initContainers", "containers"] {
        forbid_removals(errors, spec, old_spec, list, &path);
    }

    let before = errors.iter().count();
    for list in ["containers", "initContainers"] {
        forbid_other_changes(errors, spec, old_spec, list, &path);
    }
    forbid_volume_changes(errors, spec, old_spec, &path.child("volumes"));
    if errors.iter().count() == before
        && errors.is_empty()
        && reset_checked_fields(spec, old_spec) != *old_spec
    {
        errors.push(Error::forbidden(&path, "only cpu and memory resources are mutable"));
    }
}

/// The reason why the pod cannot be resized at all, if any.
fn unsupported_reason(pod: &Value) -> Option<&'static str> {
    if pod.member("metadata").member("annotations").has(MIRROR) {
        Some("static pods cannot be resized")
    } else if pod.member("spec").member("os").text("name") == "windows" {
        Some("windows pods cannot be resized")
    } else {
        None
    }
}

/// Upstream: `validatePodLevelResourcesResize`.
fn validate_pod_level(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) {
    let now = spec.member("resources");
    let before = old.member("resources");
    let path = path.child("resources");
    if !before.is_null() && now.is_null() {
        errors.push(Error::forbidden(&path, "pod-level resources cannot be removed"));
        return;
    }
    for list in ["requests", "limits"] {
        if is_removed(now.member(list), before.member(list)) {
            let why = format!("pod-level resource {list} cannot be removed");
            errors.push(Error::forbidden(&path.child(list), why));
        }
    }
    if !now.is_null() && reset_resizable(now, before) != reset_resizable(before, before) {
        let why = "only cpu and memory resources are mutable at pod-level";
        errors.push(Error::forbidden(&Path::new("spec"), why));
    }
}

/// Rejects added, removed, renamed or reordered containers, and returns whether it found any.
fn validate_order(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) -> bool {
    let before = errors.iter().count();
    for list in ["containers", "initContainers"] {
        let now = spec.items(list);
        let had = old.items(list);
        let path = path.child(list);
        if now.len() != had.len() {
            let why = format!("{list} may not be added or removed on resize");
            errors.push(Error::forbidden(&path, why));
            continue;
        }
        for (index, (now, had)) in now.iter().zip(had).enumerate() {
            if now.text("name") != had.text("name") {
                let why = format!("{list} may not be renamed or reordered on resize");
                errors.push(Error::forbidden(&path.index(index).child("name"), why));
            }
        }
    }
    errors.iter().count() != before
}

/// Rejects the removal of requests and limits. Before `Change::MemoryLimitDecrease`, also rejects
/// lowering or adding a memory limit without restarting the container.
fn forbid_removals(errors: &mut Errors, spec: &Value, old: &Value, list: &str, path: &Path) {
    for (index, (now, had)) in spec.items(list).iter().zip(old.items(list)).enumerate() {
        let path = path.child(list).index(index).child("resources");
        if list == "initContainers" && !is_resizable_init(errors, had) {
            continue;
        }
        if !errors.features.has(Change::MemoryLimitDecrease) {
            forbid_lower_memory_limit(errors, now, had, &path);
        }
        let now = now.member("resources");
        let had = had.member("resources");
        for kind in ["requests", "limits"] {
            if is_removed(now.member(kind), had.member(kind)) {
                let why = format!("resource {kind} cannot be removed");
                errors.push(Error::forbidden(&path.child(kind), why));
            }
        }
    }
}

/// Rejects container changes other than CPU and memory, and resizes that would restart a
/// non-sidecar init container.
fn forbid_other_changes(errors: &mut Errors, spec: &Value, old: &Value, list: &str, path: &Path) {
    for (index, (now, had)) in spec.items(list).iter().zip(old.items(list)).enumerate() {
        let is_init = list == "initContainers";
        // kube-apiserver compares the new container, without its claims, to the stored one. So a
        // container with claims always counts as changed.
        let changes_others = reset_container(errors, now, had) != reset_container(errors, had, had)
            || !had.member("resources").is_blank("claims");
        if changes_others && !is_init {
            errors.push(Error::forbidden(path, "only cpu and memory resources are mutable"));
        }
        if !is_init {
            continue;
        }

        if !is_resizable_init(errors, now) {
            if now != had {
                let why = "resources for non-sidecar init containers are immutable";
                errors.push(Error::forbidden(path, why));
            }
            continue;
        }
        if changes_others && !errors.features.has(Change::ResizePolicyRules) {
            errors.push(Error::forbidden(
                path,
                "only cpu and memory resources for sidecar containers are mutable",
            ));
            continue;
        }

        let path = path.child(list).index(index);
        if changes_others {
            let why = "only cpu and memory resources for init or sidecar containers are mutable";
            errors.push(Error::forbidden(&path, why));
        }

        let restarts = now.items("resizePolicy").iter();
        let mut restarts = restarts.filter(|policy| policy.text("restartPolicy") == RESTART);
        if now != had && now.text("restartPolicy") != "Always" && restarts.next().is_some() {
            let why = "non-sidecar init containers with a resize policy of RestartContainer cannot \
                       be resized";
            errors.push(Error::forbidden(&path, why));
        }
    }
}

fn forbid_volume_changes(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) {
    if spec.member("volumes") != old.member("volumes") {
        let why = if errors.features.on(Gate::InPlacePodVerticalScalingMemoryBackedVolumes) {
            "this server cannot change volumes on resize"
        } else {
            "volumes are immutable on resize when InPlacePodVerticalScalingMemoryBackedVolumes \
             feature gate is disabled"
        };
        errors.push(Error::forbidden(path, why));
    }
}

fn is_removed(now: &Value, before: &Value) -> bool {
    before.as_object().is_some_and(|before| before.keys().any(|name| !now.has(name)))
}

/// Returns the resources `now` with CPU and memory reset to their values in `before`.
fn reset_resizable(now: &Value, before: &Value) -> Value {
    let mut resources = json!({ "claims": now.member("claims") });
    for list in ["requests", "limits"] {
        let mut amounts = now.member(list).as_object().cloned().unwrap_or_default();
        for name in RESIZABLE {
            amounts.shift_remove(name);
            if let Some(amount) = before.member(list).get(name) {
                amounts.insert(name.to_owned(), amount.clone());
            }
        }
        resources.set(list, Value::Object(amounts));
    }
    resources
}

fn reset_container(errors: &Errors, container: &Value, before: &Value) -> Value {
    let mut container = container.clone();
    let mut resources = reset_resizable(container.member("resources"), before.member("resources"));
    resources.take_member("claims");
    if !errors.features.has(Change::ResizeOfAbsentResources) {
        for list in ["requests", "limits"] {
            if before.member("resources").is_blank(list) {
                resources.take_member(list);
            }
        }
    }
    container.set("resources", resources);
    container
}

/// Returns `spec` with its containers, resources and volumes, which have their own checks, reset to
/// their old values.
fn reset_checked_fields(spec: &Value, old: &Value) -> Value {
    let mut spec = spec.clone();
    for field in ["containers", "initContainers", "resources", "volumes"] {
        match old.get(field) {
            Some(before) => spec.set(field, before.clone()),
            None => drop(spec.take_member(field)),
        }
    }
    spec
}

fn is_resizable_init(errors: &Errors, container: &Value) -> bool {
    container.text("restartPolicy") == "Always"
        || errors.features.on(Gate::InPlacePodVerticalScalingInitContainers)
}

fn forbid_lower_memory_limit(errors: &mut Errors, container: &Value, old: &Value, path: &Path) {
    let restarts = |policy: &Value| {
        policy.text("resourceName") == "memory" && policy.text("restartPolicy") == RESTART
    };
    let limits = [container, old]
        .map(|each| each.member("resources").member("limits").get("memory").map(Quantity::of));
    let verb = match limits {
        _ if container.items("resizePolicy").iter().any(restarts) => return,
        [Some(now), Some(before)] if now < before => "decreased",
        [Some(_), None] => "added",
        _ => return,
    };
    errors.push(Error::forbidden(
        &path.child("limits").key("memory"),
        format!("memory limits cannot be {verb} unless resizePolicy is {RESTART}"),
    ));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing::messages;

    fn pod(resources: &Value) -> Value {
        json!({
            "metadata": { "name": "p", "namespace": "n" },
            "spec": {
                "containers": [{ "name": "c", "image": "i", "resources": resources,
                    "imagePullPolicy": "Always", "terminationMessagePolicy": "File" }],
                "restartPolicy": "Always", "dnsPolicy": "ClusterFirst",
                "terminationGracePeriodSeconds": 30,
            },
            "status": { "qosClass": "Burstable" },
        })
    }

    fn errors(new: &Value, old: &Value) -> Vec<String> {
        messages(|errors| validate_update(errors, new, old))
    }

    #[test]
    fn a_container_with_claims_is_never_resized() {
        let mut claiming =
            pod(&json!({ "requests": { "cpu": "1" }, "claims": [{ "name": "gpu" }] }));
        claiming["spec"]["resourceClaims"] = json!([{ "name": "gpu", "resourceClaimName": "c" }]);
        assert_eq!(
            errors(&claiming, &claiming),
            ["spec: Forbidden: only cpu and memory resources are mutable"]
        );
    }

    #[test]
    fn cpu_and_memory_can_change_but_not_be_removed() {
        let old = pod(&json!({ "requests": { "cpu": "1", "memory": "1Gi" } }));
        let bigger = pod(&json!({ "requests": { "cpu": "2", "memory": "1Gi" } }));
        assert!(errors(&bigger, &old).is_empty(), "{:?}", errors(&bigger, &old));
        let without = pod(&json!({ "requests": { "cpu": "2" } }));
        let why = "spec.containers[0].resources.requests: Forbidden: resource requests cannot be \
                   removed";
        assert_eq!(errors(&without, &old), [why]);
    }

    #[test]
    fn qos_class_and_container_list_are_immutable() {
        let old = pod(&json!({ "requests": { "cpu": "1" } }));
        let mut guaranteed = pod(&json!({ "requests": { "cpu": "1", "memory": "1Gi" },
            "limits": { "cpu": "1", "memory": "1Gi" } }));
        let why = "spec: Invalid value: \"Burstable\": Pod QOS Class may not change as a result of \
                   resizing";
        assert_eq!(errors(&guaranteed, &old), [why]);
        guaranteed["spec"]["containers"] = json!([old["spec"]["containers"][0],
            { "name": "d", "image": "i", "imagePullPolicy": "Always",
              "terminationMessagePolicy": "File" }]);
        let why = "spec.containers: Forbidden: containers may not be added or removed on resize";
        assert_eq!(errors(&guaranteed, &old), [why]);
    }

    #[test]
    fn static_pods_cannot_be_resized() {
        let mut old = pod(&json!({ "requests": { "cpu": "1" } }));
        old["metadata"]["annotations"] = json!({ MIRROR: "x" });
        assert_eq!(errors(&old, &old), ["[]: Forbidden: static pods cannot be resized"]);
    }
}
